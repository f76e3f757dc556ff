/**
 * Tracks "suspect" keys on the leader. A key is suspect if it may get a different value on other servers when they
 * replay the leader's replication stream. An example is the result of `SORT … BY … STORE`.
 *
 * The commands in that stream are called "effects". repair.ts passes the relevant effects to `see`. Later it calls
 * `take` to get the repair commands, and runs them. A repair makes Redis replicate the whole value of a suspect key.
 */
import { resp } from 'scriptorium/service';
import { type Effect, keyword } from './effect-scan.ts';
import { dropEmptyNode, streamOptions } from './rewriter.ts';
import type { Guard } from './table.ts';

/**
 * A script that makes Redis replicate the current state of a key. It overwrites the key with its own value. If the key
 * is absent, it creates and deletes the key instead. ARGV[1] is the database.
 */
const REPLICATE_KEY = `#!lua flags=allow-oom
redis.call('SELECT', ARGV[1])
local value = redis.call('DUMP', KEYS[1])
if value then
  local expiry = math.max(redis.call('PEXPIRETIME', KEYS[1]), 0)
  redis.call('RESTORE', KEYS[1], string.format('%d', expiry), value, 'REPLACE', 'ABSTTL')
else
  redis.call('SET', KEYS[1], '')
  redis.call('DEL', KEYS[1])
end`;

/** The commands that move or copy a value, or a part of it, from their first key to their second key. */
const CARRIERS = ['rename', 'renamenx', 'copy', 'lmove', 'rpoplpush'];

interface Suspect {
  readonly database: string;
  /** The key's name, as a Latin-1 string. */
  readonly key: string;
  /**
   * Why the key is suspect:
   * - True: its contents may differ between servers.
   * - False: its contents are the same everywhere, but it is a Redis stream (the data type), and a trim may have left
   *   one of its internal nodes empty. `dropEmptyNode` repairs that.
   */
  readonly mayDiffer: boolean;
}

export class SuspectKeys {
  /** The names of the effects that must be passed to `see`. */
  static readonly NAMES = ['select', 'sort', 'xadd', 'xtrim', 'move', 'swapdb', ...CARRIERS];
  /** The workarounds that are enabled (table.ts). They decide which commands make a key suspect. */
  readonly #guards: ReadonlySet<Guard>;
  #database = '0';
  #suspects = new Map<string, Suspect>();
  /**
   * The suspects of the last `take`. They are still tracked, because a client may copy their values to other keys
   * before the repair runs.
   */
  #taken = new Map<string, Suspect>();

  constructor(guards: ReadonlySet<Guard>) {
    this.#guards = guards;
  }

  get isEmpty(): boolean {
    return this.#suspects.size === 0;
  }

  get differing(): readonly string[] {
    return [...this.#suspects.values()].filter(({ mayDiffer }) => mayDiffer).map(({ key }) => key);
  }

  see({ name, words }: Effect): void {
    if (name === 'select') this.#database = keyword(words[0]);
    else if (name === 'sort') this.#sorted(words);
    else if (name === 'xadd' || name === 'xtrim') this.#trimmed(words);
    else if (name === 'swapdb') this.#swapped(words.map(keyword));
    else if (!this.isEmpty || this.#taken.size > 0) this.#follow(name, words);
  }

  /** Returns the commands that repair all current suspects, and starts a new, empty set of suspects. */
  take(): readonly Buffer[] {
    this.#taken = this.#suspects;
    this.#suspects = new Map();
    return [...this.#taken.values()].flatMap(({ database, key, mayDiffer }) => {
      const bytes = Buffer.from(key, 'latin1');
      return [
        ...(this.#guards.has('empty-node') ? [dropEmptyNode(bytes, database)] : []),
        ...(mayDiffer ? [resp.command('EVAL', REPLICATE_KEY, '1', bytes, database)] : []),
      ];
    });
  }

  /**
   * Forgets the suspects of the last `take`. repair.ts calls this method after each group of effects. That is never too
   * early, because the first group after a `take` already contains the effects of the repair.
   */
  repaired(): void {
    if (this.#taken.size > 0) this.#taken.clear();
  }

  #sorted(words: readonly Buffer[]): void {
    if (!this.#guards.has('sort') || (after('by', words).length === 0 && this.#find(words[0]) === undefined)) return;
    for (const key of after('store', words.slice(1))) this.#add(key, true);
  }

  #trimmed(words: readonly Buffer[]): void {
    const { given } = streamOptions(words);
    if (!given.has('minid')) return;
    const mayDiffer = this.#guards.has('trim') && (given.has('delref') || given.has('acked'));
    if (mayDiffer || this.#guards.has('empty-node')) this.#add(words[0], mayDiffer);
  }

  #swapped(both: readonly string[]): void {
    for (const { database, key, mayDiffer } of [...this.#taken.values(), ...this.#suspects.values()])
      if (both.includes(database)) for (const one of both) this.#add(Buffer.from(key, 'latin1'), mayDiffer, one);
  }

  /** Marks the destination as suspect if a command moves or copies data out of a suspect key. */
  #follow(name: string, words: readonly Buffer[]): void {
    const mayDiffer = this.#find(words[0])?.mayDiffer;
    if (mayDiffer === undefined) return;
    if (name === 'move') this.#add(words[0], mayDiffer, keyword(words[1]));
    else if (name === 'copy') this.#add(words[1], mayDiffer, after('db', words.slice(2)).map(keyword).at(-1));
    else if (CARRIERS.includes(name)) this.#add(words[1], mayDiffer);
  }

  #find(key: Buffer | undefined): Suspect | undefined {
    const id = `${this.#database} ${key?.toString('latin1')}`;
    return this.#suspects.get(id) ?? this.#taken.get(id);
  }

  #add(word: Buffer | undefined, mayDiffer: boolean, database = this.#database): void {
    const key = word?.toString('latin1');
    const id = `${database} ${key}`;
    if (key !== undefined && this.#suspects.get(id)?.mayDiffer !== true)
      this.#suspects.set(id, { database, key, mayDiffer });
  }
}

/** Returns each word that directly follows an occurrence of `option`. */
const after = (option: string, words: readonly Buffer[]): readonly Buffer[] =>
  words.filter((_, position) => keyword(words[position - 1]) === option);
