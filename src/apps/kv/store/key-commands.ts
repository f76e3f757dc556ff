/** Redis commands on keys and whole databases: DEL, EXISTS, KEYS, SCAN, DBSIZE, FLUSHALL and others. */

import * as resp from '../../resp/encode.ts';
import { matchesGlob } from '../../resp/glob.ts';
import { MAX_PATTERN_BYTES, MAX_REPLY_BYTES } from '../../resp/limits.ts';
import { ALL_KEYS, type Command, type CommandContext, NO_KEYS, ONE_KEY } from './command.ts';
import { databaseIn } from './databases.ts';
import { parseInteger } from './integers.ts';

/** Limits of one SCAN call: number of keys examined, and approximate size of the reply in bytes. */
const MAX_SCAN_KEYS = 10_000;
const MAX_SCAN_BYTES = 256 * 1024;
const DEFAULT_SCAN_COUNT = 10n;

const PATTERN_TOO_LONG = resp.error(`ERR pattern is longer than ${MAX_PATTERN_BYTES} bytes`);

function remove([, ...keys]: readonly string[], { store, index }: CommandContext): string {
  return resp.integer(keys.filter((key) => store.delete(key, index)).length);
}

const exists = ([, ...keys]: readonly string[], { store, clock }: CommandContext): string =>
  resp.integer(keys.filter((key) => store.find(key, clock) !== undefined).length);

const type = ([, key = '']: readonly string[], { store, clock }: CommandContext): string =>
  resp.status(store.find(key, clock) === undefined ? 'none' : 'string');

function keys([, pattern = '']: readonly string[], { store, clock, steps }: CommandContext): string {
  if (pattern.length > MAX_PATTERN_BYTES) return PATTERN_TOO_LONG;
  store.requireCurrent(clock);
  const found: string[] = [];
  let size = 0;
  for (const [, key] of store.keysFrom(0, steps)) {
    if (!matchesGlob(pattern, key, steps)) continue;
    const reply = resp.bulk(key);
    size += reply.length;
    if (size > MAX_REPLY_BYTES) return resp.REPLY_TOO_LARGE; // stop early: a long list could exhaust the memory
    found.push(reply);
  }
  return resp.array(found);
}

interface ScanOptions {
  readonly pattern: string | null;
  readonly count: number;
  /** False if the TYPE option selects a type other than string. SCAN then finds no keys: all values are strings. */
  readonly wantsStrings: boolean;
}

function parseScan(words: readonly string[]): ScanOptions | string {
  let pattern: string | null = null;
  let count = DEFAULT_SCAN_COUNT;
  let wantsStrings = true;
  for (let position = 0; position < words.length; position += 2) {
    const option = (words[position] as string).toUpperCase();
    const value = words[position + 1];
    if (value === undefined) return resp.SYNTAX_ERROR;
    if (option === 'MATCH') {
      if (value.length > MAX_PATTERN_BYTES) return PATTERN_TOO_LONG;
      pattern = value;
    } else if (option === 'COUNT') {
      const given = parseInteger(value);
      if (given === null) return resp.NOT_AN_INTEGER;
      if (given < 1n) return resp.SYNTAX_ERROR;
      count = given;
    } else if (option === 'TYPE') {
      wantsStrings = value.toLowerCase() === 'string';
    } else {
      return resp.SYNTAX_ERROR;
    }
  }
  return { pattern, count: count > MAX_SCAN_KEYS ? MAX_SCAN_KEYS : Number(count), wantsStrings };
}

function scan([, cursor = '', ...words]: readonly string[], { store, clock, steps }: CommandContext): string {
  const from = /^[0-9]{1,15}$/.test(cursor) ? Number(cursor) : null;
  if (from === null) return resp.error('ERR invalid cursor');
  const options = parseScan(words);
  if (typeof options === 'string') return options;
  store.requireCurrent(clock);
  const found: string[] = [];
  let scanned = 0;
  let size = 0;
  let next = 0;
  for (const [sequence, key] of store.keysFrom(from, steps)) {
    if (scanned === options.count || size > MAX_SCAN_BYTES) {
      next = sequence;
      break;
    }
    scanned++;
    if (!options.wantsStrings || (options.pattern !== null && !matchesGlob(options.pattern, key, steps))) continue;
    size += key.length;
    found.push(resp.bulk(key));
  }
  return resp.array([resp.bulk(`${next}`), resp.array(found)]);
}

function size(_: readonly string[], { store, clock }: CommandContext): string {
  store.requireCurrent(clock);
  return resp.integer(store.size);
}

const flush = (name: string, clear: (context: CommandContext) => void): Command => ({
  name,
  arity: -1,
  kind: 'write',
  keys: NO_KEYS,
  run([, mode, ...rest], context) {
    if (rest.length > 0 || (mode !== undefined && !/^(?:a?sync)$/i.test(mode))) return resp.SYNTAX_ERROR;
    clear(context);
    return resp.OK;
  },
});

function move([, key = '', to = '']: readonly string[], { databases, store, clock, index }: CommandContext): string {
  const target = databaseIn(to);
  if (typeof target === 'string') return target;
  const other = databases.at(target);
  if (other === store) return resp.error('ERR source and destination objects are the same');
  const stored = store.find(key, clock);
  if (stored === undefined || other.find(key, clock) !== undefined) return resp.integer(0);
  store.delete(key, index);
  other.put(key, stored.value, stored.expiresAt, index);
  return resp.integer(1);
}

function swap([, one = '', other = '']: readonly string[], { databases, index }: CommandContext): string {
  if (parseInteger(one) === null) return resp.error('ERR invalid first DB index');
  if (parseInteger(other) === null) return resp.error('ERR invalid second DB index');
  const [first, second] = [databaseIn(one), databaseIn(other)];
  if (typeof first === 'string') return first;
  if (typeof second === 'string') return second;
  databases.swap(first, second, index);
  return resp.OK;
}

/** Answer `INFO keyspace` and `INFO memory`. information.ts answers the INFO sections that need no stored data. */
function info([, section = '']: readonly string[], { databases, clock }: CommandContext): string {
  if (section.toLowerCase() === 'memory') {
    const { weight, maxWeight } = databases;
    const bound = Number.isFinite(maxWeight) ? maxWeight : 0;
    return resp.bulk(`# Memory\r\nused_memory:${weight}\r\nmaxmemory:${bound}\r\nmaxmemory_policy:noeviction\r\n`);
  }
  const lines = databases.filled.map(([number, store]) => {
    store.requireCurrent(clock);
    return `db${number}:keys=${store.size},expires=${store.expiring},avg_ttl=0\r\n`;
  });
  return resp.bulk(`# Keyspace\r\n${lines.join('')}`);
}

/** Bytes that are hashed in the time of one step of a search. */
const HASHED_BYTES = 16;
/** Steps of a search that take as long as hashing one key, without its bytes. */
const STEPS_PER_HASHED_KEY = 100;

function debug([, subcommand = '', ...rest]: readonly string[], { databases, steps }: CommandContext): string {
  if (subcommand.toUpperCase() !== 'DIGEST' || rest.length > 0)
    return resp.error(`ERR unknown subcommand '${subcommand}'. Try DEBUG DIGEST.`);
  steps.take(databases.weight / HASHED_BYTES);
  for (const [, { size }] of databases.filled) steps.take(size * STEPS_PER_HASHED_KEY);
  return resp.status(databases.digest());
}

export const KEY_COMMANDS: readonly Command[] = [
  { name: 'del', arity: -2, kind: 'write', keys: ALL_KEYS, run: remove },
  { name: 'unlink', arity: -2, kind: 'write', keys: ALL_KEYS, run: remove },
  { name: 'exists', arity: -2, kind: 'read', keys: ALL_KEYS, run: exists },
  { name: 'type', arity: 2, kind: 'read', keys: ONE_KEY, run: type },
  { name: 'keys', arity: 2, kind: 'read', keys: NO_KEYS, run: keys },
  { name: 'scan', arity: -2, kind: 'read', keys: NO_KEYS, run: scan },
  { name: 'dbsize', arity: 1, kind: 'read', keys: NO_KEYS, run: size },
  flush('flushall', ({ databases, index }) => databases.clear(index)),
  flush('flushdb', ({ store, index }) => store.clear(index)),
  { name: 'move', arity: 3, kind: 'write', keys: ONE_KEY, run: move },
  { name: 'swapdb', arity: 3, kind: 'write', keys: NO_KEYS, run: swap },
  { name: 'info', arity: -1, kind: 'read', keys: NO_KEYS, run: info },
  { name: 'debug', arity: -2, kind: 'read', keys: NO_KEYS, run: debug },
];
