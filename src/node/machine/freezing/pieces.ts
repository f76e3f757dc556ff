/** The simple kinds of frozen state (../frozen-state.ts), and the functions that combine frozen states and read them. */
import { ByteReader } from '../../../wire/byte-reader.ts';
import type { Codec } from '../../../wire/codec.ts';
import type { FrozenPiece, FrozenState } from '../frozen-state.ts';

/** The error of a frozen state whose check has failed. `name` says which part of the state it is, as in "the timers". */
export const wrongSnapshot = (name: string): Error =>
  new Error(`the snapshot of ${name} does not match the state that was frozen; this is a bug in scriptorium`);

/** Returns a piece for bytes that never change. */
export const pieceOf = (bytes: Uint8Array): FrozenPiece => ({ bytes: () => bytes });

/** Returns a frozen state for data that no command changes, and that therefore needs no copy on write. */
export const frozenPieces = (pieces: () => Iterable<FrozenPiece>): FrozenState => ({ pieces, release() {} });

/**
 * Returns a frozen state of one piece, for a part that is small enough to be copied at once. `value` is that copy: plain
 * data with exactly the fields of the codec. The check decodes the piece, and compares the result with `value`.
 */
export function frozenValue<Value>(name: string, codec: Codec<Value>, value: Value): FrozenState {
  return frozenPieces(() => {
    const bytes = codec.encode(value);
    if (!isSameData(codec.decode(bytes), value)) throw wrongSnapshot(name);
    return [pieceOf(bytes)];
  });
}

const NO_BYTES = [pieceOf(new Uint8Array(0))];
/** An empty piece. It marks the end of the rows for `readRows`. */
export const END_OF_ROWS = frozenPieces(() => NO_BYTES);

/** Yields the rows in the pieces that `next` returns, up to END_OF_ROWS. */
export function* readRows<Row>(next: () => Uint8Array, codec: Pick<Codec<Row>, 'read'>): Generator<Row, void> {
  for (let piece = next(); piece.length > 0; piece = next())
    for (const reader = new ByteReader(piece); !reader.isAtEnd; ) yield codec.read(reader);
}

/** Returns one frozen state with the pieces of all `parts`, in their order. */
export function joinFrozen(parts: readonly FrozenState[]): FrozenState {
  return {
    *pieces() {
      for (const part of parts) yield* part.pieces();
    },
    release() {
      for (const part of parts) part.release();
    },
  };
}

/**
 * Freezes a state, and yields a copy of the bytes of each piece. A state machine's `snapshot` method uses this, so that
 * it needs no writer of its own.
 */
export function* snapshotOf(freeze: () => FrozenState): Generator<Uint8Array, void> {
  const frozen = freeze();
  try {
    for (const piece of frozen.pieces()) yield new Uint8Array(piece.bytes());
  } finally {
    frozen.release();
  }
}

/** Compares plain data. A missing property equals an undefined property, and a Buffer equals a Uint8Array. */
export function isSameData(one: unknown, other: unknown): boolean {
  if (one === other) return true;
  if (typeof one !== 'object' || typeof other !== 'object' || one === null || other === null) return false;
  if (one instanceof Uint8Array) return other instanceof Uint8Array && Buffer.compare(one, other) === 0;
  if (Array.isArray(one))
    return Array.isArray(other) && one.length === other.length && one.every((item, at) => isSameData(item, other[at]));
  const fields = one as Record<string, unknown>;
  const otherFields = other as Record<string, unknown>;
  for (const name in fields) if (!isSameData(fields[name], otherFields[name])) return false;
  for (const name in otherFields) if (fields[name] === undefined && otherFields[name] !== undefined) return false;
  return true;
}
