/** Takes snapshots from frozen states as a worker does, and checks a state machine's `freeze` against its own history. */
import assert from 'node:assert/strict';
import type { BuiltInStateMachine } from '../../src/node/machine/built-in-contract.ts';
import type { FrozenPiece, FrozenState } from '../../src/node/machine/frozen-state.ts';
import type { Random } from '../../src/tools/stress/random.ts';

/** Remembers the pieces of earlier snapshots, by their object and by their bytes. */
export class FrozenSnapshots {
  readonly #known = new WeakMap<FrozenPiece, Buffer>();
  readonly #stored = new Set<string>();
  /** Of the last snapshot: its size, the size of its new `FrozenPiece` objects, and the size of its unknown bytes. */
  last = { bytes: 0, encodedBytes: 0, storedBytes: 0, largestPiece: 0 };

  /**
   * Returns the bytes of all pieces, and releases the state.
   * @param between Runs between any two calls into the frozen state.
   * @param readsAgain Whether to ask a known piece for its bytes, which must not have changed.
   */
  take(frozen: FrozenState, between = (): void => {}, readsAgain = (): boolean => false): Buffer[] {
    const pieces: Buffer[] = [];
    const sizes = { bytes: 0, encodedBytes: 0, storedBytes: 0, largestPiece: 0 };
    try {
      between();
      for (const piece of frozen.pieces()) {
        between();
        const known = this.#known.get(piece);
        const bytes = known === undefined || readsAgain() ? Buffer.from(piece.bytes()) : known;
        assert.ok(known?.equals(bytes) ?? true, 'a piece stands for the same bytes');
        this.#known.set(piece, bytes);
        const text = bytes.toString('latin1');
        sizes.bytes += bytes.length;
        sizes.largestPiece = Math.max(sizes.largestPiece, bytes.length);
        if (known === undefined) sizes.encodedBytes += bytes.length;
        if (!this.#stored.has(text)) sizes.storedBytes += bytes.length;
        this.#stored.add(text);
        pieces.push(bytes);
        between();
      }
    } finally {
      frozen.release();
    }
    this.last = sizes;
    return pieces;
  }
}

/** Does one thing to a machine, such as applying a command, and returns what the machine has answered. */
export type Action = (machine: BuiltInStateMachine) => unknown;

interface Workload {
  readonly random: Random;
  create(): BuiltInStateMachine;
  /** Returns the next action. It may look at the live machine, and must do the same whenever it is repeated. */
  nextAction(live: BuiltInStateMachine): Action;
  /** Returns what queries show of the state. */
  observe(machine: BuiltInStateMachine): unknown;
  readonly rounds: number;
  /** The most actions between two snapshots. */
  readonly maxActions: number;
}

/**
 * Takes snapshots of a machine while actions go on between all steps. A machine that is restored from such a snapshot
 * must show what the live machine showed when it was frozen, and must answer all later actions as the live machine did.
 */
export function assertFreezes(workload: Workload, first = workload.create()): void {
  const { random, create, nextAction, observe, rounds, maxActions } = workload;
  const snapshots = new FrozenSnapshots();
  let live = first;
  let done: { action: Action; answer: unknown }[] = [];
  const act = (count: number): void => {
    for (let left = count; left > 0; left--) {
      const action = nextAction(live);
      done.push({ action, answer: action(live) });
    }
  };
  for (let round = 0; round < rounds; round++) {
    act(random.pick([0, 3, maxActions]));
    if (random.chance(0.3)) abandon(live.freeze!()!, random.integer(0, 12), () => act(2));
    const expected = observe(live);
    done = [];
    const actionsInStep = random.pick([0, 1, 4]);
    const pieces = snapshots.take(
      live.freeze!()!,
      () => act(actionsInStep),
      () => random.chance(0.3),
    );
    act(maxActions / 4);
    const restored = create();
    restored.restore!(pieces);
    assert.deepEqual(observe(restored), expected);
    for (const { action, answer } of done) assert.deepEqual(action(restored), answer);
    assert.deepEqual(observe(restored), observe(live));
    if (random.chance(0.2)) live = restored;
  }
}

function abandon(frozen: FrozenState, steps: number, between: () => void): void {
  const pieces = frozen.pieces()[Symbol.iterator]();
  for (let left = steps; left > 0; left--) {
    between();
    pieces.next();
  }
  frozen.release();
}

export const WRONG_SNAPSHOT = /the snapshot of .+ does not match the state that was frozen/;
