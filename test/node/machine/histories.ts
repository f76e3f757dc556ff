/**
 * Generates the golden histories in test/golden/machines, one for each version of each built-in state machine. A
 * history has commands, their results, and a snapshot from the middle. Run as a program, this file writes the missing
 * histories, and never changes an existing one.
 */

import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { encodeCommand, encodePipeline, encodeTransaction } from '../../../src/apps/kv/format.ts';
import createKeyValueStore, { KEY_VALUE_STORE } from '../../../src/apps/kv/machine.ts';
import { GROUP_OPERATION } from '../../../src/apps/logs/format/groups.ts';
import { END_OF_HOLD, encodeOperation, OPERATION, type Operation } from '../../../src/apps/logs/format/operations.ts';
import { EXPIRY, STREAM_OPERATION } from '../../../src/apps/logs/format/streams.ts';
import { TIER_OPERATION } from '../../../src/apps/logs/format/tiers.ts';
import { NAMED_LOGS } from '../../../src/apps/logs/module.ts';
import createNamedLogs from '../../../src/apps/logs/state/machine.ts';
import { PLACE, PLACEMENT_COMMAND } from '../../../src/apps/placement/format.ts';
import { DELIVER, encodeDelivery, SKIP_DELIVERY, START } from '../../../src/apps/typed/deliveries/format.ts';
import { type Call, encodeCalls, TYPED_COMMAND } from '../../../src/apps/typed/format/calls.ts';
import { RUNTIME_VERSION } from '../../../src/apps/typed/format/runtimes.ts';
import { encodeValue } from '../../../src/apps/typed/values/index.ts';
import type { StateMachine } from '../../../src/node/machine/contract.ts';
import { Entry } from '../../../src/node/machine/entry.ts';
import { Random } from '../../../src/tools/stress/random.ts';
import bank from '../../apps/typed/runtime/bank.ts';
import { ROOT } from '../../harness/root.ts';

/**
 * All bytes are in base64. A step is a command and its result, with a space between them. A command with an out-of-line
 * value is followed by a colon and the value's place.
 */
export interface History {
  readonly before: readonly string[];
  readonly snapshot: readonly string[];
  readonly after: readonly string[];
}

const STEPS = 150;
const STEP_MILLIS = 300;
/** What the named logs add to the index of an entry to make an id or a token. It follows from the time of step 1. */
const ID_BASE = STEP_MILLIS * 1000 + 1;
const PLACE_STEP = STEPS - 7;
const PLACEMENT = { position: 1, shards: 2, memoryBytes: 2 ** 26 };
const HOLD_STEPS = [STEPS - 5, STEPS + 5];
const RETRY_STEPS = [STEPS - 2, STEPS + 3];
const MARKED_STEPS = [STEPS - 1, STEPS + 4];
const BODY_STEPS = [STEPS - 11, STEPS - 10, STEPS + 8, STEPS + 9, STEPS + 10];

const DELIVERY_STEPS = [STEPS - 1, STEPS + 1, STEPS + 2, STEPS + 3];

const LINES = `SET $ 1,SET $ text,SET $ 2 NX,SET $ 3 IFEQ 1,SET $ 4 EX 1,GETDEL $,APPEND $ 0,INCR $,INCRBY $ -5,DEL $ $
GET $,STRLEN $,DBSIZE,INCR,LPUSH $ 1`.split(/[,\n]/);

function storeCommand(random: Random): Uint8Array {
  const words = (): Buffer[] =>
    random
      .pick(LINES)
      .split(' ')
      .map((word) => Buffer.from(word === '$' ? random.pick(['a', 'b', 'c']) : word));
  if (random.chance(0.2))
    return encodePipeline([
      { kind: 'command', words: words() },
      { kind: 'reply', reply: '+PONG\r\n' },
      { kind: 'transaction', commands: [words()] },
    ]);
  return random.chance(0.2) ? encodeTransaction([words(), words()]) : encodeCommand(words());
}

/** Step 1 makes a group, and each fifth step then takes a record. The id and the tokens follow from the steps' indexes. */
function groupCommand(random: Random, index: number): Uint8Array {
  const log = 'jobs';
  const id = ID_BASE + 1;
  const record = Buffer.from('job');
  const settings = { ackMillis: 7 * STEP_MILLIS, maxPending: 3, maxDeliveries: 2, deadLetter: 'failed' };
  if (index === 1) return encodeOperation({ kind: GROUP_OPERATION.open, log, group: 'mail', from: 0, settings });
  const kind = random.pick([
    GROUP_OPERATION.ack,
    GROUP_OPERATION.extend,
    GROUP_OPERATION.release,
    GROUP_OPERATION.cancel,
  ]);
  const some = random.integer(1, 4);
  const operations: Operation[] = [
    { kind: OPERATION.append, log, fence: 0, at: 0, cursor: null, records: [record] },
    { kind: GROUP_OPERATION.receive, log, id, max: 2 },
    ...[1, 2, 3, 4].map((at) => ({
      kind: random.pick([GROUP_OPERATION.deliver, GROUP_OPERATION.deliverShared]),
      log,
      id,
      index: at,
      token: ID_BASE + index,
      millis: settings.ackMillis,
    })),
    { kind, log, id, index: some, token: ID_BASE + index, millis: STEP_MILLIS },
    { kind: GROUP_OPERATION.deadLetter, log, id, index: random.integer(1, 4), record },
  ];
  return Buffer.concat(operations.map(encodeOperation));
}

/**
 * Two steps for a second group. The first leaves a waiting record and a silent record for the snapshot. The second
 * comes after the snapshot, and takes both again. The group's id and the tokens follow from the steps' indexes.
 */
function retryCommand(index: number): Uint8Array {
  const log = 'retried';
  const id = ID_BASE + RETRY_STEPS[0]!;
  const isFirst = index === RETRY_STEPS[0];
  const token = isFirst ? id + 1 : ID_BASE + index;
  const settings = { ackMillis: STEP_MILLIS, maxPending: 2, maxDeliveries: 2, deadLetter: 'given-up' };
  const settlement = { log, id, token, millis: STEP_MILLIS };
  const operations: Operation[] = [
    { kind: OPERATION.append, log, fence: 0, at: 0, cursor: null, records: [Buffer.from('a'), Buffer.from('b')] },
    { kind: GROUP_OPERATION.open, log, group: 'mail', from: 0, settings },
    { kind: GROUP_OPERATION.receive, log, id, max: 2 },
    ...[1, 2, 3].map((at) => ({ kind: GROUP_OPERATION.deliverShared, index: at, ...settlement })),
    ...[1, isFirst ? 3 : 2].map((at) => ({ kind: GROUP_OPERATION.release, index: at, ...settlement })),
    ...[1, 2].map((at) => ({ kind: GROUP_OPERATION.deadLetter, log, id, index: at, record: Buffer.from('job') })),
  ];
  return Buffer.concat(operations.map(encodeOperation));
}

function streamCommand(random: Random, index: number): Uint8Array {
  const log = random.pick(['chat', 'chat', 'notes']);
  const records = [Buffer.from(`${index}`)];
  const settings = { contentType: 'application/json', expiry: EXPIRY.ttl, expiryValue: log === 'chat' ? 3600 : 1 };
  const producer = { id: 'writer', epoch: 0, sequence: random.integer(0, 2) };
  const append = { log, mediaType: 'application/json', streamSequence: '', at: 0, origin: 0, closes: false, records };
  const operations: Operation[] = [
    { kind: STREAM_OPERATION.create, log, settings, retention: {}, closes: false, fork: null, records },
    { kind: STREAM_OPERATION.append, ...append, producer },
    { kind: STREAM_OPERATION.append, ...append, producer: null, streamSequence: `${index}` },
    { kind: STREAM_OPERATION.renew, log },
  ];
  return encodeOperation(index < 10 ? (operations[0] as Operation) : random.pick(operations));
}

/** Marks in sequence, out of sequence, and behind a refusal. The lanes begin before the snapshot, and go on after it. */
function markedCommand(index: number): Uint8Array {
  const sequence = MARKED_STEPS.indexOf(index) + 1;
  const append = { kind: OPERATION.append, fence: 0, at: 0, cursor: null, records: [Buffer.from(`${index}`)] };
  const operations: Operation[] = [
    { ...append, log: 'in-sequence', mark: { lane: 1, sequence } },
    { ...append, log: 'gap', mark: { lane: 2, sequence: 2 * sequence - 1 } },
    { ...append, log: 'refused', mark: { lane: 3, sequence } },
    { ...append, log: 'gap' },
    { ...append, log: 'refused', at: 9 },
  ];
  return Buffer.concat(operations.map((operation) => encodeOperation(operation)));
}

/** Cursors of each kind hold a log against a trim before the snapshot. Afterwards they move on, one after the other. */
function holdCommand(index: number): Uint8Array {
  const log = 'held';
  const position = index === HOLD_STEPS[0] ? 1 : 3;
  const trim = { kind: OPERATION.truncatePrefix, log, fence: 0, upTo: position + 2 };
  const records = [...'abc'].map((letter) => Buffer.from(letter));
  const operations: Operation[] = [
    { kind: OPERATION.append, log, fence: 0, at: 0, cursor: null, records },
    { kind: OPERATION.hold, log, cursor: { name: 'delivery:till', position: position - 1 } },
    trim,
    {
      kind: OPERATION.setCursor,
      log: 'reader',
      fence: 0,
      cursor: { name: 'of-held', position },
      basedOn: { log, logId: 0, index: position },
    },
    { kind: OPERATION.hold, log, cursor: { name: 'delivery:till', position: END_OF_HOLD } },
    trim,
    { ...trim, upTo: position + 1, dropUnread: true },
    { kind: TIER_OPERATION.setRetention, log, fence: 0, retention: { maxBytes: 100 }, dropUnread: true } as Operation,
  ];
  return Buffer.concat(operations.map((operation) => encodeOperation(operation)));
}

function logsCommand(random: Random, index: number): Uint8Array {
  if (index === PLACE_STEP) return PLACE.encode(PLACEMENT);
  if (HOLD_STEPS.includes(index)) return holdCommand(index);
  if (MARKED_STEPS.includes(index)) return markedCommand(index);
  if (RETRY_STEPS.includes(index)) return retryCommand(index);
  if (index % 5 === 2) return streamCommand(random, index);
  if (index % 5 === 1) return groupCommand(random, index);
  const log = random.pick(['orders', 'events']);
  const fence = random.pick([0, 0, 0, 1]);
  const cursor = { name: 'reader', position: random.integer(0, index) };
  const append = { kind: OPERATION.append, log, fence, at: 0, cursor: null, records: [Buffer.from(`${index}`)] };
  const operations: Operation[] = [
    append,
    append,
    { ...append, at: random.integer(1, 4) },
    { ...append, cursor },
    { ...append, cursor: { ...cursor, from: 0 } },
    { kind: OPERATION.setCursor, log, fence, cursor },
    { kind: OPERATION.truncatePrefix, log, fence, upTo: random.integer(0, 6) },
    { kind: OPERATION.delete, log, fence },
    { kind: OPERATION.acquire, log: index > 2 * STEPS - 20 ? log : 'lock' },
    { kind: TIER_OPERATION.setRetention, log, fence, retention: { maxBytes: random.pick([0, 100]) } },
    { kind: TIER_OPERATION.openDataBlob },
  ];
  return encodeOperation(random.pick(operations));
}

/**
 * A delivery with a refusal and an invalid event, which is stuck in the snapshot. Afterwards the delivery is repeated,
 * skipped and continued.
 */
function deliveryCommand(index: number): Uint8Array {
  const source = 'shop/1:sold';
  const at = (record: number) => ({ origin: 2 ** 32, logId: 1, index: record });
  const event = (record: number, amount: number) => ({ ...at(record), input: encodeValue({ account: 'd', amount }) });
  const [, , skip, last] = DELIVERY_STEPS;
  if (index === skip) return SKIP_DELIVERY.encode({ source, index: 3 });
  const rest = { source, to: at(5), obstacle: null };
  const trace = `00-${'1'.repeat(32)}-${'a'.repeat(16)}-01`;
  if (index === last) return encodeDelivery({ ...rest, command: 'deposit', from: at(3), events: [event(4, 1)], trace });
  return DELIVER.encode({
    ...rest,
    command: 'withdraw',
    from: START,
    events: [event(1, 1), event(3, -1), event(4, 1)],
  });
}

function typedCommand(random: Random, index: number): Uint8Array {
  if (DELIVERY_STEPS.includes(index)) return deliveryCommand(index);
  if (index === PLACE_STEP) return PLACE.encode(PLACEMENT);
  if (index === STEPS + 7) return Uint8Array.of(PLACEMENT_COMMAND.evictKeys);
  if (index % 10 === 0) return Uint8Array.of(TYPED_COMMAND.fire);
  if (index % 10 === 5) return logsCommand(random, 3);
  const call = (): Call => {
    const input = { account: random.pick(['a', 'b', 'c']), amount: random.pick([1, 5, 20, -1]) };
    const name = random.pick(['deposit', 'deposit', 'withdraw', 'reserve', 'release', 'refund']);
    return { name, key: random.pick(['', '', `k${random.integer(0, 9)}`]), input: encodeValue(input) };
  };
  return encodeCalls(TYPED_COMMAND.calls, [call(), call()]);
}

export const MACHINES = [
  { ...KEY_VALUE_STORE, create: createKeyValueStore, command: storeCommand },
  { ...NAMED_LOGS, create: createNamedLogs, command: logsCommand },
  {
    name: 'typed runtime',
    version: RUNTIME_VERSION,
    create: (): StateMachine => bank(undefined),
    command: typedCommand,
  },
].map((one) => {
  const path = join(ROOT, 'test', 'golden', 'machines', `${one.name.replaceAll(' ', '-')}-v${one.version}.json`);
  return { ...one, path };
});

const encoded = (bytes: Uint8Array = new Uint8Array(0)): string => Buffer.from(bytes).toString('base64');

/** Applies the first part of a step, and returns the whole step. */
export function step(machine: StateMachine, given: string, index: number): string {
  const [command, place] = given.split(':');
  const [dataBlob, offset, length] = place?.split(',').map(Number) ?? [];
  const value =
    place === undefined ? undefined : { dataBlob: dataBlob!, offset: offset!, length: length!, isTimed: true };
  const entry = new Entry(index, 1, index * STEP_MILLIS, value);
  return `${given} ${encoded(machine.apply(Buffer.from(command!, 'base64'), entry))}`;
}

/** Appends in the bodies of batches. An extent grows before the snapshot and after it, and ends at another log's. */
function bodyStep(index: number): string {
  const position = BODY_STEPS.indexOf(index);
  const records = { offset: 0, isJson: false, runs: [{ count: 2, bytes: 100 }] };
  const log = position === 3 ? 'other-bodies' : 'bodies';
  const command = encodeOperation({ kind: OPERATION.append, log, fence: 0, at: 0, cursor: null, records });
  return `${encoded(command)}:${BODY_STEPS[0]},${100 * position},100`;
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  for (const { path, create, command } of MACHINES.filter((one) => !existsSync(one.path))) {
    const machine = create();
    const random = new Random(1);
    const given = (index: number): string =>
      command === logsCommand && BODY_STEPS.includes(index) ? bodyStep(index) : encoded(command(random, index));
    const steps = (first: number): string[] =>
      Array.from({ length: STEPS }, (_, count) => step(machine, given(first + count), first + count));
    const before = steps(1);
    const snapshot = Array.from(machine.snapshot?.() ?? [], (piece) => encoded(piece));
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(
      path,
      `${JSON.stringify({ before, snapshot, after: steps(1 + STEPS) } satisfies History, null, 2)}\n`,
    );
  }
}
