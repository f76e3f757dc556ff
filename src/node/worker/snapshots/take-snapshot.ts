/**
 * One attempt to take a snapshot of a state machine. The caller (snapshots.ts) lets the scribes drop old log entries
 * only if the attempt succeeds. The attempt takes the snapshot from the first of these sources that works:
 * 1. The frozen live state (frozen-snapshot.ts), if that state is known to be right.
 * 2. A temporary copy of the state, which is rebuilt from the log. At most one copy exists at a time.
 * 3. The live state, which serves clients. If that state cannot be frozen, it applies no entries meanwhile.
 *
 * Unless the state was frozen, the snapshot comes from a method `snapshot`, which may be a user's code. The attempt
 * then records how the original state behaves, and verifies that a state machine restored from the snapshot behaves
 * the same.
 */

import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { StateHash } from '../../machine/state-hash.ts';
import { EMPTY_QUERY } from '../../machine/tasks.ts';
import { type Copies, CopyDiffers, emptyLog, NoCopy, notRestored, type Rebuilt } from './copies.ts';
import { answersOf, type ExpectedBehaviour, FOLLOWING_BYTES, findFault, unlessItDies } from './expected-behaviour.ts';
import type { FrozenSnapshot } from './frozen-snapshot.ts';
import { describe } from './shadow.ts';
import type { Captured } from './small-state.ts';
import type { SnapshotStorage } from './storage.ts';

const POLL_MILLIS = 50;

interface Stored {
  readonly snapshot: Snapshot;
  /** The behaviour to verify the snapshot against; null if the snapshot is verified already. */
  readonly expected: ExpectedBehaviour | null;
}

export class SnapshotAttempt {
  readonly #copies: Copies;
  readonly #storage: SnapshotStorage;
  readonly #frozen: FrozenSnapshot;
  readonly #queries: readonly Uint8Array[];
  #cancelPoll: () => void = () => {};

  /**
   * `queries` are extra queries with which to verify the snapshot. If another worker has requested the snapshot, they
   * are queries that clients have sent to that worker.
   */
  constructor(copies: Copies, storage: SnapshotStorage, frozen: FrozenSnapshot, queries: readonly Uint8Array[]) {
    this.#frozen = frozen;
    this.#copies = copies;
    this.#storage = storage;
    this.#queries = queries;
  }

  /**
   * Resolves with a verified snapshot of all that this worker has applied. Rejects with SNAPSHOT_REFUSED if the
   * verification fails.
   * @param captured - A small state that was already serialized (small-state.ts). If given, it becomes the snapshot.
   */
  async run(captured?: Captured): Promise<Snapshot> {
    try {
      const { snapshot, expected } = await (captured === undefined ? this.#store() : this.#storeCaptured(captured));
      if (expected !== null) await this.#verify(snapshot, expected);
      return snapshot;
    } finally {
      this.#cancelPoll();
    }
  }

  async #store(): Promise<Stored> {
    const { driver, options } = this.#copies.worker;
    const confirmed = await this.#frozen.takeIfConfirmed();
    if (confirmed !== null) return { snapshot: confirmed, expected: null };
    try {
      return await this.#copies.withRebuilt((rebuilt) => this.#storeCopy(rebuilt));
    } catch (error) {
      if (!(error instanceof NoCopy)) throw error;
      // If the live state differs from the state rebuilt from the log, one of the two is wrong. The leader may still
      // snapshot its live state, because clients have seen the answers of that state. A learner may not, because its
      // snapshot could spread a wrong state.
      if (error.cause instanceof CopyDiffers && driver.core.role !== 'leader')
        throw new ScriptoriumError(
          'SNAPSHOT_REFUSED',
          `the state of this worker may be wrong: ${error.message}; request the snapshot from the leader`,
        );
      options.readiness.logFailedWork(
        'warn',
        { error: error.message },
        'the state cannot be rebuilt from the log; taking a snapshot of the live state instead',
      );
      const frozen = await this.#frozen.takeAnyway();
      return frozen === null ? await this.#storeLive() : { snapshot: frozen, expected: null };
    }
  }

  async #storeCopy({ copy, stateHash, start }: Rebuilt): Promise<Stored> {
    if (start?.id.index === stateHash.index) return { snapshot: start, expected: null };
    if (copy.base === null) throw emptyLog();
    const later = this.#later();
    const snapshot = await this.#storage.store(describe(copy.host, copy.base), copy.blocks());
    const queries = [...this.#queries, ...this.#copies.worker.driver.live.recentQueries, EMPTY_QUERY];
    const answers = await unlessItDies(answersOf(copy.host, queries));
    if (answers === null) return { snapshot, expected: { stateHash, later, answers: [], rehearsal: null } };
    await copy.catchUp((await later()).index);
    const commands = copy.lastCommands();
    const after = await unlessItDies(copy.rehearse(commands));
    return { snapshot, expected: { stateHash, later, answers, rehearsal: after && { commands, after } } };
  }

  /**
   * Stores a snapshot of the live state, and applies no entries while doing so. Also records the answers to some
   * queries, for the verification. It asks only queries that the live state has recently answered, because any other
   * query might crash the state machine that serves clients.
   */
  async #storeLive(): Promise<Stored> {
    const { live, worker } = this.#copies;
    const { snapshot, ...seen } = await worker.driver.live.whilePaused(async (base) => {
      if (base === null) throw emptyLog();
      const stateHash = await live.stateHash();
      assert(stateHash.index === base.id.index, 'a paused state is at the last index that the applier has applied');
      const answers = await answersOf(live, [...worker.driver.live.recentQueries]);
      return { stateHash, answers, snapshot: await this.#storage.store(describe(live, base), live.snapshot()) };
    });
    return { snapshot, expected: { ...seen, later: this.#later(), rehearsal: null } };
  }

  async #storeCaptured({ described, blocks, later, ...seen }: Captured): Promise<Stored> {
    assert(described.id.index === seen.stateHash.index, 'a captured state and its state hash are of the same index');
    assert(later.index >= seen.stateHash.index, 'the later state hash does not precede the snapshot');
    const snapshot = await this.#storage.store(described, blocks);
    return { snapshot, expected: { ...seen, later: async () => later, rehearsal: null } };
  }

  async #verify(snapshot: Snapshot, expected: ExpectedBehaviour): Promise<void> {
    const fault = await this.#copies.withEmpty(async (restored) => {
      try {
        await restored.restore(snapshot);
        return await findFault(restored, expected);
      } catch (error) {
        if (isScriptoriumError(error) && error.code === 'STATE_MACHINE_FAILED') return `fails (${error.message})`;
        throw error;
      }
    });
    if (fault !== null) throw notRestored(fault);
  }

  /**
   * Creates `ExpectedBehaviour.later`, which gives a state hash of the live state from after the snapshot.
   *
   * The first call of `later` computes the hash. The restored state must catch up to the hash's index, so the call must
   * not come too late. A timer therefore calls `later` when another FOLLOWING_BYTES of commands have been committed.
   */
  #later(): () => Promise<StateHash> {
    const { driver } = this.#copies.worker;
    const enough = driver.tally.commandBytes + FOLLOWING_BYTES;
    let stateHash: Promise<StateHash> | null = null;
    const later = (): Promise<StateHash> => {
      stateHash ??= this.#copies.liveStateHash();
      return stateHash;
    };
    const poll = (): void => {
      if (driver.tally.commandBytes < enough) this.#cancelPoll = systemClock.setTimer(POLL_MILLIS, poll);
      else later().catch(() => {}); // the next caller of `later` gets the same error
    };
    poll();
    return later;
  }
}
