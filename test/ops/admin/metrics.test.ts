/** Tests the output of `/metrics` for made-up statuses against the text format 0.0.4 and the documentation. */

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { logsMetrics, logsStatus, updateLogsAlarms } from '../../../src/apps/logs/server/status.ts';
import { httpMetrics } from '../../../src/apps/streams/http/port.ts';
import { CommandMetrics } from '../../../src/apps/typed/telemetry/command-metrics.ts';
import { Alarms } from '../../../src/base/alarms/alarms.ts';
import { Durations } from '../../../src/base/durations.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { histogram } from '../../../src/net/status/histogram.ts';
import { gauge } from '../../../src/net/status/services.ts';
import type { WorkerStatus } from '../../../src/net/status/status.ts';
import { ScribeMetrics } from '../../../src/node/scribe/metrics.ts';
import { WorkerMetrics } from '../../../src/node/worker/health/metrics.ts';
import { merged } from '../../../src/ops/admin/exposition.ts';
import { processMetrics, quotaMetrics, scribeMetrics, workerMetrics } from '../../../src/ops/admin/metrics.ts';
import { expositionOf } from '../../../src/ops/admin/pages.ts';
import { archiveMetrics } from '../../../src/ops/archive/service/status.ts';
import { checkHealth } from '../../../src/ops/operator/health/checker.ts';
import { listItemsOf } from '../../harness/list-items.ts';
import { madeUpCluster, madeUpScribe, madeUpWorker } from '../../harness/made-up-status.ts';
import { ManualClock } from '../../harness/manual-clock.ts';
import { missing } from '../../harness/missing.ts';
import { ROOT } from '../../harness/root.ts';
import { parseExposition } from './exposition-parser.ts';

const DOCS = join(ROOT, 'docs', 'operating');
const read = (...path: readonly string[]): string => readFileSync(join(DOCS, ...path), 'utf8');

/** Returns the metrics text of a node, which has both a scribe and a worker. */
function print(): Promise<string> {
  const record = new WorkerMetrics(new ManualClock());
  for (const micros of [3, 64, 900, 10 ** 9]) record.stages.record('quorum', micros);
  record.proposals.applied = 3;
  record.proposals.failed.set('NOT_LEADER', 2);
  const scribes = [{ scribeId: 'a', durableIndex: 2, isFenced: false, delaysMicros: [] }];
  const group = { log: 'a"b', name: 'mail', floor: 1, lag: 7, pending: 2, trimmed: 0, refused: 0, deadLetters: 1 };
  const logs = { count: 1, bytes: 90, largest: [], busiest: [], groups: { count: 1, lagging: [group] } };
  const http = httpMetrics({
    ...{ address: '', library: 'node', hasTls: false, hasTokens: false, problem: null, responses: { 204: 1 } },
    ...{ connections: 1, maxConnections: 2, requests: 0, waitingReaders: 0 },
    ...{ bufferedBytes: 0, unsentBytes: 0, slowClients: 0 },
  });
  const services = { logs: logsStatus(logs) };
  const bounds = [{ name: 'mail', counts: 'mails', used: 3, limit: 10, whenFull: 'mail waits', remedy: 'send it' }];
  const alarms = new Alarms(silentLogger);
  updateLogsAlarms(alarms, logs, true);
  const commands = new CommandMetrics();
  commands.of('hold').counts[0] = 1;
  commands.of('hold').durations.record(900);
  const worker = workerMetrics(
    madeUpWorker({ role: 'leader', memory: { share: 0.5, limitBytes: 1 }, scribes, services, bounds }),
    record,
    { endsMillis: 9000 },
    { failureTolerance: 1, raised: checkHealth({ cluster: madeUpCluster({ quorum: false }) }), kinds: alarms.kinds },
    [...logsMetrics(logs), ...archiveMetrics(undefined), ...http, ...commands.counters(), ...commands.histograms()],
  );
  const scribe = scribeMetrics(madeUpScribe({}), new ScribeMetrics(new ManualClock(), silentLogger), null);
  return expositionOf(merged(processMetrics(), worker, scribe, quotaMetrics(madeUpScribe({}))));
}

const printed = await print();

describe('the metrics', () => {
  const families = parseExposition(printed);
  const valuesOf = (name: string): readonly number[] =>
    families.flatMap(({ samples }) => samples.filter((sample) => sample.name === name).map(({ value }) => value));

  test('have the values of the server', () => {
    assert.deepEqual(valuesOf('scriptorium_worker_scribe_lag_entries'), [3]);
    assert.deepEqual(valuesOf('scriptorium_worker_group_lag_records'), [7]);
    assert.deepEqual(valuesOf('scriptorium_worker_proposals_total'), [3, 2]);
    assert.deepEqual(valuesOf('scriptorium_certificate_expiry_timestamp_seconds'), [9]);
  });

  test('count the alarms of the health checker by code and severity', () => {
    const { samples } = families.find(({ name }) => name === 'scriptorium_alarms')!;
    const bad = samples.filter(({ labels, value }) => labels.severity === 'bad' && value > 0);
    assert.deepEqual(
      bad.map(({ labels, value }) => [labels.code, value]),
      [['no-quorum', 1]],
    );
    assert.equal(samples.find(({ labels }) => labels.code === 'failing-flush')?.value, 0);
  });

  test('report the lack of a leader from each worker that knows of none', () => {
    const alarmsOf = (leader: WorkerStatus['leader']): unknown =>
      workerMetrics(
        madeUpWorker({ role: 'learner', leader }),
        new WorkerMetrics(new ManualClock()),
        null,
        null,
        [],
      ).find(({ name }) => name === 'scriptorium_alarms')!.samples;
    assert.deepEqual(alarmsOf(null), [{ labels: { code: 'no-leader', severity: 'bad' }, value: 1 }]);
    assert.deepEqual(alarmsOf({ workerId: 'w', address: 'w:1' }), []);
  });

  test('match the list in metrics.md in name, type and help text', () => {
    const documented = listItemsOf('metrics.md').map(({ item }) => item);
    const told = new Set(families.map(({ name, type, help }) => `\`${name}\` (${type}): ${help}`));
    assert.deepEqual(documented.toSorted(), [...told].toSorted());
  });

  test('pass the checks of promtool, as do the alert rules', { skip: missing('promtool') }, () => {
    const check = (args: readonly string[], input = ''): void => {
      const { status, stdout, stderr } = spawnSync('promtool', ['check', ...args], { input, encoding: 'utf8' });
      assert.equal(status, 0, `${stdout}${stderr}`);
    };
    check(['metrics'], printed);
    check(['rules', join(DOCS, 'monitoring', 'alerts.yml')]);
  });

  test('include every metric that the alert rules and the Grafana dashboard use', () => {
    const names = new Set(families.map(({ name }) => name));
    for (const file of ['alerts.yml', 'grafana-dashboard.json']) {
      const used = new Set(read('monitoring', file).match(/\bscriptorium_\w+/g));
      assert.ok(used.size > 3);
      for (const name of used) assert.ok(names.has(name.replace(/_bucket$/, '')), `${file} uses ${name}`);
    }
  });
});

async function printHistogram() {
  const value = new Durations();
  for (const micros of [3, 100, 900, 10 ** 9]) value.record(micros);
  const samples = [{ labels: { of: 'a"\\\nb' }, value }];
  return parseExposition(await expositionOf([histogram('a_seconds', 'Help.', samples)]))[0];
}

test('a histogram counts its durations in the right buckets', async () => {
  const family = await printHistogram();
  const buckets = Array.from({ length: 19 }, (_, power) => [
    `${(64 * 2 ** power) / 1e6}`,
    power < 1 ? 1 : power < 4 ? 2 : 3,
  ]);
  assert.deepEqual(
    family?.samples.map(({ name, labels, value }) => [labels.le ?? name, value]),
    [...buckets, ['+Inf', 4], ['a_seconds_sum', 1000.001003], ['a_seconds_count', 4]],
  );
});

test('quotes, backslashes and newlines in a label are escaped', async () => {
  const family = await printHistogram();
  assert.equal(family?.samples[0]?.labels.of, String.raw`a\"\\\nb`);
});

test('only the first of two metrics with the same name is printed', async () => {
  const text = await expositionOf([gauge('a', 'Two\nlines.', 1), gauge('a', 'Help.', 2)]);
  assert.equal(text, '# HELP a Two\\nlines.\n# TYPE a gauge\na 1\n');
});
