/** Deliveries from one machine to another: the real service between real state machines, with faults in between. */
import assert from 'node:assert/strict';
import { describe, type TestContext, test } from 'node:test';
import { z } from 'zod';
import { NamedLogs } from '../../../src/apps/logs/client/named-logs.ts';
import { DELIVERIES_LOG } from '../../../src/apps/logs/format/names.ts';
import { OPERATION, type Operation, STATUS } from '../../../src/apps/logs/format/operations.ts';
import { decodeRead, encodeRead, LOG_STATUS, QUERY, STATUS_QUERY } from '../../../src/apps/logs/format/queries.ts';
import { deliveriesOf } from '../../../src/apps/typed/deliveries/client.ts';
import { DELIVER, START } from '../../../src/apps/typed/deliveries/format.ts';
import { checkReceives, type Receive } from '../../../src/apps/typed/deliveries/options.ts';
import { deliveriesService } from '../../../src/apps/typed/deliveries/service.ts';
import { encodeCalls, TYPED_COMMAND } from '../../../src/apps/typed/format/calls.ts';
import { encodeValue } from '../../../src/apps/typed/values/index.ts';
import { Alarms } from '../../../src/base/alarms/alarms.ts';
import { nextTurn } from '../../../src/base/clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { shardOf } from '../../../src/base/shard-of.ts';
import type { RestoreMark } from '../../../src/core/types.ts';
import { defineMachine, Refusal } from '../../../src/machine.ts';
import type { CallOptions, LogService } from '../../../src/node/client/log-service.ts';
import type { BuiltInStateMachine } from '../../../src/node/machine/built-in-contract.ts';
import { Entry } from '../../../src/node/machine/entry.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { Random } from '../../../src/tools/stress/random.ts';
import { Running } from './runtime/running.ts';

const seats = defineMachine({
  name: 'seats',
  state: () => ({}),
  events: { held: z.unknown() },
  commands: (command) => ({ hold: command(z.unknown(), (_, event, { emit }) => emit('held', event)) }),
});

const billingThat = (hasBug: boolean) =>
  defineMachine({
    name: 'billing',
    state: () => ({ charged: [] as string[] }),
    commands: (command) => ({
      charge: command(z.object({ tenant: z.string(), seat: z.string() }), ({ charged }, { seat }, { emit }) => {
        charged.push(seat);
        emit('receipts', seat);
        if (seat === 'free') throw new Refusal('FREE');
        if (seat === 'odd' && hasBug) throw new Error('an odd seat');
      }),
    }),
    queries: (query) => ({ charged: query(({ charged }) => charged) }),
  });
const billing = billingThat(true);

const RECEIVE: Receive = { from: 'seats', event: 'held', command: 'charge', key: 'tenant' };

/** The shards of both machines. A test replaces a shard to restart, deploy or restore it. */
class Shards {
  senders: Running[];
  readonly receivers: Running[];
  firstShard = 1;
  nowMillis = 1_000_000;
  /** Stands between a leader and its shard. */
  propose = async (apply: () => Uint8Array, _command: Uint8Array): Promise<Uint8Array> => apply();
  readonly #context: TestContext;

  constructor(context: TestContext, senders = 1, receivers = 1) {
    this.#context = context;
    this.senders = Array.from({ length: senders }, () => new Running(seats));
    this.receivers = Array.from({ length: receivers }, () => new Running(billing));
  }

  hold(...names: readonly string[]): void {
    for (const seat of names) this.senders[0]!.call('hold', { tenant: 'acme', seat });
  }

  charged = (position = 0) => this.receivers[position]!.query('charged')[1] as string[];
  undelivered = () => this.receivers[0]!.records(DELIVERIES_LOG).map((text) => JSON.parse(text));
  holds = () => LOG_STATUS.decode(this.senders[0]!.machine.read(STATUS_QUERY.encode('held'))).cursors;
  deliveries = () => deliveriesOf(this.receivers[0]!.service);

  async untilCharged(...expected: readonly string[]): Promise<void> {
    await until('the charges', async () => this.charged().length >= expected.length || undefined);
    assert.deepEqual(this.charged(), expected);
  }

  /** Starts the service as the leader of a receiving shard does. */
  lead(position = 0, receive: Receive | null = RECEIVE) {
    const alarms = new Alarms(silentLogger);
    const client = {
      read: (query: Uint8Array) => this.receivers[position]!.service.read(query),
      propose: async (command: Uint8Array) => ({
        index: 0,
        result: await this.propose(() => this.receivers[position]!.apply(command)!, command),
      }),
    } as LogService;
    let isLeader = true;
    const { signal } = new AbortController();
    const service = deliveriesService(
      { client, alarms, signal, isLeader: () => isLeader, loggedMillis: () => this.nowMillis },
      {
        receives: receive === null ? [] : [receive],
        name: 'billing',
        position,
        shards: this.receivers.length,
        machines: {
          find: async () =>
            this.senders.length > 0 ? { firstShard: this.firstShard, shards: this.senders.length } : null,
          connect: async (shard) => ({
            read: (...call) => this.#read(shard, ...call),
            propose: async (command) => ({ index: 0, result: this.senders[shard - this.firstShard]!.apply(command)! }),
            close: async () => {},
          }),
        },
      },
    );
    service.changed?.();
    service.applied?.(this.receivers[position]!.machine.report?.().deliveries);
    this.#context.after(() => service.stop?.());
    return {
      stepDown(): void {
        isLeader = false;
        service.changed?.();
      },
      alarm: (code: string, detail: RegExp) =>
        until(`the alarm ${code}`, async () => {
          service.checkAlarms?.();
          return alarms.list().find((alarm) => alarm.code === code && detail.test(alarm.detail ?? ''));
        }),
      quiet: () =>
        until('the end of all alarms', async () => {
          service.checkAlarms?.();
          return alarms.list().length === 0 || undefined;
        }),
    };
  }

  /** Answers with few records, so that a delivery takes many commands. */
  async #read(shard: number, query: Uint8Array, options?: CallOptions): Promise<Uint8Array> {
    await nextTurn();
    options?.signal?.throwIfAborted();
    const sender = this.senders[shard - this.firstShard];
    if (sender === undefined) throw new Error('no such shard');
    if (query[0] !== QUERY.read) return sender.machine.read(query);
    return sender.machine.read(encodeRead({ ...decodeRead(query), limit: 5 }));
  }
}

describe('a delivery', () => {
  test('runs each event once, in order and in the shard of its key, with two leaders and lost messages', async (t) => {
    const shards = new Shards(t, 2, 3);
    const random = new Random(7);
    const delayed: (() => unknown)[] = [];
    const faults = { lostRequests: 0, lostAnswers: 0 };
    shards.propose = async (apply) => {
      await nextTurn();
      delayed.push(apply);
      random.pick(delayed.slice(0, -1).concat(() => {}))();
      if (random.chance(0.1)) throw new Error(`lost request ${++faults.lostRequests}`);
      const result = apply();
      if (random.chance(0.1)) throw new Error(`lost answer ${++faults.lostAnswers}`);
      return result;
    };
    const expected: string[][] = [[], [], []];
    let leaders = [0, 1, 2].map((position) => shards.lead(position));
    for (let round = 0; round < 4; round++) {
      for (let count = 0; count < 60; count++) {
        const event = { tenant: `tenant-${count % 7}`, seat: `${count % 2} ${round} ${count}` };
        shards.senders[count % 2]!.call('hold', event);
        expected[shardOf(event.tenant, 3)]!.push(event.seat);
      }
      const deposed = leaders;
      leaders = [0, 1, 2].map((position) => shards.lead(position));
      await until(
        'the events',
        async () => expected.every((all, at) => shards.charged(at).length >= all.length) || undefined,
      );
      for (const leader of deposed) leader.stepDown();
      shards.receivers[round % 3] = new Running(billing, shards.receivers[round % 3]);
    }
    for (const repeat of delayed) repeat();
    const bySender = (all: readonly string[]) => ['0', '1'].map((at) => all.filter((seat) => seat.startsWith(at)));
    assert.deepEqual([0, 1, 2].map(shards.charged).map(bySender), expected.map(bySender));
    assert.ok(faults.lostRequests > 0 && faults.lostAnswers > 0);
  });

  test('moves the cursor past the events of other shards, so that the sender can trim them', async (t) => {
    const shards = new Shards(t, 1, 2);
    const other = 1 - shardOf('acme', 2);
    shards.hold(...'abcdefghijkl');
    shards.lead(other);
    await until('the cursor', async () => {
      shards.nowMillis += 1000;
      return (await deliveriesOf(shards.receivers[other]!.service).list())[0]?.index === 12 || undefined;
    });
    assert.deepEqual(shards.charged(other), []);
  });

  test('holds the events that it has yet to run against a trim', async (t) => {
    const shards = new Shards(t);
    const trim = () => shards.senders[0]!.operate({ kind: OPERATION.truncatePrefix, log: 'held', fence: 0, upTo: 2 });
    const untilHeldAt = (index: number) =>
      until(`the hold at ${index}`, async () => {
        shards.nowMillis += 1000;
        return shards.holds().get('delivery:billing') === index || undefined;
      });
    const first = shards.lead();
    await untilHeldAt(0);
    first.stepDown();
    shards.hold('a', 'b');
    trim();
    shards.lead();
    await shards.untilCharged('a', 'b');
    await untilHeldAt(2);
    trim();
    assert.deepEqual(shards.senders[0]!.records('held'), []);
  });

  test('holds the new events of a sender that was restored to before its cursor', async (t) => {
    const shards = new Shards(t);
    shards.hold('a');
    const backup = new Running(seats, shards.senders[0]);
    shards.hold('b', 'c');
    const first = shards.lead();
    await shards.untilCharged('a', 'b', 'c');
    first.stepDown();
    (backup.machine as BuiltInStateMachine).clusterRestored?.(
      { lastIndex: 1, holds: false },
      new Entry(2 ** 32, 1, shards.nowMillis),
    );
    shards.senders[0] = backup;
    shards.hold('x', 'y', 'z');
    await shards.lead().alarm('stuck-delivery', /restored/);
    assert.equal(shards.holds().get('delivery:billing'), 1);
  });

  test('can be ended before its first event, and then holds nothing', async (t) => {
    const shards = new Shards(t);
    const first = shards.lead();
    await until('the cursor', async () => (await shards.deliveries().list())[0]);
    first.stepDown();
    await shards.lead(0, null).alarm('stuck-delivery', /without seats:held/);
    assert.equal(await shards.deliveries().skip({ source: 'seats:held', stuckAt: 0 }), true);
    await until('the end of the hold', async () => shards.holds().size === 0 || undefined);
  });

  test('continues the trace of the call that has emitted the event', async (t) => {
    const shards = new Shards(t);
    const trace = `00-${'a'.repeat(32)}-${'b'.repeat(16)}-01`;
    const call = { name: 'hold', key: '', input: encodeValue({ tenant: 'acme', seat: 'a' }), annotations: { trace } };
    shards.senders[0]!.apply(encodeCalls(TYPED_COMMAND.calls, [call]));
    shards.hold('b');
    shards.lead();
    await shards.untilCharged('a', 'b');
    const receipts = new NamedLogs(shards.receivers[0]!.service).log('receipts');
    assert.deepEqual(await Promise.all([1, 2].map((index) => receipts.traceparentOf({ index }))), [trace, undefined]);
  });

  test('records a refusal and goes on', async (t) => {
    const shards = new Shards(t);
    shards.hold('a', 'free', 'b');
    shards.lead();
    await shards.untilCharged('a', 'b');
    assert.deepEqual(shards.undelivered(), [{ fate: 'refused', source: 'seats:held', index: 2, code: 'FREE' }]);
  });

  test('waits at a command that throws, and goes on after a deploy', async (t) => {
    const shards = new Shards(t);
    shards.hold('a', 'odd', 'b');
    const leader = shards.lead();
    assert.match((await leader.alarm('stuck-delivery', /an odd seat/)).message, /seats:held is stuck at event 2/);
    const [stuck] = await shards.deliveries().list();
    assert.deepEqual([stuck, shards.charged()], [{ source: 'seats:held', index: 1, stuckAt: 2 }, ['a']]);
    shards.receivers[0] = new Running(billingThat(false), shards.receivers[0]);
    await shards.untilCharged('a', 'odd', 'b');
    await leader.quiet();
    assert.equal(await shards.deliveries().skip(stuck!), false);
  });

  test('gives up only the event whose log entry an operator has skipped, on record', async (t) => {
    const shards = new Shards(t);
    const machine = shards.receivers[0]!.machine as BuiltInStateMachine;
    let halts = 0;
    shards.propose = async (apply, command) => {
      if (!Buffer.from(command).includes('poison')) return apply();
      halts++;
      // A malformed delivery and a repeated delivery must change nothing.
      for (const bytes of [command.subarray(0, 9), command, command])
        machine.skipped?.(new Entry(2, 1, shards.nowMillis), bytes);
      throw new Error('the entry was skipped');
    };
    shards.hold('a', 'poison', 'b');
    shards.lead();
    await shards.untilCharged('a', 'b');
    assert.deepEqual([halts, shards.undelivered()], [1, [{ fate: 'skipped', source: 'seats:held', from: 1, to: 2 }]]);
  });

  const emitting = (event: unknown) => (shards: Shards) => void shards.senders[0]!.call('hold', event);
  const OBSTACLES: readonly [string, (shards: Shards, backup: Running) => Receive | undefined, RegExp, number][] = [
    ['an event that the schema refuses', emitting({ tenant: 'acme', seat: 5 }), /input of charge is not valid/, 3],
    ['a field that the schema would drop', emitting({ tenant: 'acme', seat: 'x', price: 5 }), /would drop/, 3],
    ['an event without its key', emitting({ seat: 'x' }), /field tenant/, 3],
    [
      'events that were trimmed',
      (shards) => {
        shards.hold('x', 'y');
        shards.senders[0]!.operate({
          kind: OPERATION.truncatePrefix,
          log: 'held',
          fence: 0,
          upTo: 4,
          dropUnread: true,
        });
      },
      /record 3 of held was dropped/,
      4,
    ],
    [
      'a sender that was restored to an earlier moment',
      (shards, backup) => {
        const machine = backup.machine as BuiltInStateMachine;
        machine.clusterRestored?.({ holds: false } as RestoreMark, new Entry(10_000, 2, backup.nowMillis));
        shards.senders = [backup];
      },
      /restored up to record 1/,
      1,
    ],
    [
      'a sender that was deleted and created again',
      (shards) => {
        shards.senders = [new Running(seats)];
        shards.firstShard = 9;
      },
      /deleted and created again/,
      0,
    ],
    ['another key', () => ({ ...RECEIVE, key: 'seat' }), /`key` has changed/, 2],
  ];
  for (const [name, plant, detail, stuckAt] of OBSTACLES)
    test(`is stuck at ${name}, until that is skipped on record`, async (t) => {
      const shards = new Shards(t);
      shards.hold('a');
      const backup = new Running(seats, shards.senders[0]);
      shards.hold('b');
      const first = shards.lead();
      await shards.untilCharged('a', 'b');
      first.stepDown();
      const receive = plant(shards, backup) ?? RECEIVE;
      shards.hold('c', 'd', 'e');
      const leader = shards.lead(0, receive);
      await leader.alarm('stuck-delivery', detail);
      const delivery = { source: 'seats:held', index: 2, stuckAt };
      assert.deepEqual([await shards.deliveries().list(), shards.charged()], [[delivery], ['a', 'b']]);
      assert.equal(await shards.deliveries().skip(delivery), true);
      assert.equal(await shards.deliveries().skip(delivery), false);
      await shards.untilCharged('a', 'b', 'c', 'd', 'e');
      await leader.quiet();
      assert.deepEqual(shards.undelivered(), [{ fate: 'skipped', source: 'seats:held', from: 2, to: stuckAt }]);
    });

  test('is stuck under a leader without its item, until a leader has the item or a skip ends it', async (t) => {
    const shards = new Shards(t, 2);
    let leader = shards.lead();
    const failOver = (receive: Receive | null): void => {
      leader.stepDown();
      leader = shards.lead(0, receive);
    };
    const skip = () =>
      until('a skip of both sources', async () => {
        const all = await shards.deliveries().list();
        if (all.some(({ stuckAt }) => stuckAt === null)) return undefined;
        return (await Promise.all(all.map((one) => shards.deliveries().skip(one)))).every(Boolean);
      });
    shards.hold('a');
    await shards.untilCharged('a');
    failOver(null);
    shards.hold('b');
    await leader.alarm('stuck-delivery', /without seats:held in `receives`/);
    failOver(RECEIVE);
    await shards.untilCharged('a', 'b');
    await leader.quiet();
    failOver(null);
    await leader.alarm('stuck-delivery', /without seats:held/);
    // The hold must end although only the owner of a fence may now change the sender's log.
    shards.senders[0]!.operate({ kind: OPERATION.acquire, log: 'held' });
    assert.equal(await skip(), true);
    await leader.quiet();
    await until('the end of the hold', async () => shards.holds().size === 0 || undefined);
    shards.hold('c');
    failOver(RECEIVE);
    await leader.alarm('stuck-delivery', /was ended/);
    assert.equal(await skip(), true);
    await shards.untilCharged('a', 'b', 'c');
  });

  test('is stuck at a sender that was created again with another number of shards', async (t) => {
    const shards = new Shards(t);
    shards.hold('a');
    const first = shards.lead();
    await shards.untilCharged('a');
    first.stepDown();
    shards.senders = [new Running(seats), new Running(seats)];
    shards.firstShard = 9;
    shards.hold('b');
    shards.lead();
    const stuck = await until('both new sources to be stuck', async () => {
      const found = (await shards.deliveries().list()).filter(({ stuckAt }) => stuckAt === 0);
      return found.length === 2 ? found : undefined;
    });
    assert.deepEqual(shards.charged(), ['a']);
    for (const delivery of stuck) assert.equal(await shards.deliveries().skip(delivery), true);
    await shards.untilCharged('a', 'b');
  });

  test('is late while its sender is deleted', async (t) => {
    const shards = new Shards(t);
    shards.hold('a');
    const leader = shards.lead();
    await shards.untilCharged('a');
    shards.senders = [];
    const clock = setInterval(() => (shards.nowMillis += 30_000), 5);
    t.after(() => clearInterval(clock));
    await leader.alarm('late-delivery', /the cluster has no named machine seats/);
  });
});

describe('the runtime', () => {
  const at = (index: number) => ({ origin: 1, logId: 1, index });
  const delivery = (from: number, to: number, ...indexes: readonly number[]) =>
    DELIVER.encode({
      source: 'seats:held',
      command: 'charge',
      from: from === 0 ? START : at(from),
      to: at(to),
      obstacle: null,
      events: indexes.map((index) => ({ ...at(index), input: encodeValue({ tenant: 'acme', seat: `${index}` }) })),
    });

  test('ignores a delivery that does not begin at the cursor, and refuses one that is out of order', () => {
    const running = new Running(billing);
    for (const command of [delivery(0, 2, 1, 2), delivery(0, 3, 1, 2, 3), delivery(3, 4, 4), delivery(2, 3, 3)])
      running.apply(command);
    for (const command of [delivery(3, 5, 5, 4), delivery(3, 4, 3), delivery(3, 4, 5), delivery(3, 2)])
      assert.throws(() => running.apply(command), /out of order/);
    assert.deepEqual(running.query('charged')[1], ['1', '2', '3']);
  });

  test('lets no client move or delete the cursors', () => {
    const running = new Running(billing);
    const log = { log: DELIVERIES_LOG, fence: 0 };
    const operations: Operation[] = [
      { kind: OPERATION.setCursor, ...log, cursor: { name: 'seats:held:index', position: 9 } },
      { kind: OPERATION.delete, ...log },
      { kind: OPERATION.truncatePrefix, ...log, upTo: 0 },
    ];
    const statuses = operations.map((operation) => running.operate(operation));
    assert.deepEqual(statuses, [STATUS.owned, STATUS.owned, STATUS.done]);
  });
});

test('`receives` is refused if it cannot work', () => {
  const known = { shards: 2, receiver: billing.definition, definitionOf: () => seats.definition };
  checkReceives('receives', [RECEIVE], known);
  const WRONG: readonly [Receive[], RegExp][] = [
    [[{ ...RECEIVE, command: 'charg' }], /no command charg/],
    [[{ ...RECEIVE, event: 'hold' }], /declare no log hold/],
    [[{ ...RECEIVE, key: undefined }], /has 2 shards; give `key`/],
    [[RECEIVE, RECEIVE], /receives\[1\]: .* listed twice/],
  ];
  for (const [receives, message] of WRONG)
    assert.throws(() => checkReceives('receives', receives, known), { code: 'BAD_OPTION', message });
});
