/**
 * Takes a snapshot from the state that serves clients, while commands go on. This is possible for the
 * state machines whose store is part of this package: typed machines, named logs and the key-value store.
 *
 * 1. The state machine freezes its state between two entries (../../machine/frozen-state.ts).
 * 2. Its thread encodes the frozen state in slices, between commands (../../machine/slicer.ts). It also checks the
 *    encoded pieces against the digest that the live state had.
 * 3. The pieces that the last snapshot lacks go to the scribes, and are read back and compared with their hashes.
 *
 * No second copy of the state exists, and no command is applied twice. So nothing here shows whether this worker has
 * computed the *right* state, and a snapshot would spread a wrong state to all workers. The leader's state counts as
 * right, because clients have its answers. Any other worker must first match a digest that the leader has logged.
 */

import { NOTABLE_MILLIS, UNREPEATABLE_STATE } from '../../../base/alarms/kinds.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import type { SnapshotWriter } from '../../../net/rpc/snapshot-writer.ts';
import { type Described, listSnapshots } from '../../../net/rpc/snapshots.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { SnapshotPiece } from '../../../wire/snapshot-index.ts';
import type { FrozenLiveState } from '../../machine/host.ts';
import type { Slice, SliceOutcome } from '../../machine/tasks.ts';
import type { ReplayGuard } from '../replay/replay-guard.ts';
import type { RunningWorker } from '../running-worker.ts';
import { emptyLog } from './copies.ts';
import { type DutyCycle, REST_SHARE } from './duty-cycle.ts';
import { describe } from './shadow.ts';
import type { SnapshotStorage } from './storage.ts';

/**
 * The duration of a slice, which is the longest that a command waits for the snapshot. A slice is longer than `min`
 * only if the slice before it had to wait long for commands. Under full load, the snapshot would otherwise get hardly
 * any of the thread's time.
 */
const SLICE_MILLIS = { min: 2, max: 10 };
/** How long a learner waits for the leader's state hash. The leader logs one about a second after each change. */
const STATE_HASH_MILLIS = 5000;

/** Why no snapshot has come of a frozen state. */
type Setback = Exclude<SliceOutcome, Slice>;

interface Frozen {
  readonly state: FrozenLiveState;
  readonly described: Described;
  /** The index of the last command or code upgrade in the frozen state. */
  readonly changedAt: number;
  readonly isLeadersState: boolean;
}

export class FrozenSnapshot {
  readonly #worker: RunningWorker;
  readonly #guard: ReplayGuard;
  readonly #duty: DutyCycle;
  readonly #storage: SnapshotStorage;

  constructor(worker: RunningWorker, guard: ReplayGuard, duty: DutyCycle, storage: SnapshotStorage) {
    this.#worker = worker;
    this.#guard = guard;
    this.#duty = duty;
    this.#storage = storage;
  }

  /**
   * Stores and verifies a snapshot of all that this worker has applied. Resolves with null, and stores no snapshot, if
   * the state cannot be frozen, fails its check, or is not known to equal the leader's state.
   */
  takeIfConfirmed(): Promise<Snapshot | null> {
    return this.#take(true);
  }

  /** Like `takeIfConfirmed`, but also takes a state that may differ from the leader's. This is the last resort. */
  takeAnyway(): Promise<Snapshot | null> {
    return this.#take(false);
  }

  /** Whether this worker leads, and has applied all entries of earlier leaders, which include their state hashes. */
  get #isInCharge(): boolean {
    const { core, appliedTerm } = this.#worker.driver;
    return core.role === 'leader' && appliedTerm === core.term;
  }

  get #mayBeConfirmed(): boolean {
    const { host, driver } = this.#worker;
    if (this.#isInCharge) return true;
    const expectsStateHash = driver.clusterView.leader !== null;
    return host.asThread().hasDigest && (expectsStateHash || this.#guard.changedAt <= this.#guard.verifiedThrough);
  }

  async #take(mustBeConfirmed: boolean): Promise<Snapshot | null> {
    while (this.#worker.host.canFreeze && (this.#mayBeConfirmed || !mustBeConfirmed)) {
      const writer = await this.#storage.openWriter();
      try {
        const outcome = await this.#write(writer, mustBeConfirmed);
        if (outcome === null || !('kind' in outcome)) return outcome;
        // A code upgrade has replaced the state machine in the meantime. Begin again with the new one.
        if (outcome.kind !== 'interrupted') return this.#giveUp(outcome);
      } finally {
        writer.close();
      }
    }
    return null;
  }

  async #write(writer: SnapshotWriter, mustBeConfirmed: boolean): Promise<Snapshot | Setback | null> {
    const { previous } = writer;
    if (previous?.isWhole === true && previous.snapshot.id.index === this.#worker.driver.applied)
      return previous.snapshot;
    const frozen = await this.#freeze(writer.reusable);
    if (frozen === null) return null;
    const setback = await this.#copySlices(frozen.state, writer).finally(() => frozen.state.release());
    if (setback !== null) return setback;
    if (mustBeConfirmed && !frozen.isLeadersState) {
      if (!(await this.#guard.awaitVerified(frozen.changedAt, STATE_HASH_MILLIS))) return null;
      // The leader may have stored a later snapshot during the wait, as it does for a deploy. The scribes would then
      // drop this snapshot before it could be read back.
      const later = await this.#findCovering(frozen.described.id.index);
      if (later !== undefined) return later;
    }
    const snapshot = await this.#storage.finish(writer, frozen.described);
    await writer.verify();
    const fields = { index: snapshot.id.index, ...writer.counts };
    this.#worker.options.log.info(fields, 'the live state was written for a snapshot');
    return snapshot;
  }

  /** Returns an undamaged, verified snapshot that includes the entry `index`, if there is one. */
  async #findCovering(index: number): Promise<Snapshot | undefined> {
    const { options, members, signal } = this.#worker;
    const verified = await listSnapshots(options.access, members.scribeAddresses, signal);
    return verified.find(({ snapshot, isWhole }) => isWhole && snapshot.id.index >= index)?.snapshot;
  }

  #freeze(reusable: Uint8Array): Promise<Frozen | null> {
    const { driver, host } = this.#worker;
    return driver.live.whilePaused(async (base) => {
      if (base === null) throw emptyLog();
      const live = host.asThread();
      const state = await live.freeze(reusable);
      if (state === null) return null;
      assert(state.index === base.id.index, 'a paused state is at the last index that the applier has applied');
      const { changedAt } = this.#guard;
      return { state, described: describe(live, base), changedAt, isLeadersState: this.#isInCharge };
    });
  }

  /** Passes all slices to `writer`. The thread makes the next slice while one is written, but runs no further ahead. */
  async #copySlices(state: FrozenLiveState, writer: SnapshotWriter): Promise<Setback | null> {
    let askedAt = systemClock.now();
    let slice = await state.slice(SLICE_MILLIS.min);
    while (slice.kind === 'slice' && !slice.isLast) {
      const otherMillis = systemClock.now() - askedAt - slice.workMillis;
      await this.#duty.restAfter(slice.workMillis, otherMillis);
      askedAt = systemClock.now();
      const next = state.slice(this.#nextSliceMillis(otherMillis));
      next.catch(() => {}); // the error is thrown below, unless the writer fails first
      await writer.add(piecesOf(slice));
      slice = await next;
    }
    if (slice.kind !== 'slice') return slice;
    await writer.add(piecesOf(slice));
    return null;
  }

  /** `otherMillis` is how long the last slice was under way while the thread was not working on it. */
  #nextSliceMillis(otherMillis: number): number {
    return Math.min(SLICE_MILLIS.max, Math.max(SLICE_MILLIS.min, otherMillis / REST_SHARE));
  }

  #giveUp({ kind, reason }: Exclude<Setback, { kind: 'interrupted' }>): null {
    if (kind === 'noMemory')
      throw new ScriptoriumError('SNAPSHOT_REFUSED', `the worker has no memory left for a snapshot: ${reason}`);
    const what = "the worker's state has failed the check of its snapshot, so snapshots are rebuilt from the log";
    this.#worker.alarms.raise(UNREPEATABLE_STATE, what, { cause: new Error(reason), forMillis: NOTABLE_MILLIS });
    return null;
  }
}

function* piecesOf({ hashes, lengths, buffer }: Slice): Generator<SnapshotPiece, void> {
  let offset = 0;
  for (const [position, hash] of hashes.entries()) {
    const length = lengths[position] ?? null;
    yield { hash, bytes: length === null ? null : new Uint8Array(buffer, offset, length) };
    offset += length ?? 0;
  }
}
