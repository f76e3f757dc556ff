/**
 * Holds the encoded runs of one kept state (kept-states.ts) in little memory.
 *
 * A kept state may have a million runs, which only a rollback reads. Consecutive runs have much in common, such as the
 * command's name, the time and the shape of the input. So they are compressed in chunks. Snapshots contain the chunks as
 * they are, so that a restart or a deploy need not touch each run. No limit and no hash depends on the compressed bytes.
 * Workers with different versions of zlib therefore still have the same state.
 *
 * In a snapshot, `HEAD` comes first. Then each chunk is one piece: raw DEFLATE of runs, each after its length as a `u32`.
 */

import { crc32, deflateRawSync, inflateRawSync } from 'node:zlib';
import {
  frozenPieces,
  frozenValue,
  isSameData,
  pieceOf,
  wrongSnapshot,
} from '../../../node/machine/freezing/pieces.ts';
import type { FrozenPiece, FrozenState } from '../../../node/machine/frozen-state.ts';
import { ByteReader } from '../../../wire/byte-reader.ts';
import { ByteWriter } from '../../../wire/byte-writer.ts';
import * as codec from '../../../wire/codec.ts';

/** Compressing a chunk of this size holds up commands for about a millisecond. */
const CHUNK_BYTES = 64 * 1024;
/** A chunk ends with the run that fills it, and a run is not much larger than the largest value, of 16 MiB. */
const MAX_CHUNK_BYTES = 64 * 1024 * 1024;

const { bytes, struct, u32, u64 } = codec;
/** `open` has the newest runs, which are not compressed yet. */
const HEAD = struct({ count: u32, bytes: u64, checksum: u32, chunks: u32, open: bytes(u32) });

const NAME = 'the kept states';

/** The fields of `RecordedRuns` with the same names, as far as the check of a snapshot has come. */
interface Totals {
  readonly count: number;
  readonly bytes: number;
  readonly checksum: number;
}

/** The pieces of kept states and the chunks of runs that a snapshot has checked, each with the totals at its end. */
const checked = new WeakMap<Uint8Array, { readonly piece: FrozenPiece; readonly totals: Totals }>();

/** Yields a piece for each of the arrays, and returns the totals after them. `add` is called once for an array. */
function* checkOnce(
  arrays: readonly Uint8Array[],
  before: Totals,
  add: (totals: Totals, bytes: Uint8Array) => Totals,
): Generator<FrozenPiece, Totals> {
  let totals = before;
  for (const bytes of arrays) {
    const known = checked.get(bytes) ?? { piece: pieceOf(bytes), totals: add(totals, bytes) };
    checked.set(bytes, known);
    totals = known.totals;
    yield known.piece;
  }
  return totals;
}

const addPiece = (totals: Totals, piece: Uint8Array): Totals => ({
  ...totals,
  checksum: crc32(piece, totals.checksum),
});
const addChunk = (totals: Totals, chunk: Uint8Array): Totals => addRuns(totals, inflate(chunk));

function addRuns(totals: Totals, runs: Uint8Array): Totals {
  let { count, bytes, checksum } = totals;
  for (const run of runsIn(runs)) {
    count++;
    bytes += run.length;
    checksum = crc32(run, checksum);
  }
  return { count, bytes, checksum };
}

export class RecordedRuns {
  /** The number of runs. */
  count = 0;
  /** The size of the runs before compression. */
  bytes = 0;
  /** The CRC32 of the runs before compression, continued from the checksum of the kept state's pieces. */
  checksum = 0;
  readonly #chunks: Uint8Array[] = [];
  /** The newest runs, which are not compressed yet. Each follows its length, as a `u32`. */
  #open = new ByteWriter(1024);

  add(run: Uint8Array): void {
    this.#open.u32(run.length);
    this.#open.raw(run);
    this.count++;
    this.checksum = crc32(run, this.checksum);
    this.bytes += run.length;
    if (this.#open.length < CHUNK_BYTES) return;
    // The result of zlib may be a view of a larger buffer, so copy it.
    this.#chunks.push(new Uint8Array(deflateRawSync(this.#open.written(), { level: 1 })));
    this.#open = new ByteWriter(2 * CHUNK_BYTES);
  }

  /**
   * Freezes the runs, after the pieces of their kept state. One checksum covers both. Nothing needs a copy, because no
   * piece and no chunk ever changes, and `#open` only grows.
   */
  freeze(statePieces: readonly Uint8Array[]): FrozenState {
    const expected = { count: this.count, bytes: this.bytes, checksum: this.checksum };
    const chunks = this.#chunks.slice();
    const open = this.#open.written();
    return frozenPieces(function* () {
      const ofState = yield* checkOnce(statePieces, { count: 0, bytes: 0, checksum: 0 }, addPiece);
      yield* frozenValue(NAME, HEAD, { ...expected, chunks: chunks.length, open }).pieces();
      const ofChunks = yield* checkOnce(chunks, ofState, addChunk);
      if (!isSameData(addRuns(ofChunks, open), expected)) throw wrongSnapshot(NAME);
    });
  }

  /** Fills an empty list from the pieces that follow those of the kept state. */
  restore(next: () => Uint8Array): void {
    const { count, bytes, checksum, chunks, open } = HEAD.decode(next());
    this.count = count;
    this.bytes = bytes;
    this.checksum = checksum;
    this.#open.raw(open);
    while (this.#chunks.length < chunks) this.#chunks.push(new Uint8Array(next()));
  }

  /** Yields the runs in the order in which they were added. */
  *[Symbol.iterator](): Generator<Uint8Array, void> {
    for (const chunk of this.#chunks) yield* runsIn(inflate(chunk));
    yield* runsIn(this.#open.written());
  }
}

const inflate = (chunk: Uint8Array): Uint8Array => inflateRawSync(chunk, { maxOutputLength: MAX_CHUNK_BYTES });

function* runsIn(chunk: Uint8Array): Generator<Uint8Array, void> {
  for (const reader = new ByteReader(chunk); !reader.isAtEnd; ) yield reader.raw(reader.u32());
}
