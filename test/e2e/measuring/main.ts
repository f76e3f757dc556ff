/**
 * `npm run e2e -- measuring`, as root: runs the manual's examples of `bench`, `tune` and `stress`. They need all
 * processors for many minutes, so they cannot run beside the other tests.
 */
import { test } from 'node:test';
import { prepareScripts } from '../../manual/shell/run.ts';

for (const { title, skip, run } of await prepareScripts(import.meta.filename, 'measuring')) test(title, { skip }, run);
