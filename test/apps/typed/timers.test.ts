import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import fc from 'fast-check';
import { z } from 'zod';
import { QUERY } from '../../../src/apps/logs/format/queries.ts';
import { encodeCalls, TYPED_COMMAND } from '../../../src/apps/typed/format/calls.ts';
import { timersService } from '../../../src/apps/typed/server/services.ts';
import { MAX_FIRED_PER_ENTRY, TimerTable } from '../../../src/apps/typed/timers/table.ts';
import { encodeValue } from '../../../src/apps/typed/values/index.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { Troubles } from '../../../src/base/troubles/troubles.ts';
import type { MemoryUse } from '../../../src/core/types.ts';
import { defineMachine } from '../../../src/machine.ts';
import type { StateMachine } from '../../../src/node/machine/contract.ts';
import { SupervisedService } from '../../../src/node/worker/supervised-service.ts';
import type { LogService, WorkerContext } from '../../../src/service.ts';
import { ManualClock } from '../../harness/manual-clock.ts';

const INPUT = Uint8Array.of(7);

function fire(table: TimerTable, now: number): string[] {
  const names: string[] = [];
  table.fireDue(
    now,
    ({ command }) => names.push(command),
    () => assert.fail('a timer has failed'),
  );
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

test('timers fire like a sorted list, through cancelling, replacing, rolling back and snapshots', () => {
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
      let [table, now, count] = [new TimerTable(), 1, 0];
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

test('the bytes of a snapshot and the digest stay as they are', () => {
  const table = new TimerTable();
  table.after(1, 1, 'c', INPUT, 'i');
  table.commit();
  assert.deepEqual(
    [...table.snapshot()].map((piece) => Buffer.from(piece).toString('hex')),
    [
      '010100000000000000000000000000000001000000000000000000000000000000',
      '02000000000000000000000000000000020000006300010200000069000100000007',
    ],
  );
  assert.equal(table.digest(), '31541ff7');
});

test('an entry fires a bounded number, and none that it has set itself', () => {
  const table = new TimerTable();
  for (let count = 0; count < 20_000; count++) table.after(1, 0, 'many', INPUT);
  table.commit();
  assert.equal(fire(copyOf(table), 1).length, MAX_FIRED_PER_ENTRY);

  const chain = new TimerTable();
  let runs = 0;
  const again = (): void => chain.after(1, 0, `${runs++}`, INPUT);
  again();
  chain.commit();
  chain.fireDue(1, again, () => {});
  assert.equal(runs, 2);
});

test('a timer that throws is reported once, changes nothing, and holds up no other', () => {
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
  table.fireDue(2, run, ({ command }) => seen.push(`${command} failed`));
  assert.deepEqual(seen, ['bad failed', 'good ran']);
  assert.deepEqual(table.figures, { pending: 0, nextMillis: null, failed: 1, lastFailure: 'bad: broken' });
});

test('a timer that ends the state machine is given up after a second skip, and the others fire', () => {
  let table = new TimerTable();
  for (const name of ['before', 'poison', 'after', 'later', 'last'])
    table.after(1, name[0] === 'l' ? 9 : 1, name, INPUT);
  table.commit();
  const failed: string[] = [];
  const skip = (): void => table.skipped(2, ({ command }) => failed.push(command));
  skip();
  table = copyOf(table);
  assert.deepEqual(fire(table, 2), ['before']);
  skip();
  assert.deepEqual([fire(table, 2), fire(table, 10), failed], [['after'], ['later', 'last'], ['poison']]);
});

test('a delay that is no time is refused', () => {
  for (const millis of [Number.NaN, Number.POSITIVE_INFINITY, 2 ** 53])
    assert.throws(() => new TimerTable().after(1, millis, 'c', INPUT), RangeError);
});

/** The service of timers, on a worker whose log is applied at once. */
function leader() {
  const [clock, table] = [new ManualClock(), new TimerTable()];
  const start = clock.now() - 1;
  const now = (): number => clock.now() - start;
  const world = { leads: true, share: 0, proposals: 0, fired: 0 };
  const worker: Partial<WorkerContext> = {
    client: {
      async proposeBatch(commands, options) {
        world.proposals++;
        if (world.share >= 0.75 && options?.evenIfFull !== true) throw new Error('memory is full');
        world.fired += commands.flatMap(() => fire(table, now())).length;
        job.applied(table.figures);
        return { firstIndex: 1, results: [table.fired(now())] };
      },
    } satisfies Partial<LogService> as unknown as LogService,
    isLeader: () => world.leads,
    loggedMillis: now,
    memory: () => ({ share: world.share }) as MemoryUse,
  };
  const job = new SupervisedService('timers', timersService, {
    clock,
    alarmClock: clock,
    troubles: new Troubles(silentLogger),
    requestReport() {},
    contextOf: () => worker as WorkerContext,
  });
  job.start();
  const set = (millis: number): void => {
    table.after(now(), millis, 'c', INPUT);
    table.commit();
    job.applied(table.figures);
  };
  const pass = async (millis: number): Promise<number[]> => {
    clock.advance(millis);
    await turn();
    return [world.proposals, world.fired];
  };
  return { world, job, set, pass };
}

test('the leader writes nothing until a timer is due, and wakes earlier for an earlier one', async () => {
  const { set, pass, world } = leader();
  set(5000);
  set(100);
  assert.deepEqual(await pass(99), [0, 0]);
  assert.deepEqual(await pass(1), [1, 1]);
  assert.deepEqual(await pass(4899), [1, 1]);
  world.leads = false;
  assert.deepEqual(await pass(1000), [1, 1]);
});

test('timers fire when memory is full, but wait, and say why, when it is nearly gone', async () => {
  const { set, pass, world, job } = leader();
  world.share = 0.8;
  set(1);
  assert.deepEqual(await pass(1), [1, 1]);
  world.share = 0.9;
  set(1);
  assert.deepEqual(await pass(1), [2, 1]);
  assert.deepEqual(await pass(100), [2, 1]);
  const { lateMillis, firingError } = Object(job.status()?.figures);
  assert.deepEqual([lateMillis, firingError], [100, 'memory is full']);
  world.share = 0.5;
  assert.deepEqual(await pass(150), [3, 2]);
});

// What becomes of timers inside a whole typed state machine.

const create = defineMachine({
  name: 'failing',
  state: () => ({}),
  timers: (command) => ({
    broken: command(z.unknown(), (_state, _input, context) => {
      context.emit('out', 'never seen');
      throw new Error('broken');
    }),
  }),
  commands: (command) => ({
    set: command(z.unknown(), (_state, input, { after }) => after(5, 'broken', input, { id: 'i' })),
  }),
});

const at = (timestampMillis: number) => ({ index: timestampMillis, term: 1, timestampMillis, random: () => 0 });
const set = (machine: StateMachine, input: unknown, now: number): unknown =>
  machine.apply(encodeCalls(TYPED_COMMAND.calls, [{ name: 'set', key: '', input: encodeValue(input) }]), at(now));
const logsOf = (machine: StateMachine): string => Buffer.from(machine.read(Uint8Array.of(QUERY.list, 0, 0))).toString();
const stateOf = (machine: StateMachine): string =>
  Buffer.concat(Array.from(machine.snapshot?.() ?? [], (it) => Buffer.from(it))).toString();

test('a timer that throws fires before the next command, and leaves nothing but a record in failed-timers', () => {
  const machine = create(undefined);
  set(machine, { seat: 1 }, 10);
  set(machine, new Map(), 15);
  machine.apply(Uint8Array.of(TYPED_COMMAND.fire), at(20));
  assert.equal(logsOf(machine), '\x0dfailed-timers');
  assert.ok(stateOf(machine).includes('{"name":"broken","id":"i","dueMillis":15,"input":{"seat":1}}'));
  assert.ok(stateOf(machine).includes('{"name":"broken","id":"i","dueMillis":20}'));
  assert.match(Object(machine.report?.().timers).lastFailure ?? '', /^broken: .*broken/);
});

test('a timer whose entry is skipped twice is recorded there too', () => {
  const machine = create(undefined);
  set(machine, 1, 10);
  machine.skipped?.(at(15));
  assert.equal(logsOf(machine), '');
  machine.skipped?.(at(16));
  assert.deepEqual([logsOf(machine), Object(machine.report?.().timers).pending], ['\x0dfailed-timers', 0]);
});
