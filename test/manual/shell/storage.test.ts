/** Runs the manual's shell commands for archives, named logs and Redis. */
import { test } from 'node:test';
import { prepareScripts } from './run.ts';

for (const { title, skip, run } of await prepareScripts(import.meta.filename, 'storage')) test(title, { skip }, run);
