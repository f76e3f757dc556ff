/**
 * `npm run e2e -- manual`, as root: runs all scripts that follow the manual's shell commands. Together they take about
 * half an hour on two cores, so `.ci/run` has only the script for named logs.
 */
import { test } from 'node:test';
import { FOLDERS } from '../../manual/shell/blocks.ts';
import { prepareScripts } from '../../manual/shell/run.ts';

for (const { title, skip, run } of await prepareScripts(import.meta.filename, ...FOLDERS)) test(title, { skip }, run);
