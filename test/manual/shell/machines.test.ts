/** Runs the manual's shell commands for state machines and their code. */
import { scriptsIn } from './blocks.ts';
import { testScripts } from './run.ts';

await testScripts(import.meta.filename, scriptsIn('machines'));
