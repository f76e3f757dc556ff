/**
 * The key-value store: a small state machine that `scriptorium dev`, `bench` and `stress` run. Its commands and replies
 * are a subset of those of Redis. Keys and values are latin1 strings, in which each character stands for one byte. No
 * request may take unbounded time or memory.
 *
 * A request passes through the files of this folder as follows. server.ts reads it from a client's socket. If it needs
 * no stored data, session.ts answers it immediately. Otherwise format.ts encodes it, as a log entry if it writes and as
 * a query if it only reads, and this file executes it on the table of values.ts.
 * Several requests that share one log entry are a "pipeline".
 */
import type { BoundKind } from '../../base/alarms/bounds.ts';
import type { BuiltInStateMachine } from '../../node/machine/built-in-contract.ts';
import { snapshotOf } from '../../node/machine/freezing/pieces.ts';
import * as resp from '../resp/encode.ts';
import { ENTRY, encodeAnswer, encodeKeyPage, QUERY, type Step, WordReader } from './format.ts';
import { Values } from './values.ts';

/**
 * Pass this as a worker's option `machine` to run the store. Increase `version` whenever you change the result of a
 * command or the snapshot format.
 */
export const KEY_VALUE_STORE = {
  name: 'key-value store',
  version: 2,
  module: new URL('machine.js', import.meta.url),
} as const;

const MAX_KEY_BYTES = 64 * 1024;
const MAX_VALUE_BYTES = 1024 * 1024;
/**
 * The limit is below 2^23, because a `Map` with that many keys may refuse to grow, and workers could disagree on when.
 * The refusal depends on how many keys were deleted from the `Map` earlier. A worker that has restored a snapshot has
 * not made those deletions, so it could accept a write that fails on the other workers.
 */
const MAX_KEYS = 8_000_000;
const STORE_KEYS: BoundKind = {
  name: 'store-keys',
  counts: 'keys of the key-value store',
  whenFull: 'a write to a new key gets the error OOM',
  remedy: 'delete keys, or move to the Redis engine, whose keys can expire',
};
/**
 * A query or pipeline stops when its replies reach this size, and server.ts submits the unanswered requests again. The
 * last reply may go beyond this size, but the total still fits within the size limit of a state machine's result.
 */
const ANSWER_BYTES = 1024 * 1024;
const MAX_TRANSACTION_REPLY_BYTES = 2 * 1024 * 1024;
/**
 * A pipeline also stops before a read that would take its replies beyond this size, and server.ts submits the rest
 * again. The limit is low, because one log batch may hold 1000 pipelines, whose replies add up.
 */
const PIPELINE_READ_BYTES = 16 * 1024;
/** The most keys in one page of a key listing, and the length to which each key is truncated. */
const KEY_PAGE = { keys: 10_000, bytesOfKey: 128 } as const;

/** The encoded reply to most writes. It is reused, because encoding it each time would cost as much as the write. */
const OK_BYTES = Buffer.from(resp.OK);
/** This text is part of replicated answers, so it cannot change. The flag's own error names the package of the engine. */
const USE_ENGINE = 'for all of Redis, start a cluster with --engine redis-server';
const REPLY_TOO_LARGE = resp.error('ERR the transaction was executed, but its reply is too large to be sent');

type Words = readonly string[];

interface Command {
  /** Number of words, including the name. A negative number is a minimum: -3 means 3 or more. */
  readonly arity: number;
  /** What the command does to the store. Commands that shrink it are accepted even when memory is full. */
  readonly effect: 'reads' | 'grows' | 'shrinks';
  /** Returns the reply. `key` is the second of `words`. */
  run(values: Values, key: string, words: Words): string;
}

const COMMANDS: Readonly<Record<string, Command>> = {
  GET: { arity: 2, effect: 'reads', run: (values, key) => resp.bulkOrNil(values.get(key)) },
  STRLEN: { arity: 2, effect: 'reads', run: (values, key) => resp.integer(values.get(key)?.length ?? 0) },
  DBSIZE: { arity: 1, effect: 'reads', run: (values) => resp.integer(values.size) },
  SET: { arity: -3, effect: 'grows', run: set },
  INCR: { arity: 2, effect: 'grows', run: (values, key) => increment(values, key, 1n) },
  INCRBY: { arity: 3, effect: 'grows', run: (values, key, words) => increment(values, key, parseInteger(words[2]!)) },
  APPEND: { arity: 3, effect: 'grows', run: (values, key, words) => append(values, key, words[2]!) },
  DEL: { arity: -2, effect: 'shrinks', run: (values, _, words) => deleteAll(values, words.slice(1)) },
  GETDEL: { arity: 2, effect: 'shrinks', run: take },
};

/** Each command under its upper-case and its lower-case name, so that the usual spellings need no case conversion. */
const SPELLINGS = new Map<string, Command>();
for (const [name, command] of Object.entries(COMMANDS)) SPELLINGS.set(name, command).set(name.toLowerCase(), command);

/** Looks up the command `name`. Returns an error reply if it is unknown, or does not take `count` words. */
export function commandFor(name: string, count: number): Command | string {
  const command = SPELLINGS.get(name) ?? SPELLINGS.get(name.toLowerCase());
  if (command === undefined) {
    const known = Object.keys(COMMANDS).join(' ');
    return resp.error(`ERR unknown command '${name.slice(0, 64)}': the key-value store has ${known}; ${USE_ENGINE}`);
  }
  const fits = command.arity < 0 ? count >= -command.arity : count === command.arity;
  return fits ? command : resp.wrongArity(name.toLowerCase());
}

/** `SET key value [NX | IFEQ expected]`. With a condition it is a compare-and-set, which answers nil if it fails. */
function set(values: Values, key: string, words: Words): string {
  if (words.length > 3) {
    const condition = words[3]!.toUpperCase();
    const isKnown = (condition === 'NX' && words.length === 4) || (condition === 'IFEQ' && words.length === 5);
    if (!isKnown) return resp.error(`ERR syntax error: the key-value store has only NX and IFEQ; ${USE_ENGINE}`);
    if (values.get(key) !== words[4]) return resp.NIL;
  }
  values.set(key, words[2]!);
  return resp.OK;
}

const fits64 = (value: bigint): boolean => BigInt.asIntN(64, value) === value;

/**
 * Parses a signed 64-bit decimal number without a plus sign, leading zeros or spaces. Returns null for any other text.
 */
function parseInteger(text: string): bigint | null {
  // Check the length first. V8 stores a string built by APPEND in pieces, and a regular expression would copy them all.
  if (text.length > 20 || !/^(?:0|-?[1-9][0-9]*)$/.test(text)) return null;
  const value = BigInt(text);
  return fits64(value) ? value : null;
}

function increment(values: Values, key: string, amount: bigint | null): string {
  const before = parseInteger(values.get(key) ?? '0');
  if (before === null || amount === null) return resp.error('ERR value is not an integer or out of range');
  const sum = before + amount;
  if (!fits64(sum)) return resp.error('ERR increment or decrement would overflow');
  values.set(key, sum.toString());
  return resp.integer(sum);
}

function append(values: Values, key: string, tail: string): string {
  const before = values.get(key) ?? '';
  const value = before + tail;
  if (value.length > MAX_VALUE_BYTES)
    return resp.error(`ERR string exceeds maximum allowed size (${MAX_VALUE_BYTES} bytes)`);
  // V8 keeps each appended string as a separate piece, which costs 32 bytes or more. To bound that overhead, join the
  // pieces whenever the length passes a multiple of 2^shift bytes. 2^shift is between 1/32 and 1/16 of the length, but
  // at least 16. For example, a value of 4 KiB is joined after every 256 bytes.
  const shift = Math.max(4, 27 - Math.clz32(value.length));
  const joins = value.length >> shift !== before.length >> shift;
  values.set(key, joins ? Buffer.from(value, 'latin1').toString('latin1') : value);
  return resp.integer(value.length);
}

const deleteAll = (values: Values, keys: Words): string =>
  resp.integer(keys.filter((key) => values.delete(key)).length);

function take(values: Values, key: string): string {
  const value = values.get(key);
  values.delete(key);
  return resp.bulkOrNil(value);
}

function execute(values: Values, words: Words): string {
  const command = commandFor(words[0] ?? '', words.length);
  if (typeof command === 'string') return command;
  const key = words[1] ?? '';
  if (command.effect === 'grows') {
    if (key.length > MAX_KEY_BYTES) return resp.error(`ERR key is longer than ${MAX_KEY_BYTES} bytes`);
    if (values.size >= MAX_KEYS && !values.has(key)) return resp.error(`OOM there are ${MAX_KEYS} keys; delete some`);
  }
  return command.run(values, key, words);
}

/** Returns whether a command leaves the store unchanged. That includes unknown commands and wrong argument counts. */
function onlyReads(words: Words): boolean {
  const command = commandFor(words[0] ?? '', words.length);
  return typeof command === 'string' || command.effect === 'reads';
}

/**
 * Executes a step and returns its reply. As in Redis, a command that fails in a transaction undoes nothing, and the
 * later commands still run.
 */
function executeStep(values: Values, step: Step<string>): string {
  if (step.kind === 'command') return execute(values, step.words);
  if (step.kind === 'reply') return step.reply;
  let replies = `*${step.commands.length}\r\n`;
  for (const words of step.commands) {
    const reply = execute(values, words);
    if (replies.length <= MAX_TRANSACTION_REPLY_BYTES) replies += reply;
  }
  return replies.length <= MAX_TRANSACTION_REPLY_BYTES ? replies : REPLY_TOO_LARGE;
}

function executePipeline(values: Values, steps: readonly Step<string>[]): Uint8Array {
  let replies = '';
  let answered = 0;
  for (; answered < steps.length && replies.length < ANSWER_BYTES; answered++) {
    const step = steps[answered]!;
    const reply = executeStep(values, step);
    if (replies.length + reply.length > PIPELINE_READ_BYTES && step.kind === 'command' && onlyReads(step.words)) break;
    replies += reply;
  }
  return encodeAnswer(answered, replies);
}

/** Applies a log entry. The whole entry is decoded before it is executed, so a malformed entry changes nothing. */
function apply(values: Values, entry: Uint8Array): Uint8Array {
  const reader = new WordReader(entry);
  const kind = reader.u8();
  if (kind === ENTRY.pipeline) {
    const steps = reader.list(() => reader.step(reader.u8()));
    reader.end();
    return executePipeline(values, steps);
  }
  const step = reader.step(kind);
  reader.end();
  const reply = executeStep(values, step);
  return reply === resp.OK ? OK_BYTES : Buffer.from(reply, 'latin1');
}

function read(values: Values, query: Uint8Array): Uint8Array {
  const reader = new WordReader(query);
  const kind = reader.u8();
  if (kind === QUERY.keys) return keysBefore(values, Math.min(reader.u32(), values.size));
  if (kind !== QUERY.commands) throw new Error('not a query of the key-value store');
  const commands = reader.list(() => reader.words());
  reader.end();
  if (!commands.every(onlyReads)) throw new Error('a command that changes the store must be proposed');
  let replies = '';
  let answered = 0;
  while (answered < commands.length && replies.length < ANSWER_BYTES) replies += execute(values, commands[answered++]!);
  return encodeAnswer(answered, replies);
}

function keysBefore(values: Values, end: number): Uint8Array {
  const start = Math.max(0, end - KEY_PAGE.keys);
  const keys: string[] = [];
  let position = 0;
  for (const key of values.keys()) {
    if (position === end) break;
    if (position++ >= start) keys.push(key.slice(0, KEY_PAGE.bytesOfKey));
  }
  return encodeKeyPage({ start, keys });
}

export default function createKeyValueStore(): BuiltInStateMachine {
  const values = new Values();
  return {
    apply: (entry) => apply(values, entry),
    read: (query) => read(values, query),
    measureBounds: () => [{ ...STORE_KEYS, used: values.size, limit: MAX_KEYS }],
    freeze: () => values.freeze(),
    snapshot: () => snapshotOf(() => values.freeze()),
    restore: (pieces) => values.restore(pieces),
  };
}
