/**
 * Clients that keep reading and writing the key-value store, and record a history for the linearizability checker.
 *
 * The clients contend for a small set of keys. Between two faults, the test calls `nextKeySet` to move them to a new
 * set. Each set is thus in use before, during and after a fault, and no key's history grows without bound.
 *
 * Some writes go to a key outside the set (`kept:…`) that is written only once. If such a write is lost, no later write
 * can hide the loss.
 *
 * To check a long run in parts, call `closePhase` after each fault. It returns the history so far and starts a new one.
 */

import { until } from '../cluster/until.ts';
import { type Call, Clients } from './clients.ts';
import type { Action, Operation } from './linearizability/history.ts';
import { Recorder } from './linearizability/recorder.ts';
import type { Random } from './random.ts';
import type { CallOutcome, StoreAccess } from './store-access.ts';

/** A key set has this many keys of each kind: `register`, `counter`, `text` and `queue`. */
const KEYS_OF_A_KIND = 3;
export const MIN_DEADLINE_MILLIS = 50;
export const MAX_DEADLINE_MILLIS = 3_000;

interface Planned {
  readonly key: string;
  readonly action: Action;
  readonly deadlineMillis: number;
}

/** The history of one phase. No key is used in more than one phase, so each phase can be checked alone. */
interface Phase {
  readonly recorder: Recorder;
  readonly keys: Set<string>;
  /** The number of calls in flight. */
  open: number;
}

const emptyPhase = (): Phase => ({ recorder: new Recorder(), keys: new Set(), open: 0 });

interface LoadOptions {
  /** Part of every key. It must be unique to this load, because the checker assumes that all keys start out absent. */
  readonly prefix?: string;
  readonly observe?: (call: Call) => void;
  /** Further clients, which only read. */
  readonly readers?: readonly StoreAccess[];
  /** Each client awaits this before each call. */
  readonly rest?: (() => Promise<void>) | undefined;
}

export class Load {
  readonly #random: Random;
  readonly #accesses: readonly StoreAccess[];
  readonly #readers: readonly StoreAccess[];
  readonly #clients: Clients;
  readonly #prefix: string;
  readonly #observe: (call: Call) => void;
  readonly #rest: LoadOptions['rest'];
  #phase = emptyPhase();
  #acknowledgedWrites = 0;
  #keySet = 0;
  #serial = 0;
  #stopped = false;

  constructor(
    accesses: readonly StoreAccess[],
    random: Random,
    { prefix = '', observe = () => {}, readers = [], rest }: LoadOptions = {},
  ) {
    this.#accesses = accesses;
    this.#readers = readers;
    this.#rest = rest;
    this.#observe = observe;
    this.#clients = new Clients(observe);
    this.#prefix = prefix;
    this.#random = random;
  }

  start(): void {
    for (const [position, access] of this.#accesses.entries()) this.#run(`client${position}`, access);
    for (const [position, access] of this.#readers.entries()) this.#run(`watcher${position}`, access);
  }

  /** Moves the clients to a new set of keys. */
  nextKeySet(): void {
    this.#keySet += 1;
  }

  /**
   * Resolves when `count` more writes have been acknowledged. Rejects if this takes more than a minute, or if a client
   * has received a malformed answer.
   */
  moreWrites(count: number): Promise<void> {
    const target = this.#acknowledgedWrites + count;
    return this.#clients.until(`${count} acknowledged writes`, () => this.#acknowledgedWrites >= target);
  }

  /** Starts a new phase. Reads each key of the old phase one last time, and resolves to the old phase's history. */
  async closePhase(): Promise<Operation[]> {
    const old = this.#phase;
    this.#phase = emptyPhase();
    this.nextKeySet();
    await this.#clients.until('the last calls of a phase', () => old.open === 0);
    // The clients share this one iterator, so each key is read by only one of them.
    const keys = old.keys.values();
    await Promise.all(
      this.#accesses.map(async (access, position) => {
        for (const key of keys) await this.#readFinally(old, `reader${position}`, access, key);
      }),
    );
    return old.recorder.history();
  }

  /** Stops the clients, closes the last phase, and resolves to its history. */
  async finish(): Promise<Operation[]> {
    this.#stopped = true;
    const history = await this.closePhase();
    await Promise.all([...this.#accesses, ...this.#readers].map((access) => access.close()));
    return history;
  }

  /** Stops the clients and closes their connections, so that a test that fails before `finish` can still exit. */
  [Symbol.dispose](): void {
    this.#stopped = true;
    for (const access of [...this.#accesses, ...this.#readers]) void access.close();
  }

  #run(name: string, access: StoreAccess): void {
    const random = this.#random.fork();
    this.#clients.repeat(async () => {
      await this.#rest?.();
      if (!this.#stopped) await access.ready();
      if (this.#stopped) return 'done';
      const { key, action } = this.#readers.includes(access) ? this.#chooseRead(random) : this.#choose(name, random);
      const deadlineMillis = random.integer(MIN_DEADLINE_MILLIS, MAX_DEADLINE_MILLIS);
      return await this.#perform(this.#phase, { name, access, key, action, deadlineMillis });
    });
  }

  /** Makes one call, and records it with the outcome that the cluster reports. */
  async #perform(
    phase: Phase,
    { name, access, key, action, deadlineMillis }: Planned & { readonly name: string; readonly access: StoreAccess },
  ): Promise<CallOutcome> {
    phase.keys.add(key);
    phase.open += 1;
    const startMillis = performance.now();
    const pending = phase.recorder.start(name, key, action);
    const outcome = await access.call(key, action, deadlineMillis);
    if (outcome.kind === 'answered') phase.recorder.answered(pending, outcome.result);
    else phase.recorder.failed(pending, outcome.kind);
    if (outcome.kind === 'answered' && action.kind !== 'get') this.#acknowledgedWrites += 1;
    this.#observe({ isWrite: action.kind !== 'get', startMillis, endMillis: performance.now(), outcome });
    phase.open -= 1;
    return outcome;
  }

  #place(random: Random): string {
    return `${this.#prefix}${this.#keySet}:${random.integer(0, KEYS_OF_A_KIND)}`;
  }

  /** Chooses a call for a read-only client. It avoids the `text` keys, whose long values would bloat the history. */
  #chooseRead(random: Random): { readonly key: string; readonly action: Action } {
    return { key: `${random.pick(['register', 'counter'])}:${this.#place(random)}`, action: { kind: 'get' } };
  }

  #choose(name: string, random: Random): { readonly key: string; readonly action: Action } {
    this.#serial += 1;
    // The checker is fast on lost appends because no number is appended twice (linearizability/unknown-appends.ts).
    const value = `${this.#serial}`;
    const place = this.#place(random);
    const get: Action = { kind: 'get' };
    const kind = random.pick(['kept', 'register', 'counter', 'text', 'queue'] as const);
    const reads = random.chance(0.4);
    switch (kind) {
      case 'kept':
        return { key: `kept:${this.#prefix}${name}:${value}`, action: { kind: 'set', value } };
      case 'register': {
        const write = random.pick<Action>([
          { kind: 'set', value },
          { kind: 'compareAndSet', expected: undefined, value },
          { kind: 'delete' },
        ]);
        return { key: `register:${place}`, action: reads ? get : write };
      }
      case 'counter':
        return { key: `counter:${place}`, action: reads ? get : { kind: 'increment', by: random.integer(1, 5) } };
      case 'text':
        return { key: `text:${place}`, action: reads ? get : { kind: 'append', text: `${value},` } };
      case 'queue':
        return { key: `queue:${place}`, action: reads ? { kind: 'take' } : { kind: 'append', text: `${value},` } };
    }
  }

  async #readFinally(phase: Phase, name: string, access: StoreAccess, key: string): Promise<void> {
    const planned = { name, access, key, action: { kind: 'get' }, deadlineMillis: MAX_DEADLINE_MILLIS } as const;
    await until(`an answer to the last read of ${key}`, async () => {
      await access.ready();
      return (await this.#perform(phase, planned)).kind === 'answered' || undefined;
    });
  }
}
