/** Tests snapshots that are taken from a frozen typed state machine, for all parts of its state. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { z } from 'zod';
import { encodeRead } from '../../../../src/apps/logs/format/queries.ts';
import { encodeTracesQuery } from '../../../../src/apps/logs/format/traces.ts';
import { encodeCalls, TYPED_COMMAND, TYPED_QUERY } from '../../../../src/apps/typed/format/calls.ts';
import { KeptStates } from '../../../../src/apps/typed/rollback/kept-states.ts';
import { RecordedRuns } from '../../../../src/apps/typed/rollback/recorded-runs.ts';
import { FAILED_QUERY, NUMBERS } from '../../../../src/apps/typed/timers/format.ts';
import { encodeValue, Store } from '../../../../src/apps/typed/values/index.ts';
import { defineMachine } from '../../../../src/machine.ts';
import type { BuiltInStateMachine } from '../../../../src/node/machine/built-in-contract.ts';
import { Entry } from '../../../../src/node/machine/entry.ts';
import { Partitions } from '../../../../src/node/machine/freezing/partitions.ts';
import { snapshotOf } from '../../../../src/node/machine/freezing/pieces.ts';
import { Random } from '../../../../src/tools/stress/random.ts';
import { type Action, assertFreezes, FrozenSnapshots, WRONG_SNAPSHOT } from '../../../harness/frozen-snapshots.ts';
import { Counter, MINUTE } from '../keys/counter.ts';
import type { Running } from './running.ts';

const office = (version: number): BuiltInStateMachine =>
  defineMachine({
    name: 'office',
    version,
    state: () => ({ count: 0 }),
    ...(version === 2 && { migrations: { 2: (old: { count: number }) => old } }),
    idempotency: { windowMillis: 2000, keepMillis: 5000, maxKeys: 1500 },
    events: { notes: z.number() },
    timers: (command) => ({
      ring: command(z.number(), (state, number, { emit }) => {
        if (number % 7 === 0) throw new Error('busy');
        emit('notes', ++state.count);
      }),
    }),
    commands: (command) => ({
      note: command(z.number(), (state, number, { emit }) => {
        emit('notes', number);
        return `${++state.count}`.padEnd(number % 300, `${number}`);
      }),
      plan: command(z.number(), (_state, number, { after }) => after(5 * number, 'ring', number, { id: `${number}` })),
      cancel: command(z.number(), (_state, number, { cancel }) => cancel(`${number}`)),
    }),
  })(undefined);

/** Returns random commands, which use keys in several scopes, timers, events and traces. */
function commandsOf(random: Random): () => Action {
  let index = 0;
  let nowMillis = 1_000_000;
  const call = () => ({
    name: random.pick(['note', 'note', 'plan', 'plan', 'cancel']),
    key: random.chance(0.7) ? `key ${random.integer(0, 5000)}` : '',
    input: encodeValue(random.integer(0, 3000)),
    annotations: {
      scope: random.pick([undefined, undefined, undefined, 'one', `rare ${random.integer(0, 50)}`]),
      trace: random.chance(0.5) ? `00-${random.hex128()}-${'a'.repeat(16)}-01` : undefined,
    },
  });
  const command = (): Uint8Array => {
    if (random.chance(0.9)) return encodeCalls(TYPED_COMMAND.calls, Array.from({ length: 6 }, call));
    if (random.chance(0.7)) return Uint8Array.of(random.pick([TYPED_COMMAND.expire, TYPED_COMMAND.fire]));
    const numbers = NUMBERS.encode(Array.from({ length: 50 }, () => random.integer(0, 2 * index)));
    return Buffer.concat([Uint8Array.of(random.pick([TYPED_COMMAND.retryTimers, TYPED_COMMAND.dropTimers])), numbers]);
  };
  return () => {
    nowMillis += random.chance(0.001) ? 6000 : random.integer(0, 12);
    const entry = { index: ++index, nowMillis, command: command() };
    return (machine) => Buffer.from(machine.apply(entry.command, new Entry(entry.index, 1, entry.nowMillis)) ?? []);
  };
}

const TRACED = Array.from({ length: 200 }, (_, at) => ({ log: 'notes', logId: 0, index: 1 + 23 * at }));
const QUERIES = [
  encodeTracesQuery(TRACED),
  FAILED_QUERY.encode(0),
  Uint8Array.of(TYPED_QUERY.rollback),
  encodeRead({ log: 'notes', from: 0, sinceMillis: 0, limit: 100_000, waitMillis: 0 }),
];
const observe = (machine: BuiltInStateMachine) => [
  machine.digest!(),
  machine.report!().timers,
  ...QUERIES.map((query) => Buffer.from(machine.read(query))),
];

test('a typed machine is restored as it was frozen, although commands ran between all steps of the snapshot', () => {
  const random = new Random(1);
  const nextAction = commandsOf(random);
  const old = office(1);
  for (let count = 0; count < 50; count++) nextAction()(old);
  const migrated = office(2);
  migrated.restore!(old.snapshot!());
  assertFreezes({ random, create: () => office(2), nextAction, observe, rounds: 8, maxActions: 200 }, migrated);
});

const freeze = ({ machine }: Running) => (machine as BuiltInStateMachine).freeze!()!;

function expireAfter(running: Running, millis: number): void {
  running.nowMillis += millis;
  running.apply(Uint8Array.of(TYPED_COMMAND.expire));
}

test('when old keys go and new keys come, the next snapshot encodes only the ends of the table', () => {
  const running = new Counter({ windowMillis: 1000, maxKeys: 30_000 });
  const snapshots = new FrozenSnapshots();
  for (let round = 0; round < 3; round++) {
    running.flood(10_000, { name: 'padded', input: 3000 * (round % 2) });
    running.nowMillis += 2000;
  }
  snapshots.take(freeze(running));
  running.flood(100);
  snapshots.take(freeze(running));
  const { bytes, encodedBytes, largestPiece } = snapshots.last;
  assert.ok(encodedBytes < bytes / 20 && largestPiece < 128 * 1024);
});

for (const [change, act] of Object.entries({
  'a new key': (running: Running) => running.call('count', null, 'new'),
  'the end of a window': (running: Running) => expireAfter(running, 1500),
  'a forgotten key': (running: Running) => expireAfter(running, 3000),
}))
  test(`a missed copy on write for ${change} fails the snapshot`, ({ mock }) => {
    const running = new Counter({ windowMillis: 1000, keepMillis: 4000 });
    running.flood(3);
    expireAfter(running, 1500);
    running.flood(3);
    const frozen = freeze(running);
    mock.method(Partitions.prototype, 'changing', () => {});
    act(running);
    assert.throws(() => new FrozenSnapshots().take(frozen), /snapshot of the idempotency keys does not match/);
  });

for (const [name, field] of Object.entries({ 'the timers': 'dueMillis', 'the trace contexts': 'row' }))
  test(`a piece of ${name} that outlives a removal fails the snapshot`, ({ mock }) => {
    const nextAction = commandsOf(new Random(2));
    const machine = office(1);
    const { remove } = Partitions.prototype;
    mock.method(Partitions.prototype, 'remove', function (this: unknown, item: object) {
      if (!(field in item)) Reflect.apply(remove, this, [item]);
    });
    for (let left = 200; left > 0; left--) nextAction()(machine);
    assert.throws(() => new FrozenSnapshots().take(machine.freeze!()!), new RegExp(`snapshot of ${name} does not`));
  });

test('a kept state with other bytes than its checksum covers fails the snapshot', () => {
  const runs = new RecordedRuns();
  runs.add(Uint8Array.of(1, 2, 3));
  new FrozenSnapshots().take(runs.freeze([]));
  assert.throws(() => new FrozenSnapshots().take(runs.freeze([Uint8Array.of(1)])), WRONG_SNAPSHOT);
});

test('a kept state keeps the name of a field that has a lone surrogate', () => {
  const fields = ['plain', 'é', 'half \ud83d'];
  const [kept, restored] = [0, 1].map(() => new KeptStates({ keepMillis: MINUTE, maxCalls: 10 }));
  kept!.keep({ version: 1, fields, store: new Store({}) }, null);
  const pieces = [...snapshotOf(() => kept!.freeze())];
  restored!.restore(() => pieces.shift()!);
  assert.deepEqual(restored!.take(1)?.fields, fields);
});
