/** Tests the service that logs errors, keeps the metrics of commands, and times traced calls. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeOutcomes, encodeCalls, TYPED_COMMAND, TYPED_QUERY } from '../../../../src/apps/typed/format/calls.ts';
import { stageTimesIn } from '../../../../src/apps/typed/format/telemetry.ts';
import { CommandMetrics, MAX_NAMES } from '../../../../src/apps/typed/telemetry/command-metrics.ts';
import { FailureLog, INTERVAL_MILLIS, MAX_KINDS } from '../../../../src/apps/typed/telemetry/failure-log.ts';
import { telemetryService } from '../../../../src/apps/typed/telemetry/service.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { decodeResults, encodeResults } from '../../../../src/wire/results.ts';
import desk from './desk.ts';
import { callOf, Reporting } from './reporting.ts';

const TIMES = { queuedAt: 10, sentAt: 11, committedAt: 13, appliedAt: 17 };

const serviceOf = ({ machine }: Reporting, logger = silentLogger) =>
  telemetryService({ logger, barrier: async () => {}, readApplied: async (query) => machine.read(query) });

function failureLog() {
  const lines: unknown[] = [];
  const error = (fields: object, message: string) => void lines.push([message, Object(fields).suppressed]);
  const log = new FailureLog({ ...silentLogger, error });
  return { lines, log, add: (kind: string, count = 1) => log.add({ kind, fields: {}, message: kind, count }, 0) };
}

test('an error is logged at once, and its repeats as one line with their number', () => {
  const { lines, log, add } = failureLog();
  add('frequent', 5);
  add('frequent', 10);
  add('rare');
  log.flush(INTERVAL_MILLIS - 1);
  assert.equal(lines.length, 2);
  for (const intervals of [1, 2, 3]) log.flush(intervals * INTERVAL_MILLIS);
  add('frequent');
  assert.deepEqual(lines, [
    ['frequent', undefined],
    ['rare', undefined],
    ['frequent', 14],
    ['frequent', undefined],
  ]);
});

test('errors of ever new kinds give a bounded number of lines, which account for all of them', () => {
  const { lines, log, add } = failureLog();
  for (let kind = 0; kind < 1000; kind++) add(String(kind));
  log.flush(INTERVAL_MILLIS);
  assert.deepEqual(lines.slice(MAX_KINDS + 1), [['999', 1000 - MAX_KINDS - 1]]);
});

test('calls are counted by command and outcome, and names that callers make up share one label', () => {
  const leader = new Reporting(desk);
  const service = serviceOf(leader);
  const names = ['tick', 'crash', 'tick', 'refuse', 'order', 'made-up-1', 'made-up-2', 'failLater'];
  leader.call(...names.map((name) => callOf(name)));
  leader.fire();
  service.applied?.(leader.report());
  const [calls, timers] = service.metrics!().map(({ samples }) =>
    samples
      .filter(({ value }) => value > 0)
      .map(({ labels, value }) => `${labels?.command} ${labels?.outcome} ${value}`),
  );
  assert.deepEqual(calls, [
    'no such command unknown 2',
    'tick returned 2',
    'order invalid 1',
    'failLater returned 1',
    'crash failed 1',
    'refuse refused 1',
  ]);
  assert.deepEqual(timers, ['fail failed 1']);
});

test('a line on which the logger throws is written without its fields, and the next lines follow', () => {
  const leader = new Reporting(desk);
  const lines: unknown[] = [];
  const write = (fields: object, message: string): void => {
    if (Object(fields).command === 'refuse') throw new TypeError('no such field');
    lines.push([message, Object(fields).loggerError]);
  };
  leader.call(callOf('refuse'), callOf('crash'));
  serviceOf(leader, { ...silentLogger, info: write, warn: write }).applied?.(leader.report());
  assert.deepEqual(lines, [
    ['about to refuse', 'TypeError: no such field'],
    ['about to crash', undefined],
  ]);
});

test('deploys cannot add labels without bound', () => {
  const metrics = new CommandMetrics();
  for (let name = 0; name < 2 * MAX_NAMES; name++) metrics.of(`command${name}`).durations.record(1);
  const counts = metrics.histograms()[0]!.samples.filter(({ metricName }) => metricName?.endsWith('_count'));
  assert.deepEqual([counts.length, counts.at(-1)?.value], [MAX_NAMES + 1, MAX_NAMES]);
});

test('a restarted service does not log the last report again', () => {
  const leader = new Reporting(desk);
  leader.call(callOf('order', 1));
  const report = leader.report();
  let lines = 0;
  for (const _ of [1, 2]) serviceOf(leader, { ...silentLogger, info: () => void lines++ }).applied?.(report);
  assert.equal(lines, 1);
});

test('only the answer to a traced entry gets stage times, and a failed entry is named', () => {
  const leader = new Reporting(desk);
  const service = serviceOf(leader);
  const trace = `00-${'1'.repeat(32)}-${'a'.repeat(16)}-01`;
  const entries = [[callOf('crash')], [callOf('tick'), callOf('tick', undefined, { annotations: { trace } })]];
  const answers = entries.map((calls) => leader.apply(encodeCalls(TYPED_COMMAND.calls, calls)));
  service.applied?.(leader.report());
  const results = encodeResults(answers.map((bytes) => ({ failed: false, bytes })));
  const batch = { firstIndex: 1, count: 2, ...TIMES, results, failedIndexes: [] };
  service.answering?.(batch);
  const [plain, timed] = decodeResults(batch.results, 2);
  assert.deepEqual(Buffer.from(plain!.bytes), answers[0]);
  const { handlers, ...times } = stageTimesIn(decodeOutcomes(timed!.bytes, 2)[2])!;
  assert.deepEqual(times, { index: 2, queueMicros: 1000, replicationMicros: 2000, machineMicros: 4000 });
  assert.deepEqual([handlers.map(({ position }) => position), batch.failedIndexes], [[1], [1]]);
  const sums = service.histograms!()[0]!.samples.filter(({ metricName }) => metricName?.endsWith('_sum'));
  assert.deepEqual(Object.fromEntries(sums.map(({ labels, value }) => [labels?.command, value])), {
    tick: 0.014,
    crash: 0.007,
  });
});

test('a timed query cannot smuggle in a query that only a dry run may send', async () => {
  const answer = serviceOf(new Reporting(desk)).read?.(Uint8Array.of(TYPED_QUERY.timed, TYPED_QUERY.fit), {
    timeoutMillis: 1,
  });
  await assert.rejects(answer!, { code: 'BAD_OPTION' });
});

test('a call is reported to the watched queries, but to the named logs only if it emits an event', () => {
  const leader = new Reporting(desk);
  const newsOf = ({ machine }: Reporting): unknown[] => {
    const { logs, queries } = machine.report!();
    return [logs, queries];
  };
  leader.call(callOf('tick'));
  assert.deepEqual(newsOf(leader), [null, true]);
  leader.call(callOf('order', 1));
  assert.deepEqual(newsOf(leader), ['jobs', true]);
  assert.deepEqual(newsOf(leader), [null, false]);
  assert.deepEqual(newsOf(new Reporting(desk).restoreFrom(leader)), ['', true]);
});
