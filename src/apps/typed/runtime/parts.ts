/**
 * Holds the parts of a typed state machine's replicated state: the user's state (`store`), timers, idempotency keys,
 * named logs, and the kept states, which are the states from before migrations. The class writes and restores the
 * snapshot of these parts, and computes their digest. Of the named logs, the digest covers only the emitted events.
 * Migrations and rollbacks also start in `restore`, because a code upgrade works by restoring the old code's snapshot
 * into the new code.
 *
 * A snapshot is a sequence of byte arrays, called pieces:
 * 1. `u32 MAGIC`, `u8` runtime version, the machine's name, `u32` version of the state, `u32` checksum of the events.
 * 2. A JSON array with the names of the top-level fields that the machine's `state()` declares.
 * 3. The pieces of the kept states, the idempotency keys, the timers, the named logs and the store, in this order.
 */
import { hash } from 'node:crypto';
import type { CodeChange } from '../../../node/machine/contract.ts';
import { ByteReader, u32At } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import { LogTable } from '../../logs/state/table.ts';
import { CALL_NAME } from '../format/calls.ts';
import { KeptStates } from '../rollback/kept-states.ts';
import { TimerTable } from '../timers/table.ts';
import { Store } from '../values/index.ts';
import { checkRuntime, loadedVersion } from './bundle.ts';
import { Events } from './events.ts';
import { IdempotencyKeys } from './keys.ts';
import { adopt, fieldsOf, initialStore } from './migrations.ts';
import { rollBackState, rollbackTargetOf } from './roll-back-state.ts';
import type { ConfiguredDefinition } from './settings.ts';

/** The first four bytes of a snapshot: "STYP" in ASCII. */
const MAGIC = 0x5059_5453;

export class Parts {
  readonly logs = new LogTable();
  readonly events: Events;
  readonly timers = new TimerTable(() => this.logs.ledger.admitsCopies);
  readonly keys: IdempotencyKeys;
  readonly kept: KeptStates;
  store: Store;
  /**
   * The reason to refuse a deploy, or null. `restore` sets a reason if a migration seems to be wrong or missing. This
   * field is not part of the replicated state.
   */
  misfit: string | null = null;
  /** The runtime version for which the machine was bundled (bundle.ts). It selects behaviour and formats. */
  readonly runtime = loadedVersion();
  readonly #fields: readonly string[];
  readonly #definition: ConfiguredDefinition;

  constructor(definition: ConfiguredDefinition) {
    this.#definition = definition;
    this.events = new Events(this.logs, definition.events);
    this.keys = new IdempotencyKeys(definition.idempotency);
    this.kept = new KeptStates(definition.rollback);
    this.store = initialStore(definition);
    this.#fields = fieldsOf(this.store);
  }

  digest(): string {
    const parts = [
      this.store.digest(),
      this.timers.digest(),
      this.keys.digest(),
      this.events.checksum,
      this.kept.digest(),
    ];
    return hash('sha256', parts.join(' ')).slice(0, 32);
  }

  *snapshot(): Generator<Uint8Array, void> {
    const head = new ByteWriter(64);
    head.u32(MAGIC);
    head.u8(this.runtime);
    head.ascii(this.#definition.name);
    head.u32(this.#definition.version);
    head.u32(this.events.checksum);
    yield head.written();
    yield Buffer.from(JSON.stringify(this.#fields));
    yield* this.kept.snapshot();
    yield* this.keys.snapshot();
    yield* this.timers.snapshot();
    yield* this.logs.snapshot();
    yield* this.store.snapshot();
  }

  /**
   * Restores a snapshot. A state of a lower version than this code's is migrated, and a state of a higher version is
   * rolled back. If this code cannot use the snapshot's state, throws an error that names the remedy.
   * @param change Given only in a code upgrade, where `pieces` is the snapshot that the old code has made.
   */
  restore(pieces: Iterable<Uint8Array>, change?: CodeChange): void {
    const iterator = pieces[Symbol.iterator]();
    // A `for…of` loop that stops early closes its iterator by calling `return`. `rest` has no `return`, so a loop in
    // one part's `restore` cannot close `pieces` while later parts still have to read from it.
    const rest = { [Symbol.iterator]: () => ({ next: () => iterator.next() }) };
    const next = (): Uint8Array => {
      const { done, value } = iterator.next();
      if (done === true)
        throw new Error('the snapshot ends too early, or is not that of a machine made by defineMachine');
      return value;
    };
    const version = this.#readHead(next());
    const fields = JSON.parse(Buffer.from(next()).toString()) as string[];
    this.kept.restore(next);
    this.keys.restore(next);
    this.timers.restore(iterator);
    this.logs.restore(rest);
    this.events.declare();
    const past = version > this.#definition.version ? rollbackTargetOf(this.#definition, version, this.kept) : null;
    // In a rollback, skip the pieces of the newer state instead of restoring it. The code that is being rolled back may
    // have made that state too large for the memory.
    if (past !== null) for (const _ of rest);
    const found = past ?? { store: Store.restore(rest), version, fields };
    if (version < this.#definition.version) this.kept.keep(found, change?.from ?? null);
    const adopted = adopt(found, this.#definition, this.#fields);
    if (past !== null)
      rollBackState(
        this.#definition,
        version,
        { ...past, store: adopted.store },
        this.kept,
        this.timers.pending(),
        change,
      );
    this.store = adopted.store;
    this.misfit = adopted.misfit;
  }

  /** Checks the first piece of a snapshot, restores the checksum of events, and returns the version of the state. */
  #readHead(piece: Uint8Array): number {
    if (piece.length < 4 || u32At(piece, 0) !== MAGIC)
      throw new Error(
        'the state is not that of a machine made by defineMachine; give this machine a cluster of its own',
      );
    const head = new ByteReader(piece, 4);
    checkRuntime(head.u8(), 'the state was written by');
    const name = head.ascii(CALL_NAME);
    const version = head.u32();
    if (name !== this.#definition.name)
      throw new Error(`the state belongs to the machine ${name}, and this code is named ${this.#definition.name}`);
    this.events.checksum = head.u32();
    return version;
  }
}
