/**
 * Tests every bound in the table of docs/reference/limits.md: that its part reports it with the documented limit, that
 * the use follows what is stored, and that the alarm comes before the limit.
 */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { z } from 'zod';
import { encodeCommand } from '../../src/apps/kv/format.ts';
import createKeyValueStore from '../../src/apps/kv/machine.ts';
import { GROUP_OPERATION } from '../../src/apps/logs/format/groups.ts';
import { OPERATION, type Operation, STATUS } from '../../src/apps/logs/format/operations.ts';
import { DEFAULT_SETTINGS, STREAM_OPERATION, STREAM_STATUS } from '../../src/apps/logs/format/streams.ts';
import { DiskBound } from '../../src/apps/logs/server/disk-bound.ts';
import type { LogHost } from '../../src/apps/logs/server/host.ts';
import { namedLogsOf } from '../../src/apps/logs/state/machine.ts';
import { LogTable } from '../../src/apps/logs/state/table.ts';
import { PLACE, UNPLACED } from '../../src/apps/placement/format.ts';
import { TYPED_COMMAND } from '../../src/apps/typed/format/calls.ts';
import { FAILED_PAGE } from '../../src/apps/typed/timers/format.ts';
import { TimerTable } from '../../src/apps/typed/timers/table.ts';
import { Store } from '../../src/apps/typed/values/index.ts';
import { Alarms } from '../../src/base/alarms/alarms.ts';
import { type Bound, BoundAlarms } from '../../src/base/alarms/bounds.ts';
import { systemClock } from '../../src/base/clock.ts';
import { silentLogger } from '../../src/base/log.ts';
import { checkArgument } from '../../src/base/options.ts';
import { REST_MILLIS, Wakeups } from '../../src/base/periodic-task.ts';
import { defineMachine } from '../../src/machine.ts';
import { BOUNDS } from '../../src/net/status/service-checks.ts';
import type { StateMachine } from '../../src/node/machine/contract.ts';
import { Entry } from '../../src/node/machine/entry.ts';
import { Sessions } from '../../src/node/machine/sessions.ts';
import { BoundsWatch } from '../../src/node/worker/health/bounds-watch.ts';
import type { RunningWorker } from '../../src/node/worker/running-worker.ts';
import { ROOT } from '../harness/root.ts';
import { LocalLogs } from './logs/local-logs.ts';
import { Counter } from './typed/keys/counter.ts';
import { till } from './typed/rollback/till.ts';
import { Running } from './typed/runtime/running.ts';

const HOUR = 3_600_000;
const NOW = 1_000_000 * HOUR;
const SMALL_MEMORY_BYTES = 16 * 1024 * 1024;
const BYTES = Buffer.from('1');

/** The names and limits in the table. The limit is NaN if the table gives no number. */
const DOCUMENTED = new Map(
  Array.from(
    readFileSync(join(ROOT, 'docs/reference/limits.md'), 'utf8').matchAll(/^\| `([a-z-]+)` +\| (.+?) +\|/gm),
    ([, name, limit]) => [name!, Number(limit!.replaceAll(',', ''))],
  ),
);

function times(count: number, action: (number: number) => unknown): void {
  for (let number = 0; number < count; number++) action(number);
}

const boundsOf = (machine: StateMachine, nowMillis = NOW): readonly Bound[] => machine.measureBounds!(nowMillis);
const named = (name: string, bounds: readonly Bound[]): Bound => bounds.find((bound) => bound.name === name)!;

/** Applies operations to a table of named logs, each as an entry of its own. */
class Table {
  readonly table: LogTable;
  nowMillis = NOW;
  #index = 0;

  constructor(version?: number) {
    this.table = new LogTable(version);
  }

  get bounds(): readonly Bound[] {
    return boundsOf(namedLogsOf(this.table), this.nowMillis);
  }

  /** Appends `count` jobs to a new log, and makes its group release each of them with a delay. */
  failJobs(log: string, count: number): void {
    const entry = new Entry(++this.#index, 1, this.nowMillis);
    const ask = (operation: Operation): number => this.table.apply(operation, entry).value;
    ask({ kind: OPERATION.append, log, fence: 0, at: 0, cursor: null, records: Array(count).fill(BYTES) });
    const settings = { ackMillis: 0, maxPending: 0, maxDeliveries: 0, deadLetter: '' };
    const id = ask({ kind: GROUP_OPERATION.open, log, group: 'mail', from: 0, settings });
    let token = 0;
    times(count, (number) => {
      if (number % 1000 === 0) token = ask({ kind: GROUP_OPERATION.receive, log, id, max: 1000 });
      ask({ kind: GROUP_OPERATION.release, log, id, index: number + 1, token, millis: HOUR });
    });
  }

  restarted(): Table {
    const next = new Table();
    next.table.restore(Array.from(this.table.snapshot(), (piece) => piece.slice()));
    next.nowMillis = this.nowMillis;
    next.#index = this.#index;
    return next;
  }

  apply(operation: Operation): number {
    return this.table.apply(operation, new Entry(++this.#index, 1, this.nowMillis)).status;
  }

  fitInto(memoryBytes: number): void {
    namedLogsOf(this.table).apply(
      PLACE.encode({ ...UNPLACED, memoryBytes }),
      new Entry(++this.#index, 1, this.nowMillis),
    );
  }

  setCursor(log: string, name: string, position = 1): number {
    return this.apply({ kind: OPERATION.setCursor, log, cursor: { name, position } } as Operation);
  }

  openGroup(log: string, group: string, maxPending = 0): number {
    const settings = { ackMillis: 0, maxPending, maxDeliveries: 0, deadLetter: '' };
    return this.apply({ kind: GROUP_OPERATION.open, log, group, from: 0, settings });
  }

  produce(log: string, id: string, sequence = 0): number {
    if (this.table.at(log).id === 0) this.setCursor(log, 'reader');
    const append = { log, streamSequence: '', at: 0, origin: 0, closes: false, records: [BYTES] };
    const producer = { id, epoch: 0, sequence };
    return this.apply({ kind: STREAM_OPERATION.append, ...append, mediaType: DEFAULT_SETTINGS.contentType, producer });
  }
}

const reminders = defineMachine({
  name: 'reminders',
  state: () => ({}),
  timers: (command) => ({
    remind: command(() => {
      throw new Error('no address');
    }),
  }),
  commands: (command) => ({
    plan: command(z.number(), (_state, millis, { after }) => after(millis, 'remind')),
  }),
});

/** Returns a machine with two timers that wait, and one that has failed. */
function withTimers(): readonly Bound[] {
  const running = new Running(reminders);
  for (const millis of [HOUR, HOUR, 0]) running.call('plan', millis);
  running.apply(Uint8Array.of(TYPED_COMMAND.fire));
  return boundsOf(new Running(reminders, running).machine);
}

async function memoryBounds(...shares: readonly number[]): Promise<readonly Bound[]> {
  const measureBounds = async () => ({ ofKernel: [], ofMachine: [] });
  const host = { memory: { share: 0, limitBytes: 1000 }, deployMemory: { used: 0, limit: 160 }, measureBounds };
  const options = { loggedClock: { now: () => NOW }, wakeups: new Wakeups() };
  const worker = { host, options, alarms: new Alarms(silentLogger), driver: { applied: 0, core: {} } };
  const watch = new BoundsWatch(worker as unknown as RunningWorker, () => []);
  watch.stop();
  for (const share of shares) {
    host.memory.share = share;
    host.deployMemory = { used: Math.round(1000 * share), limit: 160 };
    await watch.poll();
  }
  return watch.bounds;
}

interface Case {
  /** The use that `fill` must lead to. */
  readonly used: number;
  /** Set if the bound counts bytes, and `used` counts items. Each item then takes at least one byte. */
  readonly countsBytes?: true;
  readonly fullest?: string;
  /**
   * Set if filling 70 % of the bound would take gigabytes or many seconds. The case then stores only a few items, and
   * the alarm is tested by raising the reported use.
   */
  readonly isTooLarge?: boolean;
  fill(used: number): readonly Bound[] | Promise<readonly Bound[]>;
}

/** typed/keys has tests that fill a small table of idempotency keys. */
const KEYS: Case = {
  used: 5,
  isTooLarge: true,
  fill(used) {
    const counter = new Counter();
    counter.flood(used, { scope: 'acme' });
    return boundsOf(counter.machine);
  },
};

const CASES: Readonly<Record<string, Case>> = {
  'state-memory': { used: 530, fill: () => memoryBounds(0.53) },
  'deploy-memory': { used: 120, fill: () => memoryBounds(0.12) },
  sessions: {
    used: 46_000,
    fill(used) {
      const sessions = new Sessions();
      sessions.advance(NOW - HOUR);
      times(70_000, (number) => sessions.open(1 + number, 0));
      sessions.advance(NOW);
      sessions.begin({ session: 70_000, key: 0, sequence: 1, firstOpen: 1, count: 1 });
      times(used - 1, (number) => sessions.open(100_000 + number, 0));
      return sessions.measureBounds(NOW);
    },
  },
  'idempotency-keys': KEYS,
  'idempotency-bytes': { ...KEYS, countsBytes: true },
  'idempotency-scope-keys': { ...KEYS, fullest: 'the scope "acme"' },
  'idempotency-scope-bytes': { ...KEYS, countsBytes: true, fullest: 'the scope "acme"' },
  'container-entries': {
    used: 2000,
    fullest: 'state.notes',
    isTooLarge: true,
    fill(used) {
      const running = new Running(till(1));
      boundsOf(running.machine);
      times(used, () => running.call('note', {}));
      return boundsOf(running.machine);
    },
  },
  timers: { used: 3, isTooLarge: true, fill: withTimers },
  'failed-timers': { used: 1, isTooLarge: true, fill: withTimers },
  'kept-states': {
    used: 6,
    fill(used) {
      let running = new Running(till(1));
      times(used, (number) => (running = new Running(till(2 + number), running)));
      return boundsOf(running.machine);
    },
  },
  'recorded-calls': {
    used: 5,
    isTooLarge: true,
    fill(used) {
      const running = new Running(till(2), new Running(till(1)));
      times(used, () => running.call('add', 1));
      return boundsOf(running.machine);
    },
  },
  logs: {
    used: 5,
    isTooLarge: true,
    fill(used) {
      const logs = new Table();
      times(used, (number) => logs.setCursor(`log-${number}`, 'reader'));
      return logs.bounds;
    },
  },
  'log-disk-space': {
    used: 700,
    fullest: 'log events',
    async fill(used) {
      const host = { isLeader: () => true, dataBlobs: { spaceBytes: async () => 300 } };
      const disk = new DiskBound(host as LogHost);
      const largest = [{ name: 'events', records: 1, bytes: used, recordsPerSecond: 0 }];
      const storage = { tailBytes: 0, dataBlobs: 1, dataBlobBytes: used };
      const status = { count: 1, bytes: used, largest, busiest: [], storage };
      assert.deepEqual(disk.measure(status), [], 'the free space is not known yet');
      await setImmediate();
      return disk.measure(status);
    },
  },
  'data-blobs': {
    used: 184_000,
    fill(used) {
      const logs = new Table();
      const { ledger } = logs.table;
      times(used, (number) => {
        ledger.index = 1 + number;
        const id = ledger.open()!;
        ledger.commit(id, 1, () => ledger.use(id, 1));
      });
      return logs.bounds;
    },
  },
  cursors: {
    used: 7000,
    fullest: 'log orders',
    fill(used) {
      const logs = new Table();
      times(used + 1, (number) => logs.setCursor('orders', `reader-${number}`));
      times(200, (number) => logs.setCursor(`log-${number}`, 'reader'));
      logs.setCursor('orders', 'reader-0', 0);
      assert.deepEqual(logs.restarted().bounds, logs.bounds);
      return logs.bounds;
    },
  },
  'groups-of-log': {
    used: 70,
    fullest: 'log jobs',
    fill(used) {
      const logs = new Table();
      times(used, (number) => logs.openGroup('jobs', `group-${number}`));
      return logs.restarted().bounds;
    },
  },
  'group-reservations': {
    used: 35_000_000,
    fill() {
      const logs = new Table();
      times(3000, (number) => logs.openGroup(`large-${number}`, 'mail', 10_000));
      times(5000, (number) => logs.openGroup(`tenant-${number}`, 'mail'));
      return logs.bounds;
    },
  },
  'waiting-retries': {
    used: 70_000,
    fullest: 'group mail of jobs',
    isTooLarge: true,
    fill(used) {
      const logs = new Table();
      logs.failJobs('few', 3);
      logs.failJobs('jobs', used);
      assert.deepEqual(logs.restarted().bounds, logs.bounds);
      return logs.bounds;
    },
  },
  'all-waiting-retries': {
    used: 5,
    isTooLarge: true,
    fill() {
      const logs = new Table();
      for (const [log, count] of Object.entries({ mail: 2, bills: 3, deleted: 4 })) logs.failJobs(log, count);
      logs.table.groups.deleted('deleted');
      return logs.bounds;
    },
  },
  'dead-letters': {
    used: 700_000,
    fullest: 'log failed',
    async fill(used) {
      const table = new LogTable();
      const { logs } = new LocalLogs(() => namedLogsOf(table));
      table.appendDeadLetter('failed', Array(used - 1).fill(BYTES), new Entry(0, 1, 0));
      await logs.log('jobs').append(BYTES);
      const group = logs.log('jobs').group('mail', { maxDeliveries: 1, deadLetter: 'failed' });
      await (await group.receive({ max: 1 }))[0]!.release();
      await group.receive({ max: 1, waitMillis: 0 });
      const bounds = table.measureBounds(NOW);
      const restarted = new LogTable();
      restarted.restore(table.snapshot());
      assert.deepEqual(restarted.measureBounds(NOW), bounds);
      await logs.log('failed').setRetention({ maxAgeMillis: HOUR });
      assert.equal(named('dead-letters', table.measureBounds(NOW)).used, 0, 'a retention ends the alarm');
      return bounds;
    },
  },
  producers: {
    used: 70_000,
    fullest: 'log chat',
    fill(used) {
      const logs = new Table();
      times(1000, (number) => logs.produce('chat', `idle-${number}`));
      logs.nowMillis += 2 * HOUR;
      times(used, (number) => logs.produce('chat', `tab-${number}`));
      assert.deepEqual(logs.restarted().bounds, logs.bounds);
      return logs.bounds;
    },
  },
  'all-producers': {
    used: 3000,
    fill(used) {
      const logs = new Table();
      logs.fitInto(SMALL_MEMORY_BYTES);
      times(500, (number) => logs.produce('chat', `idle-${number}`));
      logs.nowMillis += 2 * HOUR;
      times(500, (number) => logs.produce('deleted', `tab-${number}`));
      logs.apply({ kind: STREAM_OPERATION.delete, log: 'deleted' });
      times(used, (number) => logs.produce(`chat-${number % 7}`, `tab-${number}`));
      assert.deepEqual(named('all-producers', logs.restarted().bounds), named('all-producers', logs.bounds));
      return logs.bounds;
    },
  },
  'store-keys': {
    used: 5,
    isTooLarge: true,
    fill(used) {
      const store = createKeyValueStore();
      const set = (key: number) => encodeCommand(['SET', `${key}`, '1'].map((word) => Buffer.from(word)));
      times(used, (number) => store.apply(set(number), new Entry(1 + number, 1, NOW)));
      return boundsOf(store);
    },
  },
};

test('each documented bound has a case here, and the built-in state machines report no other bound', () => {
  assert.deepEqual([...DOCUMENTED.keys()].toSorted(), Object.keys(CASES).toSorted());
  const reported = [new Running(till(1)).machine, createKeyValueStore()].flatMap((machine) => boundsOf(machine));
  assert.deepEqual(
    reported.filter(({ name }) => !DOCUMENTED.has(name)),
    [],
  );
});

for (const [name, { used, countsBytes, fullest, isTooLarge, fill }] of Object.entries(CASES))
  test(`the bound ${name} is reported, and raises its alarm before it is full`, async () => {
    const bounds = await fill(used);
    checkArgument('bounds', bounds, BOUNDS);
    const bound = named(name, bounds);
    assert.deepEqual([countsBytes ? Math.min(used, bound.used) : bound.used, bound.fullest], [used, fullest]);
    if (!Number.isNaN(DOCUMENTED.get(name))) assert.equal(bound.limit, DOCUMENTED.get(name));
    const alarms = new Alarms(silentLogger);
    new BoundAlarms(alarms, 'cluster').update([isTooLarge ? { ...bound, used: Math.ceil(0.71 * bound.limit) } : bound]);
    assert.deepEqual(
      alarms.list().map(({ code, message }) => [code, message.split(':')[0]]),
      [['filling-bound', name]],
    );
  });

test('garbage that is collected within a minute does not count as memory of the state', async () => {
  for (const name of ['state-memory', 'deploy-memory']) {
    assert.equal(named(name, await memoryBounds(0.2, ...Array(59).fill(0.7))).used, 200);
    assert.equal(named(name, await memoryBounds(0.2, ...Array(60).fill(0.7))).used, 700);
  }
});

test('the limit of recorded calls is lower if their inputs are large', () => {
  const running = new Running(till(2, { maxCalls: 100 }), new Running(till(1)));
  const use = () => {
    const { used, limit } = named('recorded-calls', boundsOf(running.machine));
    return [used, limit];
  };
  times(12, () => running.call('note', { text: 'x'.repeat(1_000_000) }));
  assert.deepEqual(use(), [12, 17]);
  times(8, () => running.call('note', { text: 'x'.repeat(1_000_000) }));
  assert.deepEqual(use(), [17, 17]);
});

test('the calls that a rollback would replay take a quarter of a small memory', () => {
  const running = new Running(till(2), new Running(till(1)));
  running.apply(PLACE.encode({ ...UNPLACED, memoryBytes: SMALL_MEMORY_BYTES }));
  times(12, () => running.call('note', { text: 'x'.repeat(1_000_000) }));
  const { used, limit } = named('recorded-calls', boundsOf(new Running(till(2), running).machine));
  assert.deepEqual([used, limit], [5, 5]);
});

test('in a small memory, the producers that have been idle longest give way, and active ones never do', () => {
  let logs = new Table();
  const placement = () => namedLogsOf(logs.table).report!().placement;
  assert.equal(placement(), null, 'without producers, the memory does not matter');
  logs.produce('yesterday', 'till');
  assert.notEqual(placement(), null);
  logs.fitInto(SMALL_MEMORY_BYTES);
  logs.nowMillis += 25 * HOUR;
  logs.produce('today', 'till');
  logs.nowMillis += 2 * HOUR;
  const { limit } = named('all-producers', logs.bounds);
  times(limit - 2, (number) => assert.equal(logs.produce(`chat-${number % 7}`, `tab-${number}`), STATUS.done));
  logs = logs.restarted();
  const isKnown = (log: string): boolean => logs.produce(log, 'till', 0) === STREAM_STATUS.duplicate;
  assert.equal(logs.produce('new', 'first'), STATUS.done);
  assert.deepEqual([logs.produce('yesterday', 'till', 1), isKnown('today')], [STREAM_STATUS.gap, true]);
  assert.equal(logs.produce('new', 'second'), STATUS.done);
  assert.equal(logs.produce('new', 'third'), STREAM_STATUS.tooManyProducers);
  assert.deepEqual(
    [logs.produce('chat-0', 'tab-0'), logs.produce('chat-0', 'tab-0', 1)],
    [STREAM_STATUS.duplicate, STATUS.done],
  );
  logs.nowMillis += 2 * HOUR;
  assert.equal(logs.restarted().produce('new', 'third'), STATUS.done);
});

test('the largest container is found after a restore, while it grows, and not after it is dropped', () => {
  const first = new Store({ tenants: new Map([['a', { seats: Array(1500).fill(0), orders: new Set<number>() }]]) });
  const store = Store.restore<ReturnType<typeof first.copy>>(first.snapshot());
  const largest = () => [store.largestContainer()?.name, store.largestContainer()?.used];
  assert.deepEqual(largest(), ['state.tenants.get("a").seats', 1500]);
  store.transact(({ tenants }) => times(1600, (number) => tenants.get('a')!.orders.add(number)));
  assert.deepEqual(largest(), ['state.tenants.get("a").orders', 1600]);
  store.transact(({ tenants }) => tenants.delete('a'));
  assert.equal(store.largestContainer(), null);
});

test('a full table of timers refuses one more, but lets a command replace a timer', () => {
  const timers = new TimerTable(() => true, 3);
  const set = (id?: string) => timers.after(0, 5, 'remind', BYTES, id);
  for (const id of ['a', 'b', undefined]) set(id);
  assert.throws(() => set('c'), /there are 3 timers, which is the maximum/);
  timers.commit();
  assert.throws(() => set(), RangeError);
  set('a');
  timers.cancel('b');
  set('c');
  assert.throws(() => set('b'), RangeError);
  timers.commit();
  timers.fireDue(5, () => set());
  assert.deepEqual([timers.use.used, timers.stats.failed], [3, 0], 'a timer that fires makes room for the next');
});

test('the list of failed timers follows new failures and dropped timers', () => {
  const timers = new TimerTable();
  const listed = (from = 0) => FAILED_PAGE.decode(timers.failedPage(from)).timers.map(({ sequence }) => sequence);
  const fail = (nowMillis: number) => timers.fireDue(nowMillis, () => assert.fail('no address'));
  for (const millis of [3, 1, 1, 2]) timers.after(0, millis, 'remind', BYTES);
  timers.commit();
  fail(2);
  assert.deepEqual(listed(), [1, 2, 3]);
  fail(3);
  assert.deepEqual(listed(), [0, 1, 2, 3]);
  timers.resolve([2], null);
  assert.deepEqual(listed(1), [1, 3]);
});

test('a producer that was silent for a week is forgotten only once all streams have many producers', () => {
  const logs = new Table();
  const isKnown = (table: Table, id: string) => table.produce('chat', id) === STREAM_STATUS.duplicate;
  logs.produce('chat', 'first');
  logs.nowMillis += 8 * 24 * HOUR;
  logs.produce('chat', 'second');
  assert.ok(isKnown(logs, 'first'));
  times(249_998, (number) => logs.produce(`other-${number % 3}`, `${number}`));
  for (const table of [logs.restarted(), logs]) {
    for (const id of ['third', 'fourth']) table.produce('chat', id);
    assert.deepEqual([isKnown(table, 'second'), isKnown(table, 'first')], [true, false]);
  }
});

test('a resting watch measures the state by the time that has passed, however often reads wake it', async (context) => {
  let nowMillis = 0;
  context.mock.method(systemClock, 'now', () => nowMillis);
  const measureBounds = context.mock.fn(async () => ({ ofKernel: [], ofMachine: [] }));
  const host = { memory: null, deployMemory: null, measureBounds };
  const options = { loggedClock: { now: () => NOW }, wakeups: new Wakeups() };
  const driver = { applied: 0, core: {} };
  const worker = { host, options, alarms: new Alarms(silentLogger), driver };
  const watch = new BoundsWatch(worker as unknown as RunningWorker, () => null);
  watch.stop();
  const measurementsIn = async (polls: number): Promise<number> => {
    measureBounds.mock.resetCalls();
    for (let poll = 0; poll < polls; poll++) await watch.poll();
    return measureBounds.mock.callCount();
  };
  await measurementsIn(100); // The watch rests after 60 polls without an entry.
  assert.equal(await measurementsIn(30), 0);
  nowMillis += REST_MILLIS;
  assert.equal(await measurementsIn(1), 1);
  driver.applied += 1;
  assert.equal(await measurementsIn(1), 1, 'an applied entry ends the rest');
});
