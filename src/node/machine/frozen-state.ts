/**
 * The contract by which a snapshot is taken from the state that serves clients, while commands go on.
 *
 * A user's `snapshot` method reads the state as it is, so no command may run until the method has finished. The worker
 * therefore calls it on a second copy of the state. The built-in state machines need no second copy. They can *freeze*
 * their state: they keep the content of one moment readable, and copy a part only when a later command changes it.
 */

/** One piece of a frozen state's snapshot. */
export interface FrozenPiece {
  /**
   * Returns the bytes of the piece, as they were when the state was frozen. The call takes about a millisecond at most,
   * unless the piece holds one very large value. The caller must not change the bytes, and uses them only until its next
   * call into the state machine.
   *
   * The same `FrozenPiece` object always stands for the same bytes. So a part of the state that has not changed yields
   * the same object in the next snapshot, and the worker then need not call this method again.
   */
  bytes(): Uint8Array;
}

/** The state of one moment. Commands and queries may run between any two calls of its methods. */
export interface FrozenState {
  /**
   * Yields the pieces of the snapshot. `restore` accepts their bytes in this order. Called at most once. Each step takes
   * about a millisecond at most. The caller calls a piece's `bytes`, if at all, before it takes the next step.
   *
   * The iteration checks its own result. It decodes the bytes of the pieces, computes from them the digest of the state,
   * and throws at the latest in its last step if that is not the digest that the live state had when it was frozen. So a
   * change that the copy on write has missed fails the snapshot. An unchanged piece is checked only once.
   */
  pieces(): Iterable<FrozenPiece>;
  /** Ends the copying on write. Called exactly once, also when the snapshot is abandoned midway. */
  release(): void;
}
