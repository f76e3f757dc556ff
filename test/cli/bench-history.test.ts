/** `bench history` puts the reports of one machine in the order of time, and says what it leaves out. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { madeUpRun } from '../tools/bench/made-up-run.ts';
import { run, temporary } from './program.ts';

const folder = temporary();
after(() => folder.remove());

function writeReport(name: string, day: number, callsPerSecond: number, cpu = 'one'): void {
  const report = madeUpRun({ outstanding: 64, callsPerSecond, millis: [2] });
  const time = `2026-01-0${day}T03:04:05.000Z`;
  const steps = report.steps.map((step) => ({ ...step, environment: { ...step.environment, time, cpu } }));
  writeFileSync(join(folder.path, `${name}.json`), JSON.stringify({ ...report, steps }));
}

test('reports stand in the order of time; those of other machines and other files are left out', async () => {
  writeReport('old', 1, 100);
  writeReport('laptop', 2, 900, 'another');
  writeReport('new', 3, 150);
  writeFileSync(join(folder.path, 'package.json'), '{}');
  const page = join(folder.path, 'history.html');
  const { code, stdout, stderr } = await run('bench', 'history', folder.path, '--html', page);
  assert.equal(code, 0, stderr);
  assert.match(stdout, /^old +2026-01-01 03:04 +0 +100 +1\.00 .*\nnew +2026-01-03 03:04 +0 +150 +1\.50 .*\n$/m);
  assert.match(stderr, /laptop\.json is left out: it was made on another machine/);
  assert.match(stderr, /package\.json is left out: it is not a report/);
  assert.match(readFileSync(page, 'utf8'), /new has 1\.50 × the throughput of old/);
});
