/** Runs the manual's shell commands for state machines and their code. */
import { test } from 'node:test';
import { prepareScripts } from './run.ts';

for (const { title, skip, run } of await prepareScripts(import.meta.filename, 'machines')) test(title, { skip }, run);
