/**
 * Tests timers at three levels: the table of timers, the leader's service that fires them, and whole typed state
 * machines. All tests use simulated time.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { z } from 'zod';
import { TYPED_COMMAND } from '../../../src/apps/typed/format/calls.ts';
import { timersService } from '../../../src/apps/typed/server/services.ts';
import { MAX_FIRED_PER_ENTRY, TimerTable } from '../../../src/apps/typed/timers/table.ts';
import { Alarms } from '../../../src/base/alarms/alarms.ts';
import { silentLogger } from '../../../src/base/log.ts';
import type { MemoryUse } from '../../../src/core/types.ts';
import { defineMachine, type FailedTimer, machineClient } from '../../../src/machine.ts';
import type { LogService } from '../../../src/node/client/log-service.ts';
import type { BuiltInContext } from '../../../src/node/worker/built-in-service.ts';
import { SupervisedService } from '../../../src/node/worker/supervised-service.ts';
import { ManualClock } from '../../harness/manual-clock.ts';
import { fc } from '../../harness/property.ts';
import { Running } from './runtime/running.ts';

const INPUT = Uint8Array.of(7);

function fire(table: TimerTable, now: number): string[] {
  const names: string[] = [];
  table.fireDue(now, ({ command }) => names.push(command));
  return names;
}

function copyOf(table: TimerTable): TimerTable {
  const copy = new TimerTable();
  const pieces = [...table.snapshot(), INPUT].values();
  copy.restore(pieces);
  assert.deepEqual([...pieces], [INPUT]);
  assert.equal(copy.digest(), table.digest());
  return copy;
}

test('timers fire like a sorted list despite cancellations, replacements, undone commands and snapshots', () => {
  const id = fc.option(fc.constantFrom('', 'a', 'b', 'c', '\ud800'), { nil: undefined });
  const change = fc.record({ id, millis: fc.option(fc.integer({ min: -2, max: 30 })) });
  const entry = fc.record({
    changes: fc.array(change),
    passed: fc.nat(5),
    throws: fc.boolean(),
    restores: fc.boolean(),
  });
  fc.assert(
    fc.property(fc.array(entry, { size: 'medium' }), (entries) => {
      let table = new TimerTable();
      let now = 1;
      let count = 0;
      let list: { id: string | undefined; due: number; name: string }[] = [];
      for (const { changes, passed, throws, restores } of entries) {
        now += passed;
        const due = list.filter((it) => it.due <= now).sort((one, other) => one.due - other.due);
        assert.deepEqual(
          fire(table, now),
          due.map(({ name }) => name),
        );
        list = list.filter((it) => it.due > now);
        const before = { list, digest: table.digest() };
        for (const { id, millis } of changes) {
          const rest = list.filter((it) => id === undefined || it.id !== id);
          if (millis !== null) table.after(now, millis, `${++count}`, INPUT, id);
          else if (id !== undefined) assert.equal(table.cancel(id), rest.length < list.length);
          list = millis === null ? rest : [...rest, { id, due: now + Math.max(0, millis), name: `${count}` }];
        }
        if (throws) {
          table.rollBack();
          list = before.list;
          assert.equal(table.digest(), before.digest);
        } else table.commit();
        if (restores) table = copyOf(table);
      }
    }),
  );
});

test('the table of timers keeps the format of its snapshot and its digest', () => {
  const table = new TimerTable();
  table.after(1, 1, 'c', INPUT, 'i');
  table.commit();
  assert.deepEqual(
    [...table.snapshot()].map((piece) => Buffer.from(piece).toString('hex')),
    [
      '02010000000000000000000000000000000100000000000000000000000000000000',
      '0200000000000000000000000000000002000000630001020000006900010000000700',
    ],
  );
  assert.equal(table.digest(), '2867c722');
});

test('an entry fires a limited number of timers', () => {
  const table = new TimerTable();
  for (let count = 0; count < 20_000; count++) table.after(1, 0, 'many', INPUT);
  table.commit();
  assert.equal(fire(copyOf(table), 1).length, MAX_FIRED_PER_ENTRY);
});

test('an entry does not fire a timer that was set during the same entry', () => {
  const chain = new TimerTable();
  let runs = 0;
  const again = (): void => chain.after(1, 0, `${runs++}`, INPUT);
  again();
  chain.commit();
  chain.fireDue(1, again);
  assert.equal(runs, 2);
});

test('a timer that throws has no effect, and blocks no other timer', () => {
  const table = new TimerTable();
  for (const name of ['bad', 'good']) table.after(1, 1, name, INPUT, name);
  table.commit();
  const seen: string[] = [];
  const run = ({ command }: { command: string }): void => {
    if (command === 'good') return void seen.push('good ran');
    table.cancel('good');
    table.after(2, 5, 'bad', INPUT);
    throw new Error('broken');
  };
  table.fireDue(2, run);
  assert.deepEqual(seen, ['good ran']);
  assert.deepEqual(table.stats, {
    pending: 1,
    nextMillis: 1002,
    failed: 1,
    unresolved: 1,
    lastFailure: 'bad: broken',
  });
});

test('a timer that crashes the state machine fails after a second skip, and the other timers fire', () => {
  let table = new TimerTable();
  for (const name of ['before', 'poison', 'after', 'later', 'last'])
    table.after(1, name[0] === 'l' ? 9 : 1, name, INPUT);
  table.commit();
  const skip = (): void => table.skipped(2);
  skip();
  table = copyOf(table);
  assert.deepEqual(fire(table, 2), ['before']);
  skip();
  assert.deepEqual([fire(table, 2), fire(table, 1e9)], [['after'], ['later', 'last']]);
  assert.match(`${table.stats.lastFailure}`, /^poison: .*skipped/);
  assert.deepEqual([table.resolve([1], 1e9), fire(table, 1e9)], [1, ['poison']]);
});

test('a delay that is NaN, infinite or too large is refused', () => {
  for (const millis of [Number.NaN, Number.POSITIVE_INFINITY, 2 ** 53])
    assert.throws(() => new TimerTable().after(1, millis, 'c', INPUT), RangeError);
});

/** Starts the timers' service on a simulated leader whose log is applied at once. */
function leader() {
  const clock = new ManualClock();
  const table = new TimerTable();
  const start = clock.now() - 1;
  const now = (): number => clock.now() - start;
  const world = { leads: true, share: 0, proposals: 0, fired: 0 };
  const worker: Partial<BuiltInContext> = {
    client: {
      async proposeBatch(commands, options) {
        world.proposals++;
        if (world.share >= 0.75 && options?.evenIfFull !== true) throw new Error('memory is full');
        world.fired += commands.flatMap(() => fire(table, now())).length;
        job.applied(table.stats);
        return { firstIndex: 1, results: [table.fired(now())] };
      },
    } satisfies Partial<LogService> as unknown as LogService,
    isLeader: () => world.leads,
    loggedMillis: now,
    memory: () => ({ share: world.share }) as MemoryUse,
  };
  const job = new SupervisedService('timers', timersService, {
    clock,
    wakeClock: clock,
    alarms: new Alarms(silentLogger),
    requestReport() {},
    needed() {},
    contextOf: () => worker as BuiltInContext,
  });
  job.start();
  const set = (millis: number): void => {
    table.after(now(), millis, 'c', INPUT);
    table.commit();
    job.applied(table.stats);
  };
  const pass = async (millis: number): Promise<number[]> => {
    clock.advance(millis);
    await turn();
    return [world.proposals, world.fired];
  };
  return { world, job, set, pass };
}

test('the leader proposes an entry only when its earliest timer is due', async () => {
  const { set, pass, world } = leader();
  set(5000);
  set(100);
  assert.deepEqual(await pass(99), [0, 0]);
  assert.deepEqual(await pass(1), [1, 1]);
  assert.deepEqual(await pass(4899), [1, 1]);
  world.leads = false;
  assert.deepEqual(await pass(1000), [1, 1]);
});

test('timers fire when memory is full, but wait with a reason when it is almost exhausted', async () => {
  const { set, pass, world, job } = leader();
  world.share = 0.8;
  set(1);
  assert.deepEqual(await pass(1), [1, 1]);
  world.share = 0.9;
  set(1);
  assert.deepEqual(await pass(1), [2, 1]);
  assert.deepEqual(await pass(100), [2, 1]);
  const { lateMillis, firingError } = Object(job.status()?.stats);
  assert.deepEqual([lateMillis, firingError], [100, 'memory is full']);
  world.share = 0.5;
  assert.deepEqual(await pass(150), [3, 2]);
});

test('the leader proposes nothing and reports why while timers wait for the flusher', async () => {
  const { set, pass, job } = leader();
  set(1);
  job.applied({ pending: 1, nextMillis: 2, failed: 0, lastFailure: null, mustWait: true });
  assert.deepEqual(await pass(100), [0, 0]);
  assert.match(Object(job.status()?.stats).firingError, /wait to be flushed/);
  set(5000);
  assert.deepEqual(await pass(1), [1, 1]);
});

// Timers inside a whole typed state machine.

const billing = (wording: string) =>
  defineMachine({
    name: 'billing',
    state: () => ({ isBroken: true }),
    events: { bills: z.literal('sent'), reports: 'bytes' },
    timers: (command) => ({
      bill: command(z.unknown(), ({ isBroken }, _input, { emit }) => {
        emit('bills', 'sent');
        if (isBroken) throw new Error(wording);
      }),
      report: command((_state, _input, { emit }) => emit('reports', new Uint8Array(2 ** 20))),
    }),
    commands: (command) => ({
      set: command(z.tuple([z.string(), z.unknown()]), (_state, [id, input], { after }) =>
        after(5, 'bill', input, { id }),
      ),
      cancel: command(z.string(), (_state, id, { cancel }) => cancel(id)),
      plan: command((_state, _input, { after }) => after(5, 'report')),
      fix: command((state) => {
        state.isBroken = false;
      }),
    }),
  });

const statsIn = ({ machine }: Running) => Object(machine.report?.().timers);

/** Advances the time and fires timers until none is scheduled. Returns the pause before each entry. */
function fireAll(running: Running): number[] {
  const pauses: number[] = [];
  for (let next = statsIn(running).nextMillis; next !== null; next = statsIn(running).nextMillis) {
    pauses.push(next - running.nowMillis);
    running.nowMillis = next;
    running.apply(Uint8Array.of(TYPED_COMMAND.fire));
  }
  return pauses;
}

async function failedIn(running: Running): Promise<FailedTimer[]> {
  const all: FailedTimer[] = [];
  for await (const timer of machineClient(running.service).failedTimers.list()) all.push(timer);
  return all;
}

test('a timer that throws', async (context) => {
  const first = new Running(billing('a bad row'));
  const elsewhere = new Running(billing('other words'));
  await context.test('is retried with doubling pauses', () => {
    for (const running of [first, elsewhere]) {
      running.call('set', ['i', 5n]);
      assert.deepEqual(fireAll(running), [5, ...[1, 2, 4, 8, 16, 32, 64, 128, 256].map((seconds) => seconds * 1000)]);
    }
  });
  const running = new Running(billing('still bad'), first);
  await context.test('leaves a digest that does not depend on the wording of its error', () => {
    assert.equal(running.machine.digest?.(), elsewhere.machine.digest?.());
  });
  await context.test('is kept with its error after the last attempt', async () => {
    const { error, ...kept } = (await failedIn(running))[0]!;
    assert.deepEqual(kept, { number: 0, name: 'bill', id: 'i', input: 5n, attempts: 10, nextMillis: null });
    assert.match(error, /a bad row \(timers\.test\.[jt]s:\d+\)/);
    assert.match(statsIn(running).lastFailure, /a bad row/);
  });

  await context.test('fires once for each request to retry it', async () => {
    const { retry } = machineClient(running.service).failedTimers;
    assert.deepEqual([await retry([0, 0, 7]), fireAll(running)], [1, [0]]);
    assert.match((await failedIn(running))[0]!.error, /still bad/);
    running.call('fix');
    assert.deepEqual([await retry([0]), fireAll(running), await retry([0])], [1, [0], 0]);
    assert.deepEqual([running.records('bills'), await failedIn(running)], [['"sent"'], []]);
  });
});

test('the list of failed timers omits timers that were cancelled, replaced or dropped', async () => {
  const running = new Running(billing('a bad row'));
  for (let id = 0; id < 30; id++) running.call('set', [`${id}`, new Uint8Array(id === 29 ? 70_000 : 60_000)]);
  fireAll(running);
  assert.deepEqual(running.call('cancel', '0'), ['returned', true]);
  running.call('set', ['1', null]);
  assert.equal(await machineClient(running.service).failedTimers.drop([2, 30]), 1, 'the new one has not failed');
  assert.deepEqual(
    (await failedIn(running)).map((timer) => [timer.number, 'input' in timer]),
    Array.from({ length: 27 }, (_, at) => [at + 3, at < 26]),
  );
});

test('timers wait without failing while 64 MiB of records are in memory', async () => {
  const running = new Running(billing(''));
  for (let count = 0; count < 70; count++) running.call('plan');
  running.nowMillis += 5;
  for (let count = 0; count < 2; count++) running.apply(Uint8Array.of(TYPED_COMMAND.fire));
  assert.deepEqual([statsIn(running).pending, statsIn(running).mustWait], [6, true]);
  const reports = machineClient(running.service).logs.log('reports');
  await reports.truncatePrefix(64);
  fireAll(running);
  assert.deepEqual([(await reports.status()).lastIndex, statsIn(running).failed], [70, 0]);
});
