/**
 * Holds the parts of a typed state machine's replicated state: the user's state (`store`), timers, idempotency keys,
 * named logs, and the kept states, which are the states from before migrations. The class freezes, writes and restores
 * the snapshot of these parts, and computes their digest. Of the named logs, the digest covers only the emitted events.
 * Migrations and rollbacks also start in `restore`, because a code upgrade works by restoring the old code's snapshot
 * into the new code.
 *
 * A snapshot is a sequence of byte arrays, called pieces:
 * 1. `u32 MAGIC`, `u8` runtime version, the machine's name, `u32` version of the state, `u32` checksum of the events.
 *    If the snapshot has trace contexts, a `u8` 1 follows. The history of the code comes last
 *    (code-history.ts). It never begins with that byte.
 * 2. A JSON array with the names of the top-level fields that the machine's `state()` declares. From runtime 6 on, a
 *    piece with the placement follows (../../placement/format.ts).
 * 3. The pieces of the trace contexts, if there are any. They are no part of the state, and the digest leaves them out.
 * 4. The pieces of the kept states, the idempotency keys, the timers, the named logs and the store, in this order.
 */

import { hash } from 'node:crypto';
import type { CodeChange } from '../../../node/machine/contract.ts';
import { frozenValue, joinFrozen, snapshotOf } from '../../../node/machine/freezing/pieces.ts';
import type { FrozenState } from '../../../node/machine/frozen-state.ts';
import { ByteReader, u32At } from '../../../wire/byte-reader.ts';
import * as codec from '../../../wire/codec.ts';
import { LogTable } from '../../logs/state/table.ts';
import { PLACEMENT, type Placement, UNPLACED } from '../../placement/format.ts';
import { CALL_NAME } from '../format/calls.ts';
import { checkRuntime, RUNTIME_WITH } from '../format/runtimes.ts';
import { KeptStates } from '../rollback/kept-states.ts';
import { Recorder } from '../telemetry/recorder.ts';
import { TraceContexts } from '../telemetry/trace-contexts.ts';
import { TimerTable } from '../timers/table.ts';
import { Store } from '../values/index.ts';
import { CODES, CodeHistory } from './code-history.ts';
import { Events } from './events.ts';
import { IdempotencyKeys } from './keys.ts';
import { adopt, fieldsOf, initialStore } from './migrations.ts';
import { rollBackState, rollbackTargetOf } from './roll-back-state.ts';
import type { ConfiguredDefinition } from './settings.ts';

/** The first four bytes of a snapshot: "STYP" in ASCII. */
const MAGIC = 0x5059_5453;

const { ascii, struct, u8, u32 } = codec;
const HEAD_FIELDS = struct({ magic: u32, runtime: u8, name: ascii(CALL_NAME), version: u32, eventsChecksum: u32 });
const HAS_TRACES = 1;
/** The first piece of a snapshot. */
const HEAD = struct({ fixed: HEAD_FIELDS, rest: codec.rest }).convert(
  ({ fixed, rest }) => {
    const hasTraces = rest[0] === HAS_TRACES;
    return { ...fixed, hasTraces, codes: CODES.decode(rest.subarray(Number(hasTraces))) };
  },
  ({ hasTraces, codes, ...fixed }) => ({
    fixed,
    rest: Buffer.concat([hasTraces ? Uint8Array.of(HAS_TRACES) : new Uint8Array(0), CODES.encode(codes)]),
  }),
);
/** The second piece of a snapshot. */
const FIELDS = codec.rest.convert<readonly string[]>(
  (bytes) => JSON.parse(Buffer.from(bytes).toString()),
  (fields) => Buffer.from(JSON.stringify(fields)),
);

/** A snapshot whose first piece has been read as far as the version of the runtime that wrote it. */
interface OpenSnapshot {
  readonly runtime: number;
  /** The first piece. */
  readonly head: Uint8Array;
  /** The other pieces. */
  readonly iterator: Iterator<Uint8Array>;
}

/** Begins to read a snapshot. Throws unless it is that of a typed machine, with a runtime that this package supports. */
export function openSnapshot(pieces: Iterable<Uint8Array>): OpenSnapshot {
  const iterator = pieces[Symbol.iterator]();
  const head = nextPiece(iterator);
  if (head.length < 4 || u32At(head, 0) !== MAGIC)
    throw new Error('the state is not that of a machine made by defineMachine; give this machine a cluster of its own');
  const runtime = new ByteReader(head, 4).u8();
  checkRuntime(runtime, 'the state was written by');
  return { runtime, head, iterator };
}

function nextPiece(iterator: Iterator<Uint8Array>): Uint8Array {
  const { done, value } = iterator.next();
  if (done === true) throw new Error('the snapshot ends too early, or is not that of a machine made by defineMachine');
  return value;
}

export class Parts {
  /** The version of the runtime (bundle.ts). It selects behaviour and formats. */
  readonly runtime: number;
  readonly logs: LogTable;
  readonly traces: TraceContexts;
  readonly recorder: Recorder;
  readonly events: Events;
  readonly timers: TimerTable;
  readonly keys: IdempotencyKeys;
  readonly kept: KeptStates;
  readonly codes: CodeHistory;
  store: Store;
  /**
   * The reason to refuse a deploy, or null. `restore` sets a reason if a migration seems to be wrong or missing. This
   * field is not part of the replicated state.
   */
  misfit: string | null = null;
  #placement = UNPLACED;
  readonly #fields: readonly string[];
  readonly #definition: ConfiguredDefinition;

  constructor(definition: ConfiguredDefinition, runtime: number) {
    this.#definition = definition;
    this.runtime = runtime;
    this.logs = new LogTable(runtime >= RUNTIME_WITH.logsVersion8 ? 8 : runtime >= RUNTIME_WITH.logsVersion7 ? 7 : 6);
    this.traces = new TraceContexts(this.logs);
    this.timers = new TimerTable(() => this.logs.ledger.admitsCopies);
    this.events = new Events(this.logs, definition.events, this.traces);
    this.timers.watcher = this.traces;
    this.recorder = new Recorder(definition, this.traces, () => this.store);
    this.keys = new IdempotencyKeys(definition);
    this.kept = new KeptStates(definition.rollback);
    this.codes = new CodeHistory(definition.version);
    this.store = initialStore(definition);
    this.#fields = fieldsOf(this.store);
  }

  get placement(): Placement {
    return this.#placement;
  }

  /** Applies the command `place`. Each table that the machine fills by itself takes its size from the memory. */
  place(placement: Placement): void {
    this.#placement = placement;
    for (const table of [this.keys, this.kept, this.traces, this.logs.streams]) table.fitInto(placement.memoryBytes);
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

  freeze(): FrozenState {
    return joinFrozen([this.#freezeAllButStore(), this.store.freeze()]);
  }

  *snapshot(): Generator<Uint8Array, void> {
    yield* snapshotOf(() => this.#freezeAllButStore());
    yield* this.store.snapshot();
  }

  #freezeAllButStore(): FrozenState {
    const { kept, keys, timers, logs } = this;
    return joinFrozen([this.#freezeHead(), kept.freeze(), keys.freeze(), timers.freeze(), logs.freeze()]);
  }

  /** Freezes what comes before the kept states. */
  #freezeHead(): FrozenState {
    const { runtime } = this;
    const { name, version } = this.#definition;
    const hasTraces = !this.traces.isEmpty;
    const { codes } = this.codes;
    const head = { magic: MAGIC, runtime, name, version, eventsChecksum: this.events.checksum, hasTraces, codes };
    const parts = [frozenValue('the head', HEAD, head), frozenValue('the names of the fields', FIELDS, this.#fields)];
    if (runtime >= RUNTIME_WITH.placement) parts.push(frozenValue('the placement', PLACEMENT, this.#placement));
    return joinFrozen(hasTraces ? [...parts, this.traces.freeze()] : parts);
  }

  /**
   * Restores a snapshot. A state of a lower version than this code's is migrated, and a state of a higher version is
   * rolled back. If this code cannot use the snapshot's state, throws an error that names the remedy.
   * The snapshot's runtime must not be newer than `this.runtime`.
   * @param change Given only in a code upgrade, where the old code has made the snapshot.
   */
  restore({ runtime, head, iterator: pieces }: OpenSnapshot, change?: CodeChange): void {
    const progressed = (timeLimits?: number): void => change?.progressed(timeLimits);
    // A `for…of` loop that stops early closes its iterator by calling `return`. `iterator` has no `return`, so a loop
    // in one part's `restore` cannot close it while later parts still have to read from it.
    const iterator: Iterator<Uint8Array> = {
      next() {
        progressed();
        return pieces.next();
      },
    };
    const rest = { [Symbol.iterator]: () => iterator };
    const next = (): Uint8Array => nextPiece(iterator);
    const { version, hasTraces } = this.#readHead(head);
    const fields = FIELDS.decode(next());
    if (runtime >= RUNTIME_WITH.placement) this.place(PLACEMENT.decode(next()));
    if (hasTraces) this.traces.restore(next);
    this.kept.restore(next);
    this.keys.restore(next);
    this.timers.restore(iterator);
    this.logs.restore(rest);
    this.events.declare();
    const past =
      version > this.#definition.version ? rollbackTargetOf(this.#definition, version, this.kept, change) : null;
    // In a rollback, skip the pieces of the newer state instead of restoring it. The code that is being rolled back may
    // have made that state too large for the memory.
    if (past !== null) for (const _ of rest);
    const found = past ?? { store: Store.restore(rest), version, fields };
    if (version < this.#definition.version) this.kept.keep(found, change?.from ?? null, progressed);
    const adopted = adopt(found, this.#definition, this.#fields, progressed);
    if (past !== null) rollBackState(this.#definition, version, { ...past, store: adopted.store }, this, change);
    this.store = adopted.store;
    this.misfit = adopted.misfit;
  }

  /**
   * Checks the first piece of a snapshot, restores the checksum of events and the history of the code, and returns the
   * version of the snapshot's state.
   */
  #readHead(piece: Uint8Array): { readonly version: number; readonly hasTraces: boolean } {
    const { name, version, eventsChecksum, hasTraces, codes } = HEAD.decode(piece);
    if (name !== this.#definition.name)
      throw new Error(`the state belongs to the machine ${name}, and this code is named ${this.#definition.name}`);
    this.events.checksum = eventsChecksum;
    this.codes.restore(codes);
    return { version, hasTraces };
  }
}
