/** Takes the snapshots of one incarnation, keeps count of those that fail, and lends out second copies of its state. */

import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import type { Index } from '../../../core/types.ts';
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
import type { Shadow } from './shadow.ts';
import { SmallState } from './small-state.ts';
import { SnapshotStorage } from './storage.ts';
import { SnapshotAttempt } from './take-snapshot.ts';

/** A snapshot hurries once the log has grown by this part of its bound meanwhile, to keep it within twice the bound. */
const URGENT_GROWTH = 1 / 4;

export class Snapshots {
  readonly #worker: RunningWorker;
  readonly #guard: ReplayGuard;
  readonly #stateHashWriter: StateHashWriter | null;
  readonly #delegation: Delegation;
  readonly #small = new SmallState();
  #turn: Promise<unknown> = Promise.resolve();
  #urgent = 0;
  /** The attempt that waits for its turn. It serves all who ask until then; one that has begun may be too old. */
  #next: Promise<Snapshot> | null = null;
  /** The failures in a row, and the entry that the last attempt was to cover. */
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
    return { lastError: this.#failed?.error ?? null, failures: this.#failed?.count ?? 0, logBytes };
  }

  /** Some worker has verified a snapshot up to this entry. That ends the failures of attempts that it covers. */
  verified(index: Index): void {
    if (this.#failed !== null && index >= this.#failed.index) this.#failed = null;
  }

  /**
   * Takes a snapshot here, with every write that was acknowledged before the call. Resolves when it is verified, and a
   * quorum has it. `queries` help to verify it.
   */
  async take(queries: readonly Uint8Array[] = []): Promise<Snapshot> {
    this.#check();
    const isUnsure = (await catchUp(this.#worker)) !== null;
    if (this.#guard.isUnconfirmed) await this.#stateHashWriter?.awaitTakeOver();
    const snapshot = await this.#takeNext(queries);
    if (!isUnsure) return snapshot;
    // Full disks commit nothing until a snapshot has freed them.
    const reason = await catchUp(this.#worker);
    if (reason === null) return await this.#takeNext(queries);
    const message = `a snapshot up to entry ${snapshot.id.index} was stored, but later writes may have been acknowledged (${reason.message}); take another one when the cluster serves`;
    throw new ScriptoriumError('NO_LEADER', message, { outcome: 'executed' });
  }

  /**
   * Resolves with a new, verified snapshot. A leader leaves the work to another worker if it can. `bytes`: about so much is
   * to be read.
   */
  async order(bytes: number, takeHere = (): Promise<Snapshot> => this.take()): Promise<Snapshot> {
    this.#check();
    const snapshot = await this.#delegation.take(bytes, takeHere);
    this.#failed = null;
    return snapshot;
  }

  /** Takes and verifies a snapshot of whatever this worker has applied. */
  takeApplied(): Promise<Snapshot> {
    return this.#takeNext([]);
  }

  /**
   * For a leader under a heavy load: takes a snapshot of what is applied, without rebuilding the state. Null if
   * `SmallState` declines.
   */
  takeSmall(): Promise<Snapshot | null> {
    return this.#inTurn(async () => {
      this.#check();
      const copies = this.#copies();
      // The usual way meets the same error, and reports it.
      const captured = await this.#small.capture(copies).catch(() => null);
      if (captured === null || this.#worker.driver.core.role !== 'leader') return null;
      return await this.#counted((storage) => new SnapshotAttempt(copies, storage, []).run(captured));
    });
  }

  /** Calls `use` with a second copy of the state that serves, which is thrown away afterwards. */
  withCopy<T>(use: (copy: Shadow) => Promise<T>): Promise<T> {
    return this.#forDryRun(async (copies) => {
      this.#check();
      try {
        return await copies.withRebuilt(({ copy }) => use(copy));
      } catch (error) {
        if (!(error instanceof NoCopy)) throw error;
        this.#worker.options.log.warn(
          { error: error.message },
          'the state cannot be rebuilt; copying the one that serves',
        );
        return await copies.withCloned(use);
      }
    });
  }

  /**
   * Calls `use` with a throw-away copy of the state that other code has built from the scribes. Rejects with `NoCopy` if
   * it differs.
   */
  withReplayed<T>(standIn: StandIn, use: (copy: Shadow) => Promise<T>): Promise<T> {
    return this.#forDryRun((copies) => copies.withRebuilt(({ copy }) => use(copy), standIn));
  }

  /** Calls `use` with a throw-away state machine that has no state yet. */
  withEmptyCopy<T>(use: (copy: Shadow) => Promise<T>): Promise<T> {
    return this.#forDryRun((copies) => copies.withEmpty(use));
  }

  /**
   * Copies run at a low priority and rest between their steps, so a busy host puts them off tenfold. They do not while `work`
   * runs: a deploy or a stop waits for it, perhaps with writes held. A copy that is ahead of it stops resting too.
   */
  async urgently<T>(work: () => Promise<T>): Promise<T> {
    this.#urgent++;
    try {
      return await work();
    } finally {
      this.#urgent--;
    }
  }

  /** Resolves when all work that was begun has ended. */
  async ended(): Promise<void> {
    await this.#turn;
  }

  #check(): void {
    const { host, driver } = this.#worker;
    // Which of the logs is right is for an operator to decide. A snapshot would decide it.
    if (driver.core.missingEntry !== null) throw driver.notLeader();
    if (host.canSnapshot) return;
    const message = `${host.machineName} has no \`snapshot\` and \`restore\`, so its state can only be built from the whole log`;
    throw new ScriptoriumError('SNAPSHOT_REFUSED', message);
  }

  #takeNext(queries: readonly Uint8Array[]): Promise<Snapshot> {
    const worker = this.#worker;
    this.#next ??= this.#inTurn(() => {
      this.#next = null;
      return this.#counted((storage) =>
        worker.host.copy === null
          ? new SnapshotAttempt(this.#copies(), storage, queries).run()
          : takeEngineSnapshot(worker, worker.host.copy, storage),
      );
    });
    return this.#next;
  }

  /** Makes one attempt, and counts it if it fails. */
  async #counted(attempt: (storage: SnapshotStorage) => Promise<Snapshot>): Promise<Snapshot> {
    const index = this.#worker.driver.applied;
    this.#guard.checkMaySnapshot(); // not counted: nothing is wrong with the snapshots
    try {
      this.#check();
      const snapshot = await SnapshotStorage.marking(this.#worker, async (storage) => {
        const verified = await attempt(storage);
        this.#guard.checkMaySnapshot(); // it may have later entries than were applied at first
        return verified;
      });
      this.#failed = null;
      return snapshot;
    } catch (error) {
      const text = isScriptoriumError(error) ? `${error.code}: ${error.message}` : String(error);
      this.#failed = { error: text, count: (this.#failed?.count ?? 0) + 1, index };
      throw error;
    }
  }

  #copies(): Copies {
    const urgentBytes = URGENT_GROWTH * (this.status.logBytes ?? Number.POSITIVE_INFINITY);
    return new Copies(this.#worker, urgentBytes, () => this.#urgent > 0);
  }

  #forDryRun<T>(work: (copies: Copies) => Promise<T>): Promise<T> {
    return this.urgently(() => this.#inTurn(() => work(this.#copies())));
  }

  /** There is one second copy of the state machine at a time, since it needs the memory of the state again. */
  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const turn = this.#turn.then(() => {
      this.#worker.signal.throwIfAborted();
      return work();
    });
    this.#turn = turn.catch(() => {});
    return turn;
  }
}

/** Stores a snapshot of an engine, and reads it back. The engine checks that it can load what it gives out. */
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
      // Reading checks each block against the checksum that it had here.
    }
    return snapshot;
  } finally {
    signal.removeEventListener('abort', end);
    end();
  }
}

/** A leader's copy waits for a commit, which may never come. */
function copyUnlessAborted(makeCopy: () => Promise<StateCopy>, signal: AbortSignal): Promise<StateCopy> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    signal.addEventListener('abort', abort);
    makeCopy()
      .then((copy) => (signal.aborted ? copy.close() : resolve(copy)), reject)
      .finally(() => signal.removeEventListener('abort', abort));
  });
}

/** A worker has this long, and a second more for so many bytes. Then the leader begins too, and the first one counts. */
const ALLOWED_MILLIS = 10_000;
const BYTES_PER_SECOND = 4 * 1024 * 1024;
/** A worker that was too slow is not asked for so long. */
const SHUNNED_MILLIS = 600_000;
const MAX_QUERY_BYTES = 4096;

/** Has another worker take a snapshot, since that costs memory and time. No other worker can keep a leader from getting one. */
class Delegation {
  readonly #worker: RunningWorker;
  /** Until when each worker is not asked, by address. */
  readonly #shunned = new Map<string, number>();

  constructor(worker: RunningWorker) {
    this.#worker = worker;
  }

  /** `bytes`: size of the last snapshot and the log after it. Rejects with the error of `takeHere`. */
  async take(bytes: number, takeHere: () => Promise<Snapshot>): Promise<Snapshot> {
    const { signal } = this.#worker;
    const addresses = await this.#eligibleLearners();
    const ending = new AbortController();
    const theirs = this.#askInTurn(addresses, ending.signal);
    let cancel = (): void => {};
    const late = new Promise<null>((resolve) => {
      cancel = systemClock.setTimer(ALLOWED_MILLIS + (1000 * bytes) / BYTES_PER_SECOND, () => resolve(null));
    });
    const end = (): void => ending.abort();
    signal.addEventListener('abort', end);
    try {
      const inTime = await Promise.race([theirs, late]);
      if (inTime !== null) return inTime;
      const own = takeHere();
      return await Promise.race([own, theirs.then((snapshot) => snapshot ?? own)]);
    } finally {
      signal.removeEventListener('abort', end);
      cancel();
      end();
    }
  }

  /** The learners that serve, which one that has differed from a state hash does not; those with the fewest failures first. */
  async #eligibleLearners(): Promise<string[]> {
    const { peers, learners, host } = this.#worker;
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
      .toSorted((one, other) => one.status.snapshots.failures - other.status.snapshots.failures)
      .map(({ address }) => address);
  }

  /** Resolves with null if none of them can take one. */
  async #askInTurn(addresses: readonly string[], ending: AbortSignal): Promise<Snapshot | null> {
    const { options, driver, signal } = this.#worker;
    const queries = driver.live.recentQueries.filter(({ length }) => length <= MAX_QUERY_BYTES);
    for (const address of addresses) {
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
        options.log.warn({ address, error: String(error) }, 'another worker could not take a snapshot');
      }
    }
    return null;
  }
}
