/**
 * Clients that write and read all the time and write down what they were told. Keys come in sets: a fault falls into
 * the life of a key set and not between two, yet no key's history grows without bound. Many writes go to a key of their
 * own that nothing touches again until the end: it must still be there when everything is over. A long run closes one
 * chapter after another, and forgets each once it is checked.
 */

import { until } from '../cluster/until.ts';
import { type Call, Clients } from './clients.ts';
import type { Action, Operation } from './linearizability/history.ts';
import { Recorder } from './linearizability/recorder.ts';
import type { Random } from './random.ts';
import type { Said, StoreAccess } from './store-access.ts';

const KEYS_OF_A_KIND = 3;
export const MIN_DEADLINE_MILLIS = 50;
export const MAX_DEADLINE_MILLIS = 3_000;

interface Planned {
  readonly key: string;
  readonly action: Action;
  readonly deadlineMillis: number;
}

/** What happens on some key sets, and on no others. */
interface Phase {
  readonly recorder: Recorder;
  readonly keys: Set<string>;
  /** Calls that have not ended. */
  open: number;
}

const emptyPhase = (): Phase => ({ recorder: new Recorder(), keys: new Set(), open: 0 });

interface LoadOptions {
  /** Makes the keys differ from those of any other load, for none is expected to be there. */
  readonly prefix?: string;
  readonly observe?: (call: Call) => void;
  /** Further clients, which only read. */
  readonly readers?: readonly StoreAccess[];
}

export class Load {
  readonly #random: Random;
  readonly #accesses: readonly StoreAccess[];
  readonly #readers: readonly StoreAccess[];
  readonly #clients: Clients;
  readonly #prefix: string;
  readonly #observe: (call: Call) => void;
  #phase = emptyPhase();
  #acknowledgedWrites = 0;
  #keySet = 0;
  #serial = 0;
  #stopped = false;

  constructor(
    accesses: readonly StoreAccess[],
    random: Random,
    { prefix = '', observe = () => {}, readers = [] }: LoadOptions = {},
  ) {
    this.#accesses = accesses;
    this.#readers = readers;
    this.#observe = observe;
    this.#clients = new Clients(observe);
    this.#prefix = prefix;
    this.#random = random;
  }

  start(): void {
    for (const [position, access] of this.#accesses.entries()) this.#run(`client${position}`, access);
    for (const [position, access] of this.#readers.entries()) this.#run(`watcher${position}`, access);
  }

  /** From here on other keys are used. */
  nextKeySet(): void {
    this.#keySet += 1;
  }

  /**
   * Resolves when `count` more writes were acknowledged. Rejects if this takes more than a minute, and when a client was told
   * something it cannot be told.
   */
  moreWrites(count: number): Promise<void> {
    const target = this.#acknowledgedWrites + count;
    return this.#clients.until(`${count} acknowledged writes`, () => this.#acknowledgedWrites >= target);
  }

  /** Goes on with other keys. Resolves to everything that happened on those before, with a last read of each. */
  async closePhase(): Promise<Operation[]> {
    const old = this.#phase;
    this.#phase = emptyPhase();
    this.nextKeySet();
    await this.#clients.until('the last calls of a chapter', () => old.open === 0);
    const keys = old.keys.values();
    await Promise.all(
      this.#accesses.map(async (access, position) => {
        for (const key of keys) await this.#readFinally(old, `reader${position}`, access, key);
      }),
    );
    return old.recorder.history();
  }

  /** Stops the clients, closes the last chapter, and resolves to what happened in it. */
  async finish(): Promise<Operation[]> {
    this.#stopped = true;
    const history = await this.closePhase();
    await Promise.all([...this.#accesses, ...this.#readers].map((access) => access.close()));
    return history;
  }

  /** A test that fails before `finish` must not be kept from ending. */
  [Symbol.dispose](): void {
    this.#stopped = true;
    for (const access of [...this.#accesses, ...this.#readers]) void access.close();
  }

  #run(name: string, access: StoreAccess): void {
    const random = this.#random.fork();
    this.#clients.repeat(async () => {
      if (!this.#stopped) await access.ready();
      if (this.#stopped) return 'done';
      const { key, action } = this.#readers.includes(access) ? this.#chooseRead(random) : this.#choose(name, random);
      const deadlineMillis = random.integer(MIN_DEADLINE_MILLIS, MAX_DEADLINE_MILLIS);
      return await this.#perform(this.#phase, { name, access, key, action, deadlineMillis });
    });
  }

  /** One call, recorded with the outcome the system claims for it. */
  async #perform(
    phase: Phase,
    { name, access, key, action, deadlineMillis }: Planned & { readonly name: string; readonly access: StoreAccess },
  ): Promise<Said> {
    phase.keys.add(key);
    phase.open += 1;
    const startMillis = performance.now();
    const pending = phase.recorder.start(name, key, action);
    const said = await access.call(key, action, deadlineMillis);
    if (said.kind === 'answered') phase.recorder.answered(pending, said.result);
    else phase.recorder.failed(pending, said.kind);
    if (said.kind === 'answered' && action.kind !== 'get') this.#acknowledgedWrites += 1;
    this.#observe({ isWrite: action.kind !== 'get', startMillis, endMillis: performance.now(), said });
    phase.open -= 1;
    return said;
  }

  #place(random: Random): string {
    return `${this.#prefix}${this.#keySet}:${random.integer(0, KEYS_OF_A_KIND)}`;
  }

  /** Texts are left out: they grow, and each answer is written down. */
  #chooseRead(random: Random): { readonly key: string; readonly action: Action } {
    return { key: `${random.pick(['register', 'counter'])}:${this.#place(random)}`, action: { kind: 'get' } };
  }

  #choose(name: string, random: Random): { readonly key: string; readonly action: Action } {
    this.#serial += 1;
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
