/** Notes the keys that the leader's effects may leave different on other servers, and has the leader replicate them whole. */
import { command } from '../../resp/encode.ts';
import { type Effect, keyword } from './effect-scan.ts';
import { dropEmptyNode, streamOptions } from './rewriter.ts';
import type { Guard } from './table.ts';

/** Writes a key over with itself. ARGV: its database. */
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

/** These carry a value, or a part of it, from their first word to their second. */
const CARRIERS = ['rename', 'renamenx', 'copy', 'lmove', 'rpoplpush'];

interface Suspect {
  readonly database: string;
  /** As Latin-1. */
  readonly key: string;
  /** False for a stream that may only have an empty node. */
  readonly mayDiffer: boolean;
}

export class SuspectKeys {
  /** The effects that `see` must get. */
  static readonly NAMES = ['select', 'sort', 'xadd', 'xtrim', 'move', 'swapdb', ...CARRIERS];
  readonly #guards: ReadonlySet<Guard>;
  #database = '0';
  #suspects = new Map<string, Suspect>();
  /** Those of the last `take`. A client may carry their values elsewhere before they are repaired. */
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

  /** Returns the commands that repair all keys which were noted, and forgets them. */
  take(): readonly Buffer[] {
    this.#taken = this.#suspects;
    this.#suspects = new Map();
    return [...this.#taken.values()].flatMap(({ database, key, mayDiffer }) => {
      const bytes = Buffer.from(key, 'latin1');
      return [
        ...(this.#guards.has('empty-node') ? [dropEmptyNode(bytes, database)] : []),
        ...(mayDiffer ? [command('EVAL', REPLICATE_KEY, '1', bytes, database)] : []),
      ];
    });
  }

  /** Must be called when the effects of the commands from `take` were seen. */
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

/** The words that follow this option. */
const after = (option: string, words: readonly Buffer[]): readonly Buffer[] =>
  words.filter((_, position) => keyword(words[position - 1]) === option);
