/** Runs the manual's shell commands for named logs. A soak adds those for archives and Redis. */
import { test } from 'node:test';
import { budget } from '../../harness/tier.ts';
import { prepareScripts } from './run.ts';

const CHOSEN = budget(/^logs\.sh/, /./);

for (const { title, skip, run } of await prepareScripts(import.meta.filename, 'storage'))
  if (CHOSEN.test(title)) test(title, { skip }, run);
