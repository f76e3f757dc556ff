/** Runs the manual's shell commands for archives, named logs and Redis. */
import { scriptsIn } from './blocks.ts';
import { testScripts } from './run.ts';

await testScripts(import.meta.filename, scriptsIn('storage'));
