/** Runs the manual's shell commands for members and certificates. */
import { scriptsIn } from './blocks.ts';
import { testScripts } from './run.ts';

await testScripts(import.meta.filename, scriptsIn('hosts'));
