/** Tests the side table of trace contexts through the byte-level interface of a typed state machine. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeRead } from '../../../../src/apps/logs/format/queries.ts';
import { encodeTracesQuery, TRACES } from '../../../../src/apps/logs/format/traces.ts';
import { PLACE, UNPLACED } from '../../../../src/apps/placement/format.ts';
import {
  GENERATION_EVENTS,
  MAX_CHAINED_TIMERS,
  MAX_TRACED_TIMERS,
} from '../../../../src/apps/typed/telemetry/trace-contexts.ts';
import desk from './desk.ts';
import { callOf, Reporting } from './reporting.ts';

const ONE = `00-${'1'.repeat(32)}-${'a'.repeat(16)}-01`;
const TWO = `00-${'2'.repeat(32)}-${'b'.repeat(16)}-01`;

const traced = (trace: string, name: string, input?: unknown) => callOf(name, input, { annotations: { trace } });
const contextsOf = ({ machine }: Reporting, log: string, indexes: number[], logId = 0) =>
  TRACES.decode(machine.read(encodeTracesQuery(indexes.map((index) => ({ log, logId, index })))));
const snapshotBytes = ({ machine }: Reporting): number => Buffer.concat([...machine.snapshot!()]).length;

test('an event has the context of its own call, also on a worker that does not lead', () => {
  const follower = new Reporting(desk, false);
  follower.call(traced(ONE, 'order', 1), callOf('order', 2), traced(TWO, 'order', 3), traced('malformed', 'order', 4));
  assert.deepEqual(contextsOf(follower, 'jobs', [1, 2, 3, 4, 5]), [ONE, null, TWO, null, null]);
});

test('a record of another epoch has no context', () => {
  const copy = new Reporting(desk);
  copy.call(traced(ONE, 'order', 1));
  assert.deepEqual(contextsOf(copy, 'jobs', [1], 12_345), [null]);
});

test('results, digests and records are the same with and without tracing', () => {
  const run = (trace?: string) => {
    const copy = new Reporting(desk);
    const annotations = trace === undefined ? undefined : { trace };
    const calls = [callOf('order', 1, { key: 'k' }), callOf('chain', 3), callOf('remindIn', 9), callOf('crash')];
    const results = copy.call(...calls.map((call) => ({ ...call, annotations })));
    copy.fire();
    const repeated = copy.call(calls[0]!);
    const page = (log: string) =>
      copy.machine.read(encodeRead({ log, from: 0, sinceMillis: 0, limit: 9, waitMillis: 0 }));
    return [results, repeated, copy.machine.digest?.(), page('jobs'), page('reminders')];
  };
  assert.deepEqual(run(ONE), run());
});

test('a context survives a snapshot, and passes through a timer to its events and log lines', () => {
  const before = new Reporting(desk);
  before.call(traced(ONE, 'order', 1), traced(TWO, 'remindIn', 50));
  const after = new Reporting(desk).restoreFrom(before);
  after.nowMillis += 50;
  after.call(callOf('order', 2));
  assert.deepEqual(contextsOf(after, 'jobs', [1, 2]), [ONE, null]);
  assert.deepEqual(contextsOf(after, 'reminders', [1]), [TWO]);
  assert.deepEqual(
    after.report()?.lines?.map(({ fields }) => fields.trace_id),
    ['2'.repeat(32), undefined],
  );
});

test('a timer that sets itself again and again leaves its trace', () => {
  const copy = new Reporting(desk);
  copy.call(traced(ONE, 'chain', MAX_CHAINED_TIMERS + 1));
  for (let fired = 0; fired <= MAX_CHAINED_TIMERS; fired++) copy.fire();
  assert.deepEqual(contextsOf(copy, 'reminders', [1, MAX_CHAINED_TIMERS, MAX_CHAINED_TIMERS + 1]), [ONE, ONE, null]);
});

test('a replaced or cancelled timer leaves nothing in the table', () => {
  const sizes = [{ trace: ONE }, undefined].map((annotations) => {
    const copy = new Reporting(desk);
    for (const call of [callOf('remindIn', 9), callOf('remindIn', 9), callOf('cancel')])
      copy.call({ ...call, annotations });
    return snapshotBytes(copy);
  });
  assert.equal(sizes[0], sizes[1]);
});

test('the table drops the oldest events, and takes no more timers when it is full', () => {
  const full = new Reporting(desk);
  full.call(traced(ONE, 'orderMany', 2 * GENERATION_EVENTS), traced(ONE, 'remindMany', MAX_TRACED_TIMERS));
  full.call(traced(TWO, 'order', 1), traced(TWO, 'chain', 1));
  const copy = new Reporting(desk).restoreFrom(full);
  copy.fire();
  const indexes = [GENERATION_EVENTS, GENERATION_EVENTS + 1, 2 * GENERATION_EVENTS + 1];
  assert.deepEqual(contextsOf(copy, 'jobs', indexes), [null, ONE, TWO]);
  assert.deepEqual(contextsOf(copy, 'reminders', [1]), [null]);
});

test('in a small memory, the table keeps fewer events and timers', () => {
  const copy = new Reporting(desk);
  copy.apply(PLACE.encode({ ...UNPLACED, memoryBytes: 64 * 1024 * 1024 }));
  const events = Math.ceil(GENERATION_EVENTS / 8);
  copy.call(traced(ONE, 'orderMany', 2 * events + 1), traced(ONE, 'remindMany', Math.ceil(MAX_TRACED_TIMERS / 8)));
  copy.call(traced(TWO, 'chain', 1));
  copy.fire();
  assert.deepEqual(contextsOf(copy, 'jobs', [events, events + 1]), [null, ONE]);
  assert.deepEqual(contextsOf(copy, 'reminders', [1]), [null]);
});
