/**
 * `npm run e2e -- measuring`, as root: runs the manual's examples of `bench`, `tune` and `stress`. They need all
 * processors for many minutes, so they cannot run beside the other tests.
 */
import { scriptsIn } from './blocks.ts';
import { testScripts } from './run.ts';

await testScripts(import.meta.filename, scriptsIn('measuring'));
