/**
 * Makes a call with an idempotency key take effect once. The keys are stored in ../keys/table.ts, which says when a key
 * is forgotten and when a new key is refused.
 *
 * Release 0.3.0 had a second table, for the keys of older releases. Its snapshots and digests name that table even when
 * it is empty, so this file does too.
 */

import type { Bound } from '../../../base/alarms/bounds.ts';
import { olderData } from '../../../base/releases.ts';
import { rethrowFailedAllocation } from '../../../node/machine/failed-allocation.ts';
import { frozenValue, joinFrozen } from '../../../node/machine/freezing/pieces.ts';
import type { FrozenState } from '../../../node/machine/frozen-state.ts';
import { u32 } from '../../../wire/codec.ts';
import { type Call, type CallOutcome, OUTCOME } from '../format/calls.ts';
import type { CheckedDefinition, IdempotencyOptions } from '../format/definition.ts';
import { boundsOf, noRoom } from '../keys/bounds.ts';
import { fingerprintOf, idOf } from '../keys/hashes.ts';
import { type Lifetime, lifetimeOf, limitsOf } from '../keys/options.ts';
import { beginsKeyTable, KeyTable } from '../keys/table.ts';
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
const NO_OLDER_KEYS = { digest: '0 0', freeze: () => frozenValue('the idempotency keys', u32, 0) };

export class IdempotencyKeys {
  readonly #options: IdempotencyOptions;
  readonly #table: KeyTable;
  /** The lifetime of new keys, by the name of the command. */
  readonly #lifetimes: ReadonlyMap<string, Lifetime>;

  constructor({ idempotency, commands }: CheckedDefinition) {
    this.#options = idempotency;
    this.#table = new KeyTable(limitsOf(idempotency));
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
    const lifetime = this.#lifetimes.get(call.name) as Lifetime;
    const key = { scope: scopeOf(call), command: call.name, lifetime, id, fingerprint: fingerprintOf(call) };
    this.#table.add(key, outcome, nowMillis);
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
    return boundsOf(this.#table);
  }

  digest(): string {
    return this.#table.isEmpty ? NO_OLDER_KEYS.digest : `${NO_OLDER_KEYS.digest} ${this.#table.digest()}`;
  }

  /** An empty table is left out. */
  freeze(): FrozenState {
    return this.#table.isEmpty ? NO_OLDER_KEYS.freeze() : joinFrozen([this.#table.freeze(), NO_OLDER_KEYS.freeze()]);
  }

  restore(next: () => Uint8Array): void {
    const first = next();
    const hasTable = beginsKeyTable(first);
    if (hasTable) this.#table.restore(first, next);
    if (u32.decode(hasTable ? next() : first) > 0)
      throw olderData('the state still has idempotency keys of version 4 of the typed runtime');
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
