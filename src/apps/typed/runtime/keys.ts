/**
 * Makes a call with an idempotency key take effect once. The keys are stored in ../keys/table.ts, which says when a key
 * is forgotten and when a new key is refused.
 *
 * Version 4 of the typed runtime stores its keys in another table (../keys/version-4.ts). Its keys cannot be converted
 * when version 5 takes over, because the new table needs hashes that the old table lacks. So a key is looked up in both
 * tables. Under version 5, the old table only shrinks, as its keys expire, and does not count towards any limit.
 */

import type { Bound } from '../../../base/alarms/bounds.ts';
import { rethrowFailedAllocation } from '../../../node/machine/failed-allocation.ts';
import { joinFrozen } from '../../../node/machine/freezing/pieces.ts';
import type { FrozenState } from '../../../node/machine/frozen-state.ts';
import { type Call, type CallOutcome, OUTCOME } from '../format/calls.ts';
import type { CheckedDefinition, IdempotencyOptions } from '../format/definition.ts';
import { RUNTIME_WITH } from '../format/runtimes.ts';
import { boundsOf, noRoom } from '../keys/bounds.ts';
import { fingerprintOf, idOf } from '../keys/hashes.ts';
import { type Lifetime, lifetimeOf, limitsOf, version4OptionsOf } from '../keys/options.ts';
import { beginsKeyTable, KeyTable } from '../keys/table.ts';
import { Version4Keys } from '../keys/version-4.ts';
import { decodeValue } from '../values/index.ts';
import { outcomeOf } from './outcomes.ts';

/** How many keys may leave their window, and how many may expire, during one call and during one `expire` command. */
const AGED_BY_CALL = 256;
const AGED_BY_EXPIRE = 16_384;
/**
 * Keyed calls age the table. When none come, the leader proposes `expire` commands, so that gauges fall, alarms end and
 * memory is freed. It does so at these intervals: often while more than BUSY_SHARE of a limit is used, otherwise seldom.
 */
const EXPIRE_MILLIS = { busy: 1000, quiet: 60_000 };
const BUSY_SHARE = 1 / 100;

const KEY_REUSED = outcomeOf(
  OUTCOME.keyReused,
  'this idempotency key was used with another command or input; take a new key',
);
const VERSION_4_FULL = outcomeOf(
  OUTCOME.overloaded,
  'no more idempotency keys can be remembered; retry later, or raise idempotency.maxKeys',
);

export class IdempotencyKeys {
  readonly #options: IdempotencyOptions;
  readonly #table: KeyTable;
  readonly #version4: Version4Keys;
  readonly #isVersion4: boolean;
  /** The lifetime of new keys, by the name of the command. */
  readonly #lifetimes: ReadonlyMap<string, Lifetime>;

  constructor({ idempotency, commands }: CheckedDefinition, runtime: number) {
    this.#options = idempotency;
    this.#table = new KeyTable(limitsOf(idempotency));
    this.#version4 = new Version4Keys(version4OptionsOf(idempotency));
    this.#isVersion4 = runtime < RUNTIME_WITH.keyWindows;
    this.#lifetimes = new Map(Object.keys(commands).map((name) => [name, lifetimeOf(idempotency, name)]));
  }

  get isEmpty(): boolean {
    return this.#table.isEmpty;
  }

  get hasLingering(): boolean {
    return this.#table.hasLingering;
  }

  /** When the leader should propose the command `expire`, on the log's clock; null if there is no need. */
  get nextMillis(): number | null {
    if (this.#table.isEmpty) return null;
    const { guaranteed, limits, dueMillis } = this.#table;
    const isBusy = guaranteed.keys > BUSY_SHARE * limits.maxKeys || guaranteed.bytes > BUSY_SHARE * limits.maxBytes;
    const interval = isBusy ? EXPIRE_MILLIS.busy : EXPIRE_MILLIS.quiet;
    // The time is at least one interval after the work is due, so that under load a keyed call always comes first.
    return (Math.ceil(dueMillis / interval) + 1) * interval;
  }

  /**
   * Returns the outcome of a keyed call that must not run: the outcome of the key's first call, an error because that
   * was another call, or an error because a new key finds no room. Returns null if the call must run.
   * @param id - The result of `idOfCall`.
   */
  recall(call: Call, id: string, nowMillis: number): CallOutcome | null {
    const table = this.#table;
    const scope = scopeOf(call);
    this.#version4.forgetExpired(nowMillis);
    const inherited = scope === '' ? this.#version4.recall(call) : null;
    if (inherited !== null) return inherited === 'other' ? KEY_REUSED : inherited;
    if (this.#isVersion4) return this.#version4.isFull ? VERSION_4_FULL : null;
    table.age(nowMillis, AGED_BY_CALL);
    const address = table.find(id);
    if (address !== null)
      return (isWellFormed(call.input) && table.outcomeAt(address, fingerprintOf(call))) || KEY_REUSED;
    // After a pause, keys that are past their window may still count as guaranteed. They must not cause a refusal.
    for (let limit = table.limitReachedBy(scope); limit !== null; limit = table.limitReachedBy(scope))
      if (!table.age(nowMillis, AGED_BY_CALL)) return noRoom(table, scope, limit, nowMillis);
    return null;
  }

  /**
   * Stores the key of a call that has just run, if the outcome is a result or a refusal. After any other outcome, the
   * client may retry with the same key, for example after a bug in the handler has been fixed.
   */
  remember(call: Call, id: string, outcome: CallOutcome, nowMillis: number): void {
    if (outcome.status !== OUTCOME.returned && outcome.status !== OUTCOME.refused) return;
    if (this.#isVersion4) this.#version4.remember(call, outcome, nowMillis);
    else {
      const lifetime = this.#lifetimes.get(call.name) as Lifetime;
      const key = { scope: scopeOf(call), command: call.name, lifetime, id, fingerprint: fingerprintOf(call) };
      this.#table.add(key, outcome, nowMillis);
    }
  }

  /** Applies the command `expire`. */
  expire(nowMillis: number): void {
    this.#table.age(nowMillis, AGED_BY_EXPIRE);
  }

  fitInto(memoryBytes: number): void {
    this.#table.resize(limitsOf(this.#options, memoryBytes));
  }

  /** Applies the command `evictKeys`. */
  evictLingering(): void {
    this.#table.evictLingering();
  }

  measureBounds(): Bound[] {
    return this.#isVersion4 ? this.#version4.measureBounds() : boundsOf(this.#table);
  }

  digest(): string {
    return this.#table.isEmpty ? this.#version4.digest() : `${this.#version4.digest()} ${this.#table.digest()}`;
  }

  /** An empty table is left out, so the snapshots of version 4 have the format that they always had. */
  freeze(): FrozenState {
    return this.#table.isEmpty ? this.#version4.freeze() : joinFrozen([this.#table.freeze(), this.#version4.freeze()]);
  }

  restore(next: () => Uint8Array): void {
    const first = next();
    const hasTable = beginsKeyTable(first);
    if (hasTable) this.#table.restore(first, next);
    this.#version4.restore(hasTable ? next() : first, next);
  }
}

const scopeOf = ({ annotations }: Call): string => annotations?.scope ?? '';

/** Returns the hash that stands for the key of a call, together with the key's scope. */
export const idOfCall = (call: Call): string => idOf(scopeOf(call), call.key);

/** A call that has run had a well-formed input. A repeat has not run, so its input may be any bytes. */
function isWellFormed(input: Uint8Array): boolean {
  try {
    decodeValue(input);
    return true;
  } catch (error) {
    rethrowFailedAllocation(error);
    return false;
  }
}
