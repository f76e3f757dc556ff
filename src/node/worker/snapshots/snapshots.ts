/**
 * The entry point for taking snapshots. The scribes delete the log entries that a snapshot replaces, so a faulty
 * snapshot would lose data permanently. Each snapshot is therefore verified before the scribes may use it.
 *
 * A typed machine, named logs and the key-value store keep their state in stores of this package. Their snapshot is
 * taken from the state that serves, and is verified by its digest and by reading it back (frozen-snapshot.ts). A
 * byte-level state machine has a user's `snapshot` and `restore`, which need more care:
 * 1. Rebuild a temporary copy of the state from the last snapshot and the log (copies.ts, shadow.ts).
 * 2. Store that copy's snapshot on a quorum of scribes (take-snapshot.ts, storage.ts).
 * 3. Restore the snapshot into a second copy, and check that both copies behave alike (expected-behaviour.ts).
 * 4. Mark the snapshot as verified on the scribes.
 *
 * scheduler.ts decides when a snapshot is due, and state-recovery.ts restores a snapshot when a worker starts. This
 * file runs the attempts one at a time, counts failures, and delegates the work to a learner if it can. It also
 * provides temporary copies of the state for dry runs.
 */

import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import type { Index } from '../../../core/types.ts';
import { isOrderlyClose } from '../../../net/links/transport/close-codes.ts';
import { isCorrupt } from '../../../net/rpc/blobs.ts';
import { listSnapshots, readSnapshot, requestSnapshot } from '../../../net/rpc/snapshots.ts';
import { connectTo, type PeerAnswer } from '../../../net/rpc/status-queries.ts';
import type { SnapshotsStatus, WorkerStatus } from '../../../net/status/status.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { StandIn } from '../../machine/programs/library.ts';
import type { StateCopy } from '../engine.ts';
import { DEFAULT_SNAPSHOT_LOG_BYTES } from '../options.ts';
import { computesAlike } from '../replay/node-version.ts';
import type { ReplayGuard } from '../replay/replay-guard.ts';
import type { StateHashWriter } from '../replay/state-hash-writer.ts';
import type { RunningWorker } from '../running-worker.ts';
import { catchUp } from './catch-up.ts';
import { Copies, NoCopy } from './copies.ts';
import { DutyCycle } from './duty-cycle.ts';
import { FrozenSnapshot } from './frozen-snapshot.ts';
import type { Shadow } from './shadow.ts';
import { SmallState } from './small-state.ts';
import { SnapshotStorage } from './storage.ts';
import { SnapshotAttempt } from './take-snapshot.ts';

/**
 * Work on a snapshot normally pauses between its steps. It stops pausing if the log grows too much in the meantime,
 * namely by this fraction of `snapshotLogBytes` (the option that says after how much log a snapshot is due).
 */
const URGENT_GROWTH = 1 / 4;

export class Snapshots {
  readonly #worker: RunningWorker;
  readonly #guard: ReplayGuard;
  readonly #stateHashWriter: StateHashWriter | null;
  readonly #delegation: Delegation;
  readonly #small = new SmallState();
  /** Resolves when all work that `#inTurn` has queued so far has ended. */
  #turn: Promise<unknown> = Promise.resolve();
  /** Number of unfinished calls of `urgently`. */
  #urgent = 0;
  /** Number of unfinished calls of `take` for which an operator or an application is waiting. */
  #requested = 0;
  /**
   * The queued attempt that has not begun yet, if any. New callers share it. They cannot share an attempt that is
   * already running, because that snapshot might not include their writes. `queries` collects the queries of all
   * callers, so that no caller gets a snapshot that was verified without its queries.
   */
  #next: { readonly snapshot: Promise<Snapshot>; readonly queries: (readonly Uint8Array[])[] } | null = null;
  /**
   * The last error, the number of consecutive failures, and the log index that the failed snapshot should have covered.
   * Null after a success.
   */
  #failed: { readonly error: string; readonly count: number; readonly index: Index } | null = null;

  constructor(worker: RunningWorker, guard: ReplayGuard, stateHashWriter: StateHashWriter | null) {
    this.#stateHashWriter = stateHashWriter;
    this.#guard = guard;
    this.#worker = worker;
    this.#delegation = new Delegation(worker);
  }

  get status(): SnapshotsStatus {
    const { host, options } = this.#worker;
    const { snapshotLogBytes = DEFAULT_SNAPSHOT_LOG_BYTES } = options;
    const logBytes = snapshotLogBytes > 0 && host.canSnapshot ? snapshotLogBytes : null;
    return {
      lastError: this.#failed?.error ?? null,
      failures: this.#failed?.count ?? 0,
      logBytes,
    };
  }

  /**
   * Records that some worker has stored a verified snapshot at `index`. That clears earlier failures up to that index.
   */
  verified(index: Index): void {
    if (this.#failed !== null && index >= this.#failed.index) this.#failed = null;
  }

  /**
   * Takes a snapshot on this worker, with every write that was acknowledged before the call. Resolves when the snapshot
   * is verified and a quorum has it.
   * A frozen state is written without rests, because the caller is waiting. Commands still run between its slices.
   */
  async take(): Promise<Snapshot> {
    this.#requested++;
    try {
      return await this.takeFor([]);
    } finally {
      this.#requested--;
    }
  }

  /**
   * Like `take`, but for another worker, and as background work.
   * @param queries Additional queries for the verification. The restored copy must answer them as the original does.
   */
  async takeFor(queries: readonly Uint8Array[]): Promise<Snapshot> {
    this.#check();
    const isUnsure = (await catchUp(this.#worker)) !== null;
    // If the previous leader ran another version of Node.js, this worker may have computed a different state, so
    // `#guard` refuses snapshots. If this worker now leads, the refusal ends once it has recorded its own version in
    // the log. Wait for that.
    if (this.#guard.isUnconfirmed) await this.#stateHashWriter?.awaitTakeOver();
    const snapshot = await this.#takeNext(queries);
    if (!isUnsure) return snapshot;
    // `catchUp` found no working leader, so the snapshot may lack some acknowledged writes. Perhaps the leader was
    // stuck because the scribes' disks were full. The snapshot lets the scribes free space, so try once more.
    const reason = await catchUp(this.#worker);
    if (reason === null) return await this.#takeNext(queries);
    const message = `a snapshot up to entry ${snapshot.id.index} was stored, but it may not include all acknowledged writes (${reason.message}); take another snapshot once the cluster has a working leader`;
    throw new ScriptoriumError('NO_LEADER', message, { outcome: 'executed' });
  }

  /**
   * Resolves with a new, verified snapshot. A leader delegates the work to a learner if it can.
   * @param bytes The estimated size of the last snapshot and the log after it. The learner must read that much, so its
   * time limit grows with this size.
   * @param takeHere Takes the snapshot on this worker. It is called if no learner delivers one in time.
   */
  async order(bytes: number, takeHere = (): Promise<Snapshot> => this.take()): Promise<Snapshot> {
    this.#check();
    const snapshot = await this.#delegation.take(bytes, takeHere);
    this.#failed = null;
    return snapshot;
  }

  /** Takes and verifies a snapshot of the entries that this worker has applied, without catching up first. */
  takeApplied(): Promise<Snapshot> {
    return this.#takeNext([]);
  }

  /**
   * Takes a snapshot by copying the live state (the one that serves clients) instead of rebuilding the state from the
   * log. A leader under a heavy load uses this method. Resolves with null if the state cannot be copied, for example
   * because it is too large (small-state.ts). The caller must then take the snapshot by another method.
   */
  takeSmall(): Promise<Snapshot | null> {
    return this.#inTurn(async () => {
      this.#check();
      const copies = this.#copies();
      // Ignore an error here. If it persists, the caller meets it again when it falls back to another method.
      const captured = await this.#small.capture(copies).catch(() => null);
      if (captured === null || this.#worker.driver.core.role !== 'leader') return null;
      return await this.#counted((storage) => this.#attempt(copies, storage, []).run(captured));
    });
  }

  /**
   * Calls `use` with a temporary copy of the state. The copy is rebuilt from the last snapshot and the log if possible,
   * and is otherwise cloned from the live state.
   */
  withCopy<T>(use: (copy: Shadow) => Promise<T>): Promise<T> {
    return this.#forDryRun(async (copies) => {
      this.#check();
      try {
        return await copies.withRebuilt(({ copy }) => use(copy));
      } catch (error) {
        if (!(error instanceof NoCopy)) throw error;
        this.#worker.options.readiness.logFailedWork(
          'warn',
          { error: error.message },
          'the state cannot be rebuilt from the log; copying the live state instead',
        );
        return await copies.withCloned(use);
      }
    });
  }

  /**
   * Rebuilds the state with new code from the scribes' snapshot and log, and calls `use` with this temporary copy.
   * Rejects with `NoCopy` if the rebuild fails, or if the copy differs from the live state.
   * @param standIn The code upgrade to test. The copy runs the new code wherever the log calls for the old code.
   */
  withReplayed<T>(standIn: StandIn, use: (copy: Shadow) => Promise<T>): Promise<T> {
    return this.#forDryRun((copies) => copies.withRebuilt(({ copy }) => use(copy), standIn));
  }

  /** Calls `use` with a throw-away state machine that has no state yet. */
  withEmptyCopy<T>(use: (copy: Shadow) => Promise<T>): Promise<T> {
    return this.#forDryRun((copies) => copies.withEmpty(use));
  }

  /**
   * Calls `work`. Until it ends, all temporary copies of the state run at full speed. Normally they have a low priority
   * and pause between steps, which can make them ten times slower. A copy that is already running stops pausing too.
   * Use this method when a deploy or a shutdown is waiting for the work.
   */
  async urgently<T>(work: () => Promise<T>): Promise<T> {
    this.#urgent++;
    try {
      return await work();
    } finally {
      assert(this.#urgent > 0, 'every urgent piece of work is counted until it ends');
      this.#urgent--;
    }
  }

  /** Resolves when all work that was begun has ended. */
  async ended(): Promise<void> {
    await this.#turn;
  }

  #check(): void {
    const { host, driver } = this.#worker;
    // If a committed entry is missing, the worker halts until an operator has decided which version of the log is
    // right. A snapshot would preempt that decision, because it would make this worker's version permanent.
    if (driver.core.missingEntry !== null) throw driver.notLeader();
    if (host.canSnapshot) return;
    const message = `${host.machineName} cannot take snapshots, because it does not implement \`snapshot\` and \`restore\`; its state can only be rebuilt from the whole log`;
    throw new ScriptoriumError('SNAPSHOT_REFUSED', message);
  }

  #takeNext(queries: readonly Uint8Array[]): Promise<Snapshot> {
    const worker = this.#worker;
    const attempt = (): Promise<Snapshot> => {
      assert(this.#next !== null, 'a shared attempt stays available until it begins');
      const all = this.#next.queries.flat();
      this.#next = null;
      return this.#counted((storage) =>
        worker.host.copy === null
          ? this.#attempt(this.#copies(), storage, all).run()
          : takeEngineSnapshot(worker, worker.host.copy, storage),
      );
    };
    this.#next ??= { snapshot: this.#inTurn(attempt), queries: [] };
    this.#next.queries.push(queries);
    return this.#next.snapshot;
  }

  /** Makes one attempt, and counts it if it fails. */
  async #counted(attempt: (storage: SnapshotStorage) => Promise<Snapshot>): Promise<Snapshot> {
    const index = this.#worker.driver.applied;
    this.#guard.checkMaySnapshot(); // outside the `try`: this refusal does not count as a failed snapshot
    try {
      this.#check();
      const take = (): Promise<Snapshot> =>
        SnapshotStorage.marking(this.#worker, async (storage) => {
          const verified = await attempt(storage);
          this.#guard.checkMaySnapshot(); // check again: the snapshot may include entries applied since the first check
          return verified;
        });
      // The scribes may have found damage in what the snapshot has reused. They now know, and it is written anew.
      const snapshot = await take().catch((error: unknown) => (isCorrupt(error) ? take() : Promise.reject(error)));
      this.#failed = null;
      return snapshot;
    } catch (error) {
      const text = isScriptoriumError(error) ? `${error.code}: ${error.message}` : String(error);
      this.#failed = { error: text, count: (this.#failed?.count ?? 0) + 1, index };
      throw error;
    }
  }

  #attempt(copies: Copies, storage: SnapshotStorage, queries: readonly Uint8Array[]): SnapshotAttempt {
    const duty = this.#duty(() => this.#urgent > 0 || this.#requested > 0);
    return new SnapshotAttempt(copies, storage, new FrozenSnapshot(this.#worker, this.#guard, duty, storage), queries);
  }

  #copies(): Copies {
    const isAwaited = (): boolean => this.#urgent > 0;
    return new Copies(this.#worker, this.#duty(isAwaited), isAwaited);
  }

  /** Returns a duty cycle that makes no pauses while `isAwaited` returns true, or once the log has grown too much. */
  #duty(isAwaited: () => boolean): DutyCycle {
    const { driver, options } = this.#worker;
    const urgentAt = driver.committedBytes + URGENT_GROWTH * (this.status.logBytes ?? Number.POSITIVE_INFINITY);
    return new DutyCycle(systemClock, {
      isUrgent: () => isAwaited() || driver.committedBytes > urgentAt,
      served: () => driver.committedBytes + options.metrics.reads,
    });
  }

  #forDryRun<T>(work: (copies: Copies) => Promise<T>): Promise<T> {
    return this.urgently(() => this.#inTurn(() => work(this.#copies())));
  }

  /**
   * Runs `work` after all earlier work has ended. This keeps two jobs from each holding a copy of the state at the same
   * time. A copy needs as much memory as the live state.
   */
  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const turn = this.#turn.then(() => {
      this.#worker.signal.throwIfAborted();
      return work();
    });
    this.#turn = turn.catch(() => {});
    return turn;
  }
}

/**
 * Stores a snapshot of an engine (an external server such as Redis), and reads it back. The snapshot is not restored as
 * a test here, because only the engine itself can check that it loads.
 */
async function takeEngineSnapshot(
  worker: RunningWorker,
  makeCopy: () => Promise<StateCopy>,
  storage: SnapshotStorage,
): Promise<Snapshot> {
  const { options, members, signal } = worker;
  const copy = await copyUnlessAborted(makeCopy, signal);
  const end = (): void => copy.close();
  signal.addEventListener('abort', end);
  try {
    const verified = await listSnapshots(options.access, members.scribeAddresses, signal);
    const covering = verified.find(({ snapshot, isWhole }) => isWhole && snapshot.id.index >= copy.base.id.index);
    if (covering !== undefined) return covering.snapshot;
    const snapshot = await storage.store({ ...copy.base, machine: worker.host.machineName, code: null }, copy.blocks());
    for await (const _ of readSnapshot(options.access, members.scribeAddresses, snapshot, signal)) {
      // Reading verifies each block against the checksum that this worker computed when it stored the block.
    }
    return snapshot;
  } finally {
    signal.removeEventListener('abort', end);
    end();
  }
}

/**
 * Calls `makeCopy`, but rejects as soon as `signal` aborts. On a leader, `makeCopy` waits for a commit that may never
 * happen.
 */
function copyUnlessAborted(makeCopy: () => Promise<StateCopy>, signal: AbortSignal): Promise<StateCopy> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    signal.addEventListener('abort', abort);
    makeCopy()
      .then((copy) => (signal.aborted ? copy.close() : resolve(copy)), reject)
      .finally(() => signal.removeEventListener('abort', abort));
  });
}

/**
 * A leader delegates its snapshots to a learner if it can (see `Delegation`). The learner's time limit is
 * ALLOWED_MILLIS, plus the time to read the last snapshot and the log at BYTES_PER_SECOND. When the limit has passed,
 * the leader starts a snapshot of its own, and uses whichever of the two is finished first.
 */
const ALLOWED_MILLIS = 10_000;
const BYTES_PER_SECOND = 4 * 1024 * 1024;
/** If the leader finishes first, it does not ask the slow learner again for this long. */
const SHUNNED_MILLIS = 600_000;
/** The leader sends its recent queries to the learner, for verifying the snapshot. It omits those above this size. */
const MAX_QUERY_BYTES = 4096;

/**
 * Lets a learner take the snapshot, to spare the leader the memory and time. If the learners fail or are slow, the
 * leader takes the snapshot itself.
 */
class Delegation {
  readonly #worker: RunningWorker;
  /** Maps the address of each slow worker to the time until which it is not asked. */
  readonly #shunned = new Map<string, number>();

  constructor(worker: RunningWorker) {
    this.#worker = worker;
  }

  /** Resolves with the first snapshot that is done. `bytes` is the size of the last snapshot and the log after it. */
  async take(bytes: number, takeHere: () => Promise<Snapshot>): Promise<Snapshot> {
    const { signal } = this.#worker;
    const addresses = await this.#eligibleLearners();
    const ending = new AbortController();
    const delegated = this.#askInTurn(addresses, ending.signal);
    let cancel = (): void => {};
    const late = new Promise<null>((resolve) => {
      cancel = systemClock.setTimer(ALLOWED_MILLIS + (1000 * bytes) / BYTES_PER_SECOND, () => resolve(null));
    });
    const end = (): void => ending.abort();
    signal.addEventListener('abort', end);
    try {
      const inTime = await Promise.race([delegated, late]);
      if (inTime !== null) return inTime;
      const own = takeHere();
      return await Promise.race([own, delegated.then((snapshot) => snapshot ?? own)]);
    } finally {
      signal.removeEventListener('abort', end);
      cancel();
      end();
    }
  }

  /**
   * Returns the addresses of the learners that are ready, and sure to compute the same state as this worker. Learners
   * with fewer failed snapshots come first.
   */
  async #eligibleLearners(): Promise<string[]> {
    const { peers, learners, host } = this.#worker;
    // Without a digest, no state hash shows that a learner's state is right. The learner would have to rebuild the
    // state from the log, which costs far more than freezing the leader's state.
    if (host.canFreeze && !host.asThread().hasDigest) return [];
    for (const [address, until] of this.#shunned) if (until <= systemClock.now()) this.#shunned.delete(address);
    const answers = await peers.workers(learners().filter((address) => !this.#shunned.has(address)));
    const isFit = ({ status }: PeerAnswer<WorkerStatus>): boolean => {
      try {
        if (!computesAlike(host, status)) return false;
        return status.notReady === null && status.snapshots.failures >= 0;
      } catch {
        return false; // its status is malformed
      }
    };
    return answers
      .filter(isFit)
      .toSorted((left, right) => left.status.snapshots.failures - right.status.snapshots.failures)
      .map(({ address }) => address);
  }

  /** Asks the workers for a snapshot, one after another. Resolves with null if none of them delivers one. */
  async #askInTurn(addresses: readonly string[], ending: AbortSignal): Promise<Snapshot | null> {
    const { options, driver, signal, learners } = this.#worker;
    const queries = driver.live.recentQueries.filter(({ length }) => length <= MAX_QUERY_BYTES);
    for (const address of addresses) {
      if (!learners().includes(address)) continue; // it has left while an earlier worker was asked
      try {
        const link = await connectTo(address, options.access);
        const close = (): void => link.close();
        if (ending.aborted || signal.aborted) close();
        ending.addEventListener('abort', close);
        return await requestSnapshot(link, queries).finally(close);
      } catch (error) {
        if (ending.aborted) {
          this.#shunned.set(address, systemClock.now() + SHUNNED_MILLIS);
          break;
        }
        const fields = { address, error: String(error) };
        if (isOrderlyClose(error)) options.log.info(fields, 'another worker stopped while it took a snapshot');
        else options.readiness.logFailedWork('warn', fields, 'another worker could not take a snapshot');
      }
    }
    return null;
  }
}
