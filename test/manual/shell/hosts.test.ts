/** Runs the manual's shell commands for members and certificates. */
import { test } from 'node:test';
import { prepareScripts } from './run.ts';

for (const { title, skip, run } of await prepareScripts(import.meta.filename, 'hosts')) test(title, { skip }, run);
