/**
 * Rewrites the leader's logged Redis commands ("effects") just before a worker feeds them to its own Redis server. A
 * few effects would give a different result when replayed, mostly because the server evaluates them again by its own
 * clock (see GUARDED in table.ts). The log keeps the original effects.
 */
import { resp } from 'scriptorium/service';
import { type Effect, EffectScan, joined, keyword } from './effect-scan.ts';
import type { Guard } from './table.ts';

/**
 * A rule that returns the commands to feed in place of an effect. `fed` is the list of commands to feed so far. The
 * list starts as the effect alone, and each matching rule may replace the list.
 */
type Rewrite = (effect: Effect, fed: readonly Buffer[]) => readonly Buffer[];

/** An expiry time that is never reached: the year 4000, in milliseconds since 1970. */
const FAR_AWAY_MILLIS = '64060588800000';

/**
 * Rewrites `HPERSIST` so that it first moves the fields' expiry far into the future. The fields had not expired on the
 * leader. By this server's clock they may have expired, and `HPERSIST` would then skip them (Redis 8.8).
 */
const persist: Rewrite = ({ words }, fed) => [
  resp.command('HPEXPIREAT', ...words.slice(0, 1), FAR_AWAY_MILLIS, 'XX', ...words.slice(1)),
  ...fed,
];

/** Adds a stream entry unless its id exists. If the entry was already added and trimmed, `XADD` fails harmlessly. */
const ADD_IF_MISSING = `if #redis.call('XRANGE', KEYS[1], ARGV[1], ARGV[1]) == 0 then
  redis.pcall('XADD', KEYS[1], unpack(ARGV, 2))
end`;

/**
 * Rewrites an idempotent `XADD` (option `IDMP` or `IDMPAUTO`) so that ADD_IF_MISSING runs after it. The `XADD` alone
 * could drop an entry that the leader has added, because each server decides by its own clock what is a duplicate. The
 * `XADD` is still fed, so that this server remembers the producer's id. Redis 8.8 replicates even an `XADD` that it has
 * found to be a duplicate, with `*` for its id.
 */
const addOnce: Rewrite = ({ words }, fed) => {
  const { given, end } = streamOptions(words);
  const option = given.get('idmp') ?? given.get('idmpauto');
  const key = words[0];
  const id = words[end];
  if (option === undefined || key === undefined || id === undefined) return fed;
  if (keyword(id) === '*') return []; // the leader dropped the entry as a duplicate, so it assigned no id
  const plain = [...words.slice(1, option[0]), ...words.slice(option[1])];
  return [...fed, resp.command('EVAL', ADD_IF_MISSING, '1', key, id, ...plain)];
};

/**
 * Redis stores a stream's entries in chunks that it calls nodes. Trimming by `MINID` can leave an empty node, so this
 * rule adds a script that removes it (DROP_EMPTY_NODE).
 */
const trimWholeNodes: Rewrite = ({ words }, fed) =>
  streamOptions(words).given.has('minid') ? [...fed, dropEmptyNode(words[0] as Buffer)] : fed;

const RULES: readonly { readonly guard: Guard; readonly name: string; readonly rewrite: Rewrite }[] = [
  { guard: 'field-expiry', name: 'hpersist', rewrite: persist },
  { guard: 'idempotent-add', name: 'xadd', rewrite: addOnce },
  { guard: 'empty-node', name: 'xadd', rewrite: trimWholeNodes },
  { guard: 'empty-node', name: 'xtrim', rewrite: trimWholeNodes },
];

export class Rewriter {
  readonly #rules: typeof RULES;
  readonly #scan: EffectScan;

  constructor(guards: ReadonlySet<Guard>) {
    this.#rules = RULES.filter(({ guard }) => guards.has(guard));
    this.#scan = new EffectScan(this.#rules.map(({ name }) => name));
  }

  /** Returns the bytes to feed in place of `effects`, which must end with a whole command. */
  rewrite(effects: readonly Uint8Array[]): readonly Uint8Array[] {
    if (this.#rules.length === 0 || effects.length === 0) return effects;
    const bytes = joined(effects);
    const pieces: Buffer[] = [];
    let copied = 0;
    for (const effect of this.#scan.find(bytes)) {
      const original: readonly Buffer[] = [bytes.subarray(effect.start, effect.end)];
      let fed = original;
      for (const { name, rewrite } of this.#rules) if (name === effect.name) fed = rewrite(effect, fed);
      if (fed === original) continue;
      pieces.push(bytes.subarray(copied, effect.start), ...fed);
      copied = effect.end;
    }
    return copied === 0 ? [bytes] : [Buffer.concat([...pieces, bytes.subarray(copied)])];
  }
}

/**
 * A script that removes an empty node (a chunk of entries) from the start of a Redis stream. A trim by id can leave the
 * first node empty, and Redis 8.8 cannot load a snapshot with such a node.
 *
 * The script trims everything before the stream's first entry, which removes the empty node but no entry. Redis does
 * not replicate a trim that removes no entry, so each server must run the script itself.
 */
const DROP_EMPTY_NODE = `#!lua flags=allow-oom
if ARGV[1] then redis.call('SELECT', ARGV[1]) end
if redis.call('TYPE', KEYS[1]).ok ~= 'stream' then return end
local first = redis.call('XRANGE', KEYS[1], '-', '+', 'COUNT', 1)[1]
redis.call('XTRIM', KEYS[1], 'MINID', first and first[1] or '18446744073709551615-18446744073709551615')`;

/** Encodes a call of DROP_EMPTY_NODE for `key`. Without `database`, it applies to the selected database. */
export const dropEmptyNode = (key: Buffer, ...database: readonly string[]): Buffer =>
  resp.command('EVAL', DROP_EMPTY_NODE, '1', key, ...database);

/** The number of words in each option of `XADD` and `XTRIM`, including its name but not an optional `=` or `~`. */
const WIDTHS: ReadonlyMap<string, number> = new Map(
  Object.entries({
    nomkstream: 1,
    keepref: 1,
    delref: 1,
    acked: 1,
    idmpauto: 2,
    idmp: 3,
    maxlen: 2,
    minid: 2,
    limit: 2,
  }),
);

interface StreamOptions {
  /** For each option that is given, where its words begin and end. */
  readonly given: ReadonlyMap<string, readonly [start: number, end: number]>;
  /** Position of the first word after the options. In `XADD`, that word is the id of the new entry. */
  readonly end: number;
}

/** Reads the options of `XADD` and `XTRIM` as the server replicates them. `words` begin with the key. */
export function streamOptions(words: readonly Buffer[]): StreamOptions {
  const given = new Map<string, readonly [number, number]>();
  for (let start = 1; ; ) {
    const name = keyword(words[start]);
    const width = WIDTHS.get(name);
    if (width === undefined) return { given, end: start };
    const hasSign = (name === 'maxlen' || name === 'minid') && /^[=~]$/.test(keyword(words[start + 1]));
    const end = start + width + (hasSign ? 1 : 0);
    given.set(name, [start, end]);
    start = end;
  }
}
