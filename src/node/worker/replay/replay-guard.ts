/**
 * Detects that a worker's state has diverged. All workers must compute the same state from the same log, but a bug,
 * faulty memory or another version of Node.js can break that. So the leader logs a mark, an entry at which every worker
 * hashes its state, and then logs its own hash. Every worker compares the two. This is the only check for diverging
 * state, for all kinds of state machines and for engines.
 *
 * `StateHashWriter` and `EngineStateHashes` write the state hashes, and this file acts on them. On a difference, it
 * stops the worker before the state hash, raises an alarm, and keeps the state from becoming a snapshot. The worker
 * continues from a newer snapshot, or when an operator has the state hash skipped.
 *
 * A state hash has a checksum of the results, and a digest of the whole state if the state machine provides `digest`.
 * A mark also names the leader's version of Node.js. That version is said to have answered the commands that follow.
 */

import { DIVERGED_REPLAY, NOTABLE_MILLIS, REBUILT_ENGINE } from '../../../base/alarms/kinds.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { type Batch, type Index, isNamingCommand, lastIndex } from '../../../core/types.ts';
import { nodeMajorIn } from '../../machine/code.ts';
import { differenceOf, type StateHash } from '../../machine/state-hash.ts';
import type { DriverObserver } from '../driver.ts';
import type { EngineGuard, RunningWorker } from '../running-worker.ts';
import { askForSnapshot, askOtherVersionForSnapshot, NODE_MAJOR, runsUserCode } from './node-version.ts';

/**
 * Bounds of the doubling pause between a diverged worker's requests for a snapshot, which are costly for the leader.
 */
const ASK_MILLIS = { min: 5000, max: 300_000 };
/** The shortest delay before a worker with a diverged engine asks the leader for a snapshot. */
const REPAIR_MILLIS = 500;
/**
 * If an engine differs again and again, the leader spends at most this part of its time on snapshots that repair it.
 */
const REPAIR_SHARE = 1 / 10;

export class ReplayGuard implements DriverObserver, EngineGuard {
  readonly #worker: RunningWorker;
  /** Whether results may depend on the version of Node.js. False for engines and for this package's state machines. */
  readonly dependsOnNodeVersion: boolean;
  /** The version of Node.js that has answered the last applied entries; 0 if the log does not say. */
  answeredBy: number;
  /** Index of the last applied command or code upgrade; 0 if there was none since the state machine started. */
  changedAt: Index = 0;
  /** Like `changedAt`, but only for entries that another version of Node.js has answered. */
  #foreignAt: Index = 0;
  /**
   * The first entry answered by another version whose effect on this state no digest has confirmed. Null if there is
   * none, or if this worker's version has since become the one that answers.
   */
  #unconfirmedFrom: Index | null = null;
  /** Index of the snapshot from which this state was restored; 0 if there was none. */
  readonly #start: Index;
  /** Up to this index, the state comes from a snapshot or has matched a state hash. */
  verifiedThrough: Index;
  /** This worker's own state hash at the last mark; null before the first mark. */
  marked: StateHash | null = null;
  /** State hashes that the state machine has computed at marks that `verify` has not seen yet. */
  #made: StateHash[] = [];
  #cancelAsking: (() => void) | null = null;

  constructor(worker: RunningWorker) {
    const { driver, options, alarms, host } = worker;
    const thread = host.copy === null ? host.asThread() : null;
    this.#worker = worker;
    this.dependsOnNodeVersion = runsUserCode(host);
    this.answeredBy = thread?.restoredNodeMajor ?? 0;
    this.#start = driver.applied;
    this.verifiedThrough = driver.applied;
    if (thread !== null) thread.onStateHashes = (stateHashes) => this.#made.push(...stateHashes);
    driver.observe(this);
    if (options.poison.divergence === null) return;
    alarms.raise(DIVERGED_REPLAY, options.poison.divergence);
    const repairMillis = Math.max(REPAIR_MILLIS, options.poison.nextRepairAt - systemClock.now());
    this.#askLater(thread === null ? repairMillis : ASK_MILLIS.min);
  }

  get followsOtherVersion(): boolean {
    return this.dependsOnNodeVersion && this.answeredBy !== 0 && this.answeredBy !== NODE_MAJOR;
  }

  /** Names the entries that another version has answered, and that no state hash covers; null if there are none. */
  get unverified(): string | null {
    return this.#foreignAt > this.verifiedThrough ? `entries ${this.verifiedThrough + 1} to ${this.#foreignAt}` : null;
  }

  /** Whether this state may differ from the state on the version that answered. Only a digest can rule that out. */
  get isUnconfirmed(): boolean {
    return this.#unconfirmedFrom !== null;
  }

  /** Throws SNAPSHOT_REFUSED if this state may be wrong, because a snapshot would spread it to all workers. */
  checkMaySnapshot(): void {
    const { divergence } = this.#worker.options.poison;
    if (divergence !== null) throw new ScriptoriumError('SNAPSHOT_REFUSED', `${divergence}; ask another worker`);
    if (!this.isUnconfirmed) return;
    const message = `this worker has computed entries ${this.#unconfirmedFrom} to ${this.#foreignAt} on another version of Node.js than has answered them; ask a worker on Node.js ${this.answeredBy}`;
    throw new ScriptoriumError('SNAPSHOT_REFUSED', message);
  }

  verify(batches: readonly Batch[]): void {
    const { driver } = this.#worker;
    for (const batch of batches) {
      const { kind, codeUpgrade, note, firstIndex } = batch;
      if (codeUpgrade !== undefined && isNamingCommand(codeUpgrade))
        this.answeredBy = nodeMajorIn(codeUpgrade) ?? this.answeredBy;
      else if (kind === 'command' || kind === 'codeUpgrade') this.#changed(batch);
      else if (note?.kind === 'mark') {
        this.answeredBy = note.nodeMajor;
        if (!this.followsOtherVersion) this.#unconfirmedFrom = null;
        this.marked = this.#made.find(({ index }) => index === firstIndex) ?? null;
      } else if (note?.kind === 'stateHash') this.#compare(note, firstIndex);
      else if (note?.kind === 'snapshot') this.#preferSnapshot(note.index);
      if (driver.isStopped) return;
    }
    if (this.#made.length > 0) this.#made = this.#made.filter(({ index }) => index > driver.applied);
  }

  engineDiffers(entry: Index, what: string): void {
    const { options } = this.#worker;
    if (options.poison.voidsStateHash(entry)) return;
    const why = `the engine differs from the state hash in entry ${entry} in ${what}`;
    // An engine's halt ends by itself within seconds. This alarm lasts longer, so that an operator notices the event.
    options.alarms.raise(REBUILT_ENGINE, why, { forMillis: NOTABLE_MILLIS });
    this.#stopBefore(entry, why);
  }

  stopped(): void {
    this.#cancelAsking?.();
  }

  #stopBefore(entry: Index, why: string): void {
    const { options, restart } = this.#worker;
    options.poison.diverged(entry, why, this.#start);
    restart(new ScriptoriumError('HALTED', why), entry);
  }

  #askLater(afterMillis: number): void {
    const { driver } = this.#worker;
    this.#cancelAsking = systemClock.setTimer(afterMillis, async () => {
      const leader = driver.otherLeader?.identity.address;
      if (leader !== undefined) await this.#askLeaderForSnapshot(leader);
      if (!driver.isStopped)
        this.#askLater(leader === undefined ? afterMillis : Math.min(2 * afterMillis, ASK_MILLIS.max));
    });
  }

  /**
   * Asks the leader for a snapshot if that is the remedy: for an engine, which need not be deterministic, and for a
   * leader on another version of Node.js. Any other divergence is a fault that needs an operator. Never rejects: the
   * leader's status shows a failed snapshot.
   */
  async #askLeaderForSnapshot(leader: string): Promise<void> {
    const { host, options, signal } = this.#worker;
    if (this.dependsOnNodeVersion) await askOtherVersionForSnapshot(leader, options.access, signal);
    if (host.copy === null) return;
    const began = systemClock.now();
    await askForSnapshot(leader, options.access, signal, []).catch(() => {});
    options.poison.nextRepairAt = began + (systemClock.now() - began) / REPAIR_SHARE;
  }

  /** Records that `batch` may have changed the state, and whether another version of Node.js has answered it. */
  #changed(batch: Batch): void {
    const { role, term } = this.#worker.driver.core;
    this.changedAt = lastIndex(batch);
    if (!this.followsOtherVersion || (role === 'leader' && batch.term === term)) return;
    this.#foreignAt = this.changedAt;
    this.#unconfirmedFrom ??= batch.firstIndex;
  }

  /** Compares the leader's state hash, logged in `entry`, with this worker's own. Stops the worker if they differ. */
  #compare(logged: StateHash, entry: Index): void {
    const { options, host } = this.#worker;
    // This worker has no hash of its own if the mark lies within the snapshot from which it started.
    if (this.marked?.index !== logged.index || options.poison.voidsStateHash(entry)) return;
    // After `upgrade-code --replay`, new code stands in for the old code on earlier entries. It must give the same
    // results there, but its digest only has to match from the upgrade on.
    const isStandIn = host.asThread().library.standIns.some(({ index }) => logged.index < index);
    const difference = differenceOf(logged, isStandIn ? { ...this.marked, digest: logged.digest } : this.marked);
    if (difference === null) {
      this.verifiedThrough = logged.index;
      if (logged.digest !== null && !isStandIn)
        this.#unconfirmedFrom = this.unverified === null ? null : logged.index + 1;
      return;
    }
    const versions = this.followsOtherVersion
      ? `Node.js ${this.answeredBy} has answered them, and this is Node.js ${NODE_MAJOR}`
      : 'it depends on more than the log';
    const why = `entries ${this.verifiedThrough + 1} to ${logged.index} do not give what the state hash in entry ${entry} says: the state machine ${difference}; ${versions}`;
    this.#stopBefore(entry, why);
  }

  /**
   * Restarts from the snapshot at `index` if it covers unconfirmed entries, since its state is the authoritative one.
   */
  #preferSnapshot(index: Index): void {
    const { options, restart } = this.#worker;
    const hasTried = options.needs >= index || options.poison.stuckAt !== null;
    if (this.#unconfirmedFrom === null || index < this.#unconfirmedFrom || hasTried) return;
    restart(new ScriptoriumError('RANGE_GONE', 'another version of Node.js has left its state in a snapshot'), index);
  }
}
