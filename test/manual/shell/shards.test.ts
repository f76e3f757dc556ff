/** Runs the manual's shell commands for shards and halted logs. */
import { test } from 'node:test';
import { prepareScripts } from './run.ts';

for (const { title, skip, run } of await prepareScripts(import.meta.filename, 'shards')) test(title, { skip }, run);
