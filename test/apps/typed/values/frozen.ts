/** Helpers for tests that take snapshots of a `Store` in pages. */
import type { Store } from '../../../../src/apps/typed/values/index.ts';
import type { FrozenPiece } from '../../../../src/node/machine/frozen-state.ts';

/** Takes a snapshot with no command in between. Returns the bytes of each piece, in order. */
export function snapshotOf(store: Store): Map<FrozenPiece, Buffer> {
  const frozen = store.freeze();
  try {
    return new Map(Array.from(frozen.pieces(), (piece) => [piece, Buffer.from(piece.bytes())]));
  } finally {
    frozen.release();
  }
}

export const piecesOf = (store: Store): Buffer[] => [...snapshotOf(store).values()];
