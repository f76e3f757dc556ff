/**
 * Keeps what a typed state machine needs to roll back a migration.
 *
 * Before each migration, a snapshot of the user's state is kept here. Afterwards, every "run" is recorded (trace.ts). A
 * run is one execution of a command or timer that takes effect. To roll back, the old code restores the kept state and
 * replays the runs (runtime/roll-back-state.ts). A kept state expires after `rollback.keepMillis`. It is then dropped
 * by the `expire` command, which ../server/services.ts proposes.
 *
 * All of this is replicated state, so it survives restarts and failovers. In a snapshot of the state machine, a header
 * (`HEAD`) comes first. Each kept state follows, as its snapshot pieces and then its runs (recorded-runs.ts).
 */

import { crc32 } from 'node:zlib';
import type { BoundUse } from '../../../base/alarms/bounds.ts';
import type { Entry } from '../../../node/machine/entry.ts';
import { frozenValue, joinFrozen } from '../../../node/machine/freezing/pieces.ts';
import type { FrozenState } from '../../../node/machine/frozen-state.ts';
import * as codec from '../../../wire/codec.ts';
import { CALL_NAME, type Call } from '../format/calls.ts';
import type { RollbackBounds } from '../format/definition.ts';
import type { KeptStateStats, RollbackAnswer, RollbackReport } from '../format/rollback.ts';
import { hasLoneSurrogate } from '../values/format.ts';
import { decodeValue, encodeValue, Store } from '../values/index.ts';
import { type Progressed, perPiece } from '../values/progress.ts';
import { RecordedRuns } from './recorded-runs.ts';
import { RUN, type Run, TEXT, Trace } from './trace.ts';

const { ascii, bytes, list, nullable, struct, u8, u32, u64 } = codec;

/** Several states are kept, so that a rollback can undo several migrations, such as a faulty one and a failed fix. */
const MAX_STATES = 8;
/** The byte limit for the runs of one kept state is this value times the option `rollback.maxCalls`. */
const BYTES_PER_RUN = 256;
/** The byte limit for runs is never below this, so that a small `maxCalls` still leaves space for large inputs. */
const MIN_RUN_BYTES = 16 * 1024 * 1024;
/** The runs of one kept state take at most this share of the machine's memory, counted before their compression. */
const MEMORY_SHARE = 1 / 4;
/** How long the report of a rollback is kept. The operator needs time to read it, even if `keepMillis` is short. */
const REPORT_MILLIS = 24 * 60 * 60 * 1000;

/** No text in UTF-8 has this byte. */
const UTF16_MARK = 0xff;
/** The name of a field in UTF-8. UTF-8 cannot hold a lone surrogate, so such a name is UTF16_MARK and UTF-16LE. */
const FIELD = bytes(u32).convert(
  (name) => (name[0] === UTF16_MARK ? Buffer.from(name).toString('utf16le', 1) : Buffer.from(name).toString()),
  (name) =>
    hasLoneSurrogate(name)
      ? Buffer.concat([Uint8Array.of(UTF16_MARK), Buffer.from(name, 'utf16le')])
      : Buffer.from(name),
);

const HEAD = struct({
  states: list(
    u8,
    struct({
      version: u32,
      code: nullable(struct({ file: TEXT, hash: TEXT })),
      fields: list(u32, FIELD),
      sinceMillis: nullable(u64),
      pieces: u32,
      runs: u32,
      unrecorded: list(u32, struct({ name: ascii(CALL_NAME), count: u64 })),
    }),
    MAX_STATES,
  ),
  last: nullable(struct({ sinceMillis: nullable(u64), report: bytes(u32) })),
});

interface Expiring {
  /**
   * The log timestamp at which the keeping period began; null until the next `expire` command sets it. It cannot be set
   * sooner, because kept states and rollback reports are created during a code upgrade, which sees no timestamp.
   */
  sinceMillis: number | null;
}

class KeptState implements Expiring {
  readonly version: number;
  readonly fields: readonly string[];
  readonly code: KeptStateStats['code'];
  sinceMillis: number | null = null;
  /** The state as the pieces of a snapshot, which need far less memory than a live `Store`. */
  readonly pieces: Uint8Array[] = [];
  /** The encoded runs between this state's migration and the next. */
  readonly runs = new RecordedRuns();
  /** The number of runs that were not recorded because a limit was reached, by the name of the command or timer. */
  readonly unrecorded = new Map<string, number>();
  pieceBytes = 0;

  constructor(version: number, fields: readonly string[], code: KeptStateStats['code']) {
    this.version = version;
    this.fields = fields;
    this.code = code;
  }

  addPiece(piece: Uint8Array): void {
    this.pieces.push(new Uint8Array(piece));
    this.pieceBytes += piece.length;
    this.runs.checksum = crc32(piece, this.runs.checksum);
  }

  count(name: string, count = 1): void {
    this.unrecorded.set(name, (this.unrecorded.get(name) ?? 0) + count);
  }
}

interface Versioned {
  readonly store: Store;
  readonly version: number;
  /** The top-level fields of the initial state that this version's `state()` returns. */
  readonly fields: readonly string[];
}

/** A state from before a migration, with all runs that have followed it. */
export interface RollbackTarget extends Versioned {
  readonly runs: Iterable<Run>;
  readonly unrecorded: readonly (readonly [name: string, count: number])[];
}

export class KeptStates {
  readonly #options: Required<RollbackBounds>;
  #memoryBytes = Number.POSITIVE_INFINITY;
  /** The kept states, oldest first. */
  readonly #states: KeptState[] = [];
  /** The encoded report of the last rollback. It is replicated, because nothing else lists the calls that were lost. */
  #last: (Expiring & { readonly report: Uint8Array }) | null = null;

  constructor(options: Required<RollbackBounds>) {
    this.#options = options;
  }

  fitInto(memoryBytes: number): void {
    this.#memoryBytes = memoryBytes;
  }

  get statesUse(): BoundUse {
    return { used: this.#states.length, limit: MAX_STATES };
  }

  /** The runs of the newest kept state. If they are large, the limit is how many runs of their average size fit. */
  get runsUse(): BoundUse {
    const { count = 0, bytes = 0 } = this.#states.at(-1)?.runs ?? {};
    const { maxCalls } = this.#options;
    if (count === 0) return { used: 0, limit: maxCalls };
    const fitting = Math.ceil((count * this.#maxRunBytes) / bytes);
    return { used: count, limit: this.#isRecording ? Math.min(maxCalls, fitting) : count };
  }

  get isEmpty(): boolean {
    return this.#states.length === 0;
  }

  get last(): RollbackAnswer['last'] {
    return this.#last && (decodeValue(this.#last.report) as RollbackReport<Uint8Array>);
  }

  /**
   * The report of a rollback that has only just happened, meaning that no `expire` command has been applied since.
   * Otherwise null. A dry run reads this to see whether the code upgrade under test has caused a rollback.
   */
  get fresh(): RollbackAnswer['last'] {
    return this.#last?.sinceMillis === null ? this.last : null;
  }

  /** Keeps a snapshot of `store`, which is about to be migrated. `code` names the code that last ran on it. */
  keep({ version, fields, store }: Versioned, code: KeptStateStats['code'], progressed?: Progressed): void {
    this.#last = null;
    if (this.#options.keepMillis === 0) return;
    const state = new KeptState(version, fields, code);
    for (const piece of perPiece(store.snapshot(), progressed)) state.addPiece(piece);
    if (this.#states.push(state) > MAX_STATES) this.#states.shift();
  }

  /** Returns a `Trace` to record the run that is about to start, or null if runs are not being recorded. */
  trace(entry: Entry): Trace | null {
    return this.#isRecording ? new Trace(entry) : null;
  }

  /** Records a run that has taken effect. If it has no trace, the run is only counted. */
  ran({ name, key, input }: Call, isTimer: boolean, entry: Entry, trace: Trace | null, result: Uint8Array): void {
    if (trace === null) {
      this.#states.at(-1)?.count(name);
      return;
    }
    const { index, timestampMillis } = entry;
    const { seeds, cancelled } = trace;
    this.record({ index, timestampMillis, seeds, isTimer, name, key, input, cancelled, sums: trace.sums(result) });
  }

  record(run: Run): void {
    const newest = this.#states.at(-1);
    if (this.#isRecording) newest?.runs.add(RUN.encode(run));
    else newest?.count(run.name);
  }

  /** Returns a copy of the state from before the last migration; null if none is kept, or if it exceeds `maxBytes`. */
  newest(maxBytes: number): Versioned | null {
    const state = this.#states.at(-1);
    if (state === undefined || state.pieceBytes > maxBytes) return null;
    return { store: Store.restore(state.pieces), version: state.version, fields: state.fields };
  }

  /**
   * Removes the kept state of `version` and all newer kept states. Returns the state of `version`, with the runs of all
   * the removed states. Returns null if no state of that version is kept.
   */
  take(version: number, progressed?: Progressed): RollbackTarget | null {
    const position = this.#states.findIndex((state) => state.version === version);
    if (position < 0) return null;
    const taken = this.#states.splice(position);
    const { pieces, fields } = taken[0] as KeptState;
    return {
      store: Store.restore(perPiece(pieces, progressed)),
      version,
      fields,
      runs: runsOf(taken),
      unrecorded: taken.flatMap(({ unrecorded }) => [...unrecorded]),
    };
  }

  /** Stores the report of a rollback that has just happened. */
  recordRollback(report: RollbackReport<Uint8Array>): void {
    this.#last = { sinceMillis: null, report: encodeValue(report) };
  }

  /**
   * Applies the `expire` command: starts the keeping period of new states and reports, and drops the expired ones.
   * `isHeld` is true during the hold that follows a restore from an archive. Nothing is dropped during that hold.
   */
  expire(nowMillis: number, isHeld: boolean): void {
    for (const one of this.#expiring) one.sinceMillis ??= nowMillis;
    if (isHeld) return;
    const isExpired = (item?: Expiring | null): boolean => item != null && (this.#until(item) as number) <= nowMillis;
    while (isExpired(this.#states[0])) this.#states.shift();
    if (isExpired(this.#last)) this.#last = null;
  }

  /** Returns when the next `expire` command is due, on the log's clock; null if none is needed. */
  nextExpiryMillis(isHeld: boolean): number | null {
    if (this.isEmpty && this.#last === null) return null;
    const times = this.#expiring.map((one) => this.#until(one)).filter((until) => until === null || !isHeld);
    return times.length === 0 ? null : Math.min(...times.map((until) => until ?? 0));
  }

  get kept(): KeptStateStats[] {
    return this.#states.map((state) => ({
      version: state.version,
      code: state.code,
      untilMillis: this.#until(state),
      bytes: state.pieceBytes + state.runs.bytes,
      recorded: state.runs.count,
      unrecorded: [...state.unrecorded.values()].reduce((sum, count) => sum + count, 0),
    }));
  }

  digest(): string {
    return this.#states.map(({ runs, sinceMillis, unrecorded }) => [runs.checksum, sinceMillis, ...unrecorded]).join();
  }

  freeze(): FrozenState {
    const head = frozenValue('the kept states', HEAD, this.#head());
    return joinFrozen([head, ...this.#states.map(({ pieces, runs }) => runs.freeze(pieces))]);
  }

  #head(): codec.ValueOf<typeof HEAD> {
    const states = this.#states.map(({ version, code, fields, sinceMillis, pieces, runs, unrecorded }) => ({
      version,
      code: code && { file: code.file, hash: code.hash },
      fields,
      sinceMillis,
      pieces: pieces.length,
      runs: runs.count,
      unrecorded: Array.from(unrecorded, ([name, count]) => ({ name, count })),
    }));
    return { states, last: this.#last && { ...this.#last } };
  }

  /** Reads the pieces that `freeze` has yielded. */
  restore(next: () => Uint8Array): void {
    const { states, last } = HEAD.decode(next());
    this.#last = last && { sinceMillis: last.sinceMillis, report: new Uint8Array(last.report) };
    for (const { version, fields, code, sinceMillis, pieces, unrecorded } of states) {
      const state = new KeptState(version, fields, code);
      state.sinceMillis = sinceMillis;
      while (state.pieces.length < pieces) state.addPiece(next());
      state.runs.restore(next);
      for (const { name, count } of unrecorded) state.count(name, count);
      this.#states.push(state);
    }
  }

  get #isRecording(): boolean {
    const newest = this.#states.at(-1);
    if (newest === undefined || newest.unrecorded.size > 0) return false;
    return newest.runs.count < this.#options.maxCalls && newest.runs.bytes < this.#maxRunBytes;
  }

  get #maxRunBytes(): number {
    return Math.min(Math.max(MIN_RUN_BYTES, this.#options.maxCalls * BYTES_PER_RUN), this.#memoryBytes * MEMORY_SHARE);
  }

  get #expiring(): readonly Expiring[] {
    return this.#last === null ? this.#states : [...this.#states, this.#last];
  }

  #until(one: Expiring): number | null {
    const keepMillis = one === this.#last ? REPORT_MILLIS : this.#options.keepMillis;
    return one.sinceMillis === null ? null : one.sinceMillis + keepMillis;
  }
}

function* runsOf(states: readonly KeptState[]): Generator<Run, void> {
  for (const { runs } of states) for (const run of runs) yield RUN.decode(run);
}
