/**
 * The states from before recent migrations, each with the runs that have followed it. They are part of the replicated state, so
 * they outlive whatever that does. In a snapshot, `HEAD` is followed by the pieces and then the runs of each state.
 */
import { crc32 } from 'node:zlib';
import type { Entry } from '../../../node/machine/entry.ts';
import * as codec from '../../../wire/codec.ts';
import { CALL_NAME, type Call } from '../format/calls.ts';
import type { RollbackBounds } from '../format/definition.ts';
import type { KeptStateStats, RollbackAnswer, RollbackReport, RollbackStats } from '../format/rollback.ts';
import { decodeValue, encodeValue, Store } from '../values/index.ts';
import { RUN, type Run, TEXT, Trace } from './trace.ts';

const { ascii, bytes, list, nullable, struct, u8, u32, u64 } = codec;

/** More than one, because the migration that is to fix a slip is written in a hurry. */
const MAX_STATES = 4;
const BYTES_PER_RUN = 256;
/** So that a small `maxCalls` leaves space for large inputs. */
const MIN_RUN_BYTES = 16 * 1024 * 1024;
/** Whatever the old code's `keepMillis` is: the operator reads the report only after the rollback. */
const REPORT_MILLIS = 24 * 60 * 60 * 1000;

const HEAD = struct({
  states: list(
    u8,
    struct({
      version: u32,
      code: nullable(struct({ file: TEXT, hash: TEXT })),
      fields: list(u32, TEXT),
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
  /** A change of code has no clock, so this is null until the next command `expire`. */
  sinceMillis: number | null;
}

class KeptState implements Expiring {
  readonly version: number;
  readonly fields: readonly string[];
  readonly code: KeptStateStats['code'];
  sinceMillis: number | null = null;
  /** The snapshot of its store, which needs a fraction of the memory of the store. */
  readonly pieces: Uint8Array[] = [];
  /** Up to the next migration. In Latin-1: a short string needs a fraction of the memory of a Uint8Array. */
  readonly runs: string[] = [];
  /** How many runs of each name came after those. */
  readonly unrecorded = new Map<string, number>();
  pieceBytes = 0;
  runBytes = 0;
  checksum = 0;

  constructor(version: number, fields: readonly string[], code: KeptStateStats['code']) {
    this.version = version;
    this.fields = fields;
    this.code = code;
  }

  addPiece(piece: Uint8Array): void {
    this.pieces.push(new Uint8Array(piece));
    this.pieceBytes += piece.length;
    this.checksum = crc32(piece, this.checksum);
  }

  addRun(run: Uint8Array): void {
    this.runs.push(Buffer.from(run.buffer, run.byteOffset, run.length).toString('latin1'));
    this.runBytes += run.length;
    this.checksum = crc32(run, this.checksum);
  }

  count(name: string, count = 1): void {
    this.unrecorded.set(name, (this.unrecorded.get(name) ?? 0) + count);
  }
}

interface Versioned {
  readonly store: Store;
  readonly version: number;
  /** The top-level fields that its code has declared. */
  readonly fields: readonly string[];
}

/** A state from before a migration, and all that has followed it. */
export interface RollbackTarget extends Versioned {
  readonly runs: Iterable<Run>;
  readonly unrecorded: readonly (readonly [name: string, count: number])[];
}

export class KeptStates {
  readonly #options: Required<RollbackBounds>;
  /** The oldest first. */
  readonly #states: KeptState[] = [];
  /** The report of the last rollback. Nothing else lists the lost calls, so it must outlive a failover. */
  #last: (Expiring & { readonly report: Uint8Array }) | null = null;

  constructor(options: Required<RollbackBounds>) {
    this.#options = options;
  }

  get isEmpty(): boolean {
    return this.#states.length === 0;
  }

  get last(): RollbackAnswer['last'] {
    return this.#last && (decodeValue(this.#last.report) as RollbackReport<Uint8Array>);
  }

  /** The rollback that has just been made, as on the copy on which old code is tried. */
  get fresh(): RollbackAnswer['last'] {
    return this.#last?.sinceMillis === null ? this.last : null;
  }

  /** Called before the store is migrated. */
  keep({ version, fields, store }: Versioned, code: KeptStateStats['code']): void {
    this.#last = null;
    if (this.#options.keepMillis === 0) return;
    const state = new KeptState(version, fields, code);
    for (const piece of store.snapshot()) state.addPiece(piece);
    if (this.#states.push(state) > MAX_STATES) this.#states.shift();
  }

  /** Called before a run. Null unless it is to be recorded. */
  trace(entry: Entry): Trace | null {
    return this.#isRecording ? new Trace(entry) : null;
  }

  /** Called after a run that has taken effect. */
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
    if (this.#isRecording) newest?.addRun(RUN.encode(run));
    else newest?.count(run.name);
  }

  /** A copy of the state from before the last migration; null if it is not kept, or is larger. */
  newest(maxBytes: number): Versioned | null {
    const state = this.#states.at(-1);
    if (state === undefined || state.pieceBytes > maxBytes) return null;
    return { store: Store.restore(state.pieces), version: state.version, fields: state.fields };
  }

  /** Removes the state of this version, and all newer ones. Null if it is not kept. */
  take(version: number): RollbackTarget | null {
    const position = this.#states.findIndex((state) => state.version === version);
    if (position < 0) return null;
    const taken = this.#states.splice(position);
    const { pieces, fields } = taken[0] as KeptState;
    return {
      store: Store.restore(pieces),
      version,
      fields,
      runs: runsOf(taken),
      unrecorded: taken.flatMap(({ unrecorded }) => [...unrecorded]),
    };
  }

  wentBack(report: RollbackReport<Uint8Array>): void {
    this.#last = { sinceMillis: null, report: encodeValue(report) };
  }

  /** Starts the time of what is new, and drops what has had its time, unless a restore holds it. */
  expire(nowMillis: number, isHeld: boolean): void {
    for (const one of this.#expiring) one.sinceMillis ??= nowMillis;
    if (isHeld) return;
    const isOver = (one?: Expiring | null): boolean => one != null && (this.#until(one) as number) <= nowMillis;
    while (isOver(this.#states[0])) this.#states.shift();
    if (isOver(this.#last)) this.#last = null;
  }

  /** Null if there is nothing to tell. */
  stats(isHeld: boolean): RollbackStats | null {
    if (this.isEmpty && this.#last === null) return null;
    const times = this.#expiring.map((one) => this.#until(one)).filter((until) => until === null || !isHeld);
    return { kept: this.kept, nextMillis: times.length === 0 ? null : Math.min(...times.map((until) => until ?? 0)) };
  }

  get kept(): KeptStateStats[] {
    return this.#states.map((state) => ({
      version: state.version,
      code: state.code,
      untilMillis: this.#until(state),
      bytes: state.pieceBytes + state.runBytes,
      recorded: state.runs.length,
      unrecorded: [...state.unrecorded.values()].reduce((sum, count) => sum + count, 0),
    }));
  }

  digest(): string {
    return this.#states.map(({ checksum, sinceMillis, unrecorded }) => [checksum, sinceMillis, ...unrecorded]).join();
  }

  *snapshot(): Generator<Uint8Array, void> {
    const states = this.#states.map((state) => ({
      ...state,
      pieces: state.pieces.length,
      runs: state.runs.length,
      unrecorded: Array.from(state.unrecorded, ([name, count]) => ({ name, count })),
    }));
    yield HEAD.encode({ states, last: this.#last });
    for (const { pieces, runs } of this.#states) {
      yield* pieces;
      for (const run of runs) yield Buffer.from(run, 'latin1');
    }
  }

  restore(next: () => Uint8Array): void {
    const { states, last } = HEAD.decode(next());
    this.#last = last && { sinceMillis: last.sinceMillis, report: new Uint8Array(last.report) };
    for (const { version, fields, code, sinceMillis, pieces, runs, unrecorded } of states) {
      const state = new KeptState(version, fields, code);
      state.sinceMillis = sinceMillis;
      while (state.pieces.length < pieces) state.addPiece(next());
      while (state.runs.length < runs) state.addRun(next());
      for (const { name, count } of unrecorded) state.count(name, count);
      this.#states.push(state);
    }
  }

  get #isRecording(): boolean {
    const newest = this.#states.at(-1);
    if (newest === undefined || newest.unrecorded.size > 0) return false;
    const { maxCalls } = this.#options;
    return newest.runs.length < maxCalls && newest.runBytes < Math.max(MIN_RUN_BYTES, maxCalls * BYTES_PER_RUN);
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
  for (const { runs } of states) for (const run of runs) yield RUN.decode(Buffer.from(run, 'latin1'));
}
