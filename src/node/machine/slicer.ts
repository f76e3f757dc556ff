/**
 * Writes the snapshot of a frozen state (frozen-state.ts) in the thread that also applies commands.
 *
 * Encoding a large state takes seconds, and no command may wait that long. So the work is cut into *slices* of a few
 * milliseconds. The worker asks for each slice with a task of its own, which waits in the same queue as commands and
 * queries. The worker asks only as fast as the scribes store the slices, so that no slices pile up in memory.
 *
 * A slice has the hash of each piece, but has the bytes only of those pieces that the scribes do not have already. The
 * hash of a piece is remembered, so an unchanged part of the state is neither encoded nor hashed again.
 */
import { systemClock } from '../../base/clock.ts';
import { hashOfPiece, type PieceHash, unpackHashes } from '../../wire/snapshot-index.ts';
import { failedAllocationIn } from './failed-allocation.ts';
import type { FrozenPiece } from './frozen-state.ts';
import { textOf } from './result-writer.ts';
import type { FrozenRunner } from './runner.ts';
import type { FreezeTask, Slice, SliceOutcome, SliceTask } from './tasks.ts';

/** A slice ends before its time is up if it has this many bytes or pieces. */
const FULL_SLICE = { bytes: 512 * 1024, pieces: 4096 };
/** The hashes of reusable pieces are unpacked in steps of this many bytes. It is a multiple of the size of a hash. */
const UNPACKED_BYTES = 32 * 1024;

interface OpenSnapshot {
  /** The number of the task that has frozen the state. */
  readonly freezeRun: number;
  readonly frozen: FrozenRunner;
  readonly pieces: Iterator<FrozenPiece | Uint8Array>;
  /** The hashes of the pieces that the scribes have. The set is complete once `packed` is empty. */
  readonly reusable: Set<PieceHash>;
  packed: Uint8Array;
  readonly slice: SliceWriter;
}

export class Slicer {
  readonly #hashes = new WeakMap<FrozenPiece, PieceHash>();
  #open: OpenSnapshot | null = null;

  /** Takes over a frozen state, and releases it in `end`. */
  begin({ run, reusable }: FreezeTask, frozen: FrozenRunner): void {
    const pieces = frozen.pieces()[Symbol.iterator]();
    this.#open = { freezeRun: run, frozen, pieces, reusable: new Set(), packed: reusable, slice: new SliceWriter() };
  }

  /** Makes the next slice. The last slice releases the frozen state, and so does a failure. */
  next({ freezeRun, millis }: SliceTask): SliceOutcome {
    if (this.#open?.freezeRun !== freezeRun) return { kind: 'interrupted' };
    try {
      const slice = this.#fill(this.#open, millis);
      if (slice.isLast) this.end();
      return slice;
    } catch (error) {
      this.end();
      return { kind: failedAllocationIn(error) === null ? 'faulty' : 'noMemory', reason: textOf(error) };
    }
  }

  /** Releases the frozen state, if there is one. With `freezeRun`, releases only the state that this task has frozen. */
  end(freezeRun = this.#open?.freezeRun): void {
    const open = this.#open;
    if (open === null || open.freezeRun !== freezeRun) return;
    this.#open = null;
    open.pieces.return?.();
    open.frozen.release();
  }

  #fill(open: OpenSnapshot, millis: number): Slice {
    const { slice } = open;
    const since = systemClock.now();
    for (;;) {
      const isLast = !this.#step(open);
      const workMillis = systemClock.now() - since;
      if (isLast || workMillis >= millis || slice.isFull) return slice.take(isLast, workMillis);
    }
  }

  /** Does about a millisecond of work at most. Returns false if no work was left. */
  #step(open: OpenSnapshot): boolean {
    const { packed, reusable, pieces, slice } = open;
    if (packed.length > 0) {
      for (const hash of unpackHashes(packed.subarray(0, UNPACKED_BYTES))) reusable.add(hash);
      open.packed = packed.subarray(UNPACKED_BYTES);
      return true;
    }
    const { done, value: piece } = pieces.next();
    if (done === true) return false;
    if (piece instanceof Uint8Array) {
      const hash = hashOfPiece(piece);
      slice.add(hash, reusable.has(hash) ? null : piece);
    } else this.#addFrozen(piece, reusable, slice);
    return true;
  }

  #addFrozen(piece: FrozenPiece, reusable: ReadonlySet<PieceHash>, slice: SliceWriter): void {
    const remembered = this.#hashes.get(piece);
    if (remembered !== undefined && reusable.has(remembered)) {
      slice.add(remembered, null);
      return;
    }
    const bytes = piece.bytes();
    const hash = hashOfPiece(bytes);
    if (remembered !== undefined && remembered !== hash)
      throw new Error('a part of the state that no command has changed has other bytes than in the last snapshot');
    this.#hashes.set(piece, hash);
    slice.add(hash, reusable.has(hash) ? null : bytes);
  }
}

/** Collects the pieces of one slice after another. It copies their bytes, because the state machine may reuse its buffers. */
class SliceWriter {
  readonly #hashes: PieceHash[] = [];
  readonly #lengths: (number | null)[] = [];
  #bytes: Uint8Array = new Uint8Array(0);
  #end = 0;

  get isFull(): boolean {
    return this.#end >= FULL_SLICE.bytes || this.#hashes.length >= FULL_SLICE.pieces;
  }

  add(hash: PieceHash, bytes: Uint8Array | null): void {
    this.#hashes.push(hash);
    this.#lengths.push(bytes?.length ?? null);
    if (bytes === null) return;
    const end = this.#end + bytes.length;
    if (end > this.#bytes.length) {
      const grown = Buffer.allocUnsafeSlow(Math.max(end, 2 * this.#bytes.length));
      grown.set(this.#bytes.subarray(0, this.#end));
      this.#bytes = grown;
    }
    this.#bytes.set(bytes, this.#end);
    this.#end = end;
  }

  /** Ends a slice. The slice gets a buffer of its own, which can be transferred to the worker's thread. */
  take(isLast: boolean, workMillis: number): Slice {
    const { buffer } = new Uint8Array(this.#bytes.subarray(0, this.#end));
    this.#end = 0;
    const hashes = this.#hashes.splice(0);
    return { kind: 'slice', hashes, lengths: this.#lengths.splice(0), buffer, isLast, workMillis };
  }
}
