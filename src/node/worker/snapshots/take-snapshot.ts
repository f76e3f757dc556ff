/**
 * Stores a snapshot of a state machine, verifies it, and only then lets the scribes drop anything for it. There is never
 * more than one copy of the state besides the one that serves.
 */

import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { StateHash } from '../../machine/state-hash.ts';
import { EMPTY_QUERY } from '../../machine/tasks.ts';
import { type Copies, CopyDiffers, emptyLog, NoCopy, notRestored, type Rebuilt } from './copies.ts';
import { answersOf, type ExpectedBehaviour, FOLLOWING_BYTES, findFault, unlessItDies } from './expected-behaviour.ts';
import { describe } from './shadow.ts';
import type { Captured } from './small-state.ts';
import type { SnapshotStorage } from './storage.ts';

const POLL_MILLIS = 50;

interface Stored {
  readonly snapshot: Snapshot;
  /** Null if the snapshot was verified before. */
  readonly expected: ExpectedBehaviour | null;
}

export class SnapshotAttempt {
  readonly #copies: Copies;
  readonly #storage: SnapshotStorage;
  readonly #queries: readonly Uint8Array[];
  #cancelPoll: () => void = () => {};

  /** `queries`: some that clients have asked another worker. */
  constructor(copies: Copies, storage: SnapshotStorage, queries: readonly Uint8Array[]) {
    this.#copies = copies;
    this.#storage = storage;
    this.#queries = queries;
  }

  /** Resolves with a snapshot that has all that this worker has applied now. Rejects with SNAPSHOT_REFUSED if it is wrong. */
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
    try {
      return await this.#copies.withRebuilt((rebuilt) => this.#storeCopy(rebuilt));
    } catch (error) {
      if (!(error instanceof NoCopy)) throw error;
      // It is the leader whose answers clients have, so the state of another worker must not become that of all.
      if (error.cause instanceof CopyDiffers && driver.core.role !== 'leader')
        throw new ScriptoriumError(
          'SNAPSHOT_REFUSED',
          `this worker may have a wrong state: ${error.message}; ask the leader`,
        );
      options.log.warn(
        { error: error.message },
        'the state cannot be rebuilt; taking a snapshot of the one that serves',
      );
      return await this.#storeLive();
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

  /** The worker applies no entry meanwhile. Its state is asked only what it has answered before. */
  async #storeLive(): Promise<Stored> {
    const { live, worker } = this.#copies;
    const { snapshot, ...seen } = await worker.driver.live.whilePaused(async (base) => {
      if (base === null) throw emptyLog();
      const stateHash = await live.stateHash();
      const answers = await answersOf(live, [...worker.driver.live.recentQueries]);
      return { stateHash, answers, snapshot: await this.#storage.store(describe(live, base), live.snapshot()) };
    });
    return { snapshot, expected: { ...seen, later: this.#later(), rehearsal: null } };
  }

  async #storeCaptured({ described, blocks, later, ...seen }: Captured): Promise<Stored> {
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

  /** Returns `ExpectedBehaviour.later`. The state hash is made when it is first asked for, or when enough has followed. */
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
      else later().catch(() => {}); // reported when it is asked for
    };
    poll();
    return later;
  }
}
