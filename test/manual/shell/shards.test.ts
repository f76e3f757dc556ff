/** Runs the manual's shell commands for shards and halted logs. */
import { scriptsIn } from './blocks.ts';
import { testScripts } from './run.ts';

await testScripts(import.meta.filename, scriptsIn('shards'));
