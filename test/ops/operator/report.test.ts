/** Tests the report that `check --out` writes, from made-up statuses in which 'hunter2' marks all private text. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { servicesStatus } from '../../../src/net/status/services.ts';
import { alarm } from '../../../src/ops/operator/health/kinds.ts';
import { writeReport } from '../../../src/ops/operator/monitor/report.ts';
import { madeUpCluster, madeUpScribe, madeUpWorker } from '../../harness/made-up-status.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

async function writeSampleReport() {
  const directory = temporaryDirectory();
  const path = join(directory, 'report.json');
  const slow = alarm('slow-disk', {
    subject: 'disk of scribe a',
    message: 'a small write takes 64 ms',
    detail: 'hunter2',
  });
  const worker = madeUpWorker({
    alarms: [slow],
    notReady: 'HALTED: the state machine does not get past the entry at index 7 (TypeError: hunter2)',
    snapshots: { lastError: 'BAD_SNAPSHOT: hunter2', failures: 1, logBytes: null },
    deploy: { wanted: 'ab', refusal: 'hunter2' },
    digests: [{ index: 5, digest: 'hunter2' }],
    machineSettings: { owner: 'hunter2' },
    ...servicesStatus(
      ['logs', 'mail'].map((name) => [name, { stats: { count: 3, last: { name: 'hunter2' } }, lines: ['hunter2'] }]),
    ),
  });
  const verdict = {
    alarms: [slow],
    unknown: [],
    cluster: madeUpCluster({ scribes: [madeUpScribe({ alarms: [slow] })], workers: [worker] }),
    diskTimes: { a: { p50Micros: 64_000, maxMicros: 70_000 } },
  };
  await writeReport(path, verdict, null);
  return { path, verdict, text: readFileSync(path, 'utf8') };
}

test('a report leaves out digests, settings and error texts that may quote commands', async () => {
  const { text } = await writeSampleReport();
  assert.ok(!text.includes('hunter2'), text);
});

test('a report has the version, the alarms, error codes and statistics', async () => {
  const { text } = await writeSampleReport();
  const { version, alarms, cluster, diskTimes } = JSON.parse(text);
  assert.match(version, /^\d+\.\d+\.\d+/);
  assert.equal(alarms[0].code, 'slow-disk');
  assert.equal(cluster.workers[0].notReady, 'HALTED');
  assert.deepEqual([cluster.workers[0].logs.count, cluster.workers[0].services.mail.stats.count], [3, 3]);
  assert.equal(diskTimes.a.p50Micros, 64_000);
});

test('a report does not overwrite an existing file', async () => {
  const { path, verdict } = await writeSampleReport();
  await assert.rejects(writeReport(path, verdict, null), { code: 'NOT_EMPTY' });
});
