/**
 * All that a typed state machine keeps, and its snapshot. The first piece is `u32 MAGIC, u8 version of the runtime`, the machine's
 * name, `u32 its version, u32 checksum of events`. The pieces of keys, timers, named logs and the store follow in this order.
 */
import { hash } from 'node:crypto';
import { ByteReader, ByteWriter, u32At } from '../../../service.ts';
import { LogTable } from '../../logs/state/table.ts';
import { CALL_NAME } from '../format/calls.ts';
import type { CheckedDefinition } from '../format/definition.ts';
import { TimerTable } from '../timers/table.ts';
import { Store } from '../values/index.ts';
import { within } from './ambient.ts';
import { RUNTIME_VERSION } from './bundle.ts';
import { Events } from './events.ts';
import { IdempotencyKeys } from './keys.ts';
import { describeThrown, isAbandoned } from './outcomes.ts';

/** "STYP". */
const MAGIC = 0x5059_5453;

export class Parts {
  readonly logs = new LogTable();
  readonly events = new Events(this.logs);
  readonly timers = new TimerTable();
  readonly keys: IdempotencyKeys;
  store: Store;
  readonly #definition: CheckedDefinition;

  constructor(definition: CheckedDefinition) {
    this.#definition = definition;
    this.keys = new IdempotencyKeys(definition.idempotency);
    this.store = storeOf('the initial state', definition.state);
  }

  digest(): string {
    const parts = [this.store.digest(), this.timers.digest(), this.keys.digest(), this.events.checksum];
    return hash('sha256', parts.join(' ')).slice(0, 32);
  }

  *snapshot(): Generator<Uint8Array, void> {
    const head = new ByteWriter(64);
    head.u32(MAGIC);
    head.u8(RUNTIME_VERSION);
    head.ascii(this.#definition.name);
    head.u32(this.#definition.version);
    head.u32(this.events.checksum);
    yield head.written();
    yield* this.keys.snapshot();
    yield* this.timers.snapshot();
    yield* this.logs.snapshot();
    yield* this.store.snapshot();
  }

  /** Throws, with the remedy, if this code cannot take the state. */
  restore(pieces: Iterable<Uint8Array>): void {
    const iterator = pieces[Symbol.iterator]();
    // Without `return`, so that no part can end the pieces of the next.
    const rest = { [Symbol.iterator]: () => ({ next: () => iterator.next() }) };
    const next = (): Uint8Array => {
      const { done, value } = iterator.next();
      if (done === true)
        throw new Error('the snapshot ends too early, or is not that of a machine made by defineMachine');
      return value;
    };
    const version = this.#readHead(next());
    const migrations = migrationsFrom(version, this.#definition);
    this.keys.restore(next);
    this.timers.restore(iterator);
    this.logs.restore(rest);
    this.store = Store.restore(rest);
    for (const [to, migrate] of migrations) {
      const old = this.store.copy();
      this.store = storeOf(`the migration to version ${to}`, () => migrate(old as never));
    }
  }

  /** Returns the version of the state. */
  #readHead(piece: Uint8Array): number {
    if (piece.length < 4 || u32At(piece, 0) !== MAGIC)
      throw new Error(
        'the state is not that of a machine made by defineMachine; give this machine a cluster of its own',
      );
    const head = new ByteReader(piece, 4);
    const runtime = head.u8();
    if (runtime !== RUNTIME_VERSION)
      throw new Error(
        `the state was written by version ${runtime} of the typed runtime; use the scriptorium that wrote it`,
      );
    const [name, version] = [head.ascii(CALL_NAME), head.u32()];
    if (name !== this.#definition.name)
      throw new Error(`the state belongs to the machine ${name}, and this code is named ${this.#definition.name}`);
    this.events.checksum = head.u32();
    return version;
  }
}

function migrationsFrom(from: number, { version, migrations }: CheckedDefinition): [number, (old: never) => object][] {
  if (from > version)
    throw new Error(
      `the state has version ${from}, and this code has version ${version}; to go back, deploy it as version ${from + 1}, with a migration`,
    );
  const steps: [number, (old: never) => object][] = [];
  for (let to = from + 1; to <= version; to++) {
    const migrate = migrations[to];
    if (migrate === undefined) throw new Error(`the state has version ${from}, and migrations.${to} is missing`);
    steps.push([to, migrate]);
  }
  return steps;
}

function storeOf(what: string, make: () => unknown): Store {
  try {
    const state = within(what, make);
    if (isAbandoned(state)) throw new TypeError('it has returned a promise; a state machine cannot wait');
    if (typeof state !== 'object' || state === null)
      throw new TypeError('it must return the state, which is an object');
    return new Store<unknown>(state);
  } catch (cause) {
    throw new Error(`${what} has failed: ${describeThrown(cause)}`, { cause });
  }
}
