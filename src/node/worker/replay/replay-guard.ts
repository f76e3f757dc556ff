/**
 * Detects that a worker's state has diverged. All workers must compute the same state from the same log, but a bug,
 * faulty memory or another version of Node.js can break that. So the leader logs a mark, an entry at which every worker
 * hashes its state. The leader then logs its own state hash, and every worker compares that with the one it computed.
 * This is the only check for diverging state, for all kinds of state machines and for engines.
 *
 * `StateHashWriter` and `EngineStateHashes` write the state hashes, and this file acts on them. If the hashes differ,
 * the worker stops applying just before the entry that holds the leader's hash. It raises an alarm, and takes no
 * snapshots of its state. The worker continues in one of two ways:
 * - It restores a snapshot that is newer than the one from which it started.
 * - An operator orders all workers to skip the entry with the leader's hash.
 *
 * Stopping restarts the state machine, so the divergence is recorded in `PoisonEntries`, which survives restarts.
 *
 * This file uses four terms:
 * - Entries are "verified" when the state hash at a later mark has matched. This may be weak evidence: some state
 *   hashes have only a checksum of the commands' results, and two different states can give the same results.
 * - Entries are "confirmed" when a digest of the whole state has matched too. A state hash has such a digest only if
 *   the state machine provides `digest`.
 * - A command is "answered by" the version of Node.js on which the leader computed the client's result. Each mark
 *   records the leader's major version, which holds for the commands after the mark.
 * - A command is "foreign" if that leader ran a different version than this worker. This worker may then compute a
 *   different state, so it takes no snapshot while any foreign command is unconfirmed.
 */

import { DIVERGED_REPLAY, NOTABLE_MILLIS, REBUILT_ENGINE } from '../../../base/alarms/kinds.ts';
import { setStallAwareTimeout, systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { type Batch, type Index, isNamingCommand, lastIndex } from '../../../core/types.ts';
import { nodeMajorIn } from '../../machine/code.ts';
import { differenceOf, type StateHash } from '../../machine/state-hash.ts';
import type { DriverObserver } from '../driver.ts';
import type { EngineGuard, RunningWorker } from '../running-worker.ts';
import { askForSnapshot, askOtherVersionForSnapshot, NODE_MAJOR, runsUserCode } from './node-version.ts';

/**
 * A diverged worker keeps asking the leader for a snapshot. Snapshots are costly, so the pause between two requests
 * doubles, within these bounds.
 */
const ASK_MILLIS = { min: 5000, max: 300_000 };
/** A new snapshot repairs a diverged engine. This is the shortest delay before the worker asks the leader for one. */
const REPAIR_MILLIS = 500;
/**
 * If an engine diverges repeatedly, the leader spends at most this fraction of its time on snapshots that repair it.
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
  /** Like `changedAt`, but only for foreign entries. */
  #foreignAt: Index = 0;
  /**
   * The index from which foreign entries are unconfirmed, or null if none are. Two events end the doubt about an entry:
   * - The digest at a later mark matches.
   * - A leader on this worker's version of Node.js logs a mark. That leader's state then counts as the right one.
   */
  #unconfirmedFrom: Index | null = null;
  /** Index of the snapshot from which this state was restored; 0 if there was none. */
  readonly #start: Index;
  /**
   * Whether the entries that `verify` has seen name the code. Before that, each worker runs its own code. Version 0.3.0
   * could log a mark that early, and its state hash holds for no other code.
   */
  #isNamed: boolean;
  /** Up to this index, the state comes from a snapshot or has matched a state hash. */
  verifiedThrough: Index;
  /** This worker's own state hash at the last mark; null before the first mark. */
  marked: StateHash | null = null;
  /** State hashes that the state machine has already computed, for marks that `verify` has not reached yet. */
  #made: StateHash[] = [];
  #cancelAsking: (() => void) | null = null;
  /** The callbacks of `awaitVerified`. They are called after each matching state hash, and when the worker stops. */
  readonly #awaiting = new Set<() => void>();

  constructor(worker: RunningWorker) {
    const { driver, options, alarms, host } = worker;
    const thread = host.copy === null ? host.asThread() : null;
    this.#worker = worker;
    this.dependsOnNodeVersion = runsUserCode(host);
    this.answeredBy = thread?.restoredNodeMajor ?? 0;
    this.#start = driver.applied;
    this.#isNamed = host.isNamed;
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

  /** Describes the range of foreign entries that no state hash has verified; null if there are none. */
  get unverified(): string | null {
    return this.#foreignAt > this.verifiedThrough ? `entries ${this.verifiedThrough + 1} to ${this.#foreignAt}` : null;
  }

  /** Whether this state may differ from that of a leader on another Node.js version. Only a digest can rule it out. */
  get isUnconfirmed(): boolean {
    return this.#unconfirmedFrom !== null;
  }

  /** Throws SNAPSHOT_REFUSED if this state may be wrong, because a snapshot would spread it to all workers. */
  checkMaySnapshot(): void {
    if (!this.#isNamed)
      throw new ScriptoriumError('SNAPSHOT_REFUSED', 'the log has no state to save yet; wait until the cluster serves');
    const { divergence } = this.#worker.options.poison;
    if (divergence !== null) throw new ScriptoriumError('SNAPSHOT_REFUSED', `${divergence}; ask another worker`);
    if (!this.isUnconfirmed) return;
    const message = `this worker applied entries ${this.#unconfirmedFrom} to ${this.#foreignAt} on a different version of Node.js than the leader that answered them; ask a worker on Node.js ${this.answeredBy}`;
    throw new ScriptoriumError('SNAPSHOT_REFUSED', message);
  }

  /**
   * Waits until the entries up to `index` are verified. Resolves with false if that takes more than `millis`. Rejects if
   * the worker stops or restarts first, as it does when a state hash differs.
   */
  async awaitVerified(index: Index, millis: number): Promise<boolean> {
    const { driver, signal } = this.#worker;
    await new Promise<void>((resolve) => {
      const end = (): void => {
        cancel();
        this.#awaiting.delete(check);
        resolve();
      };
      const check = (): void => {
        if (this.verifiedThrough >= index || signal.aborted || driver.isStopped) end();
      };
      const cancel = setStallAwareTimeout(systemClock, millis, end);
      this.#awaiting.add(check);
      check();
    });
    signal.throwIfAborted();
    return this.verifiedThrough >= index;
  }

  verify(batches: readonly Batch[]): void {
    const { driver } = this.#worker;
    for (const batch of batches) {
      const { kind, codeUpgrade, note, firstIndex } = batch;
      this.#isNamed ||= codeUpgrade !== undefined;
      if (codeUpgrade !== undefined && isNamingCommand(codeUpgrade))
        this.answeredBy = nodeMajorIn(codeUpgrade) ?? this.answeredBy;
      else if (kind === 'command' || kind === 'codeUpgrade') this.#changed(batch);
      else if (note?.kind === 'mark') {
        this.answeredBy = note.nodeMajor;
        if (!this.followsOtherVersion) this.#unconfirmedFrom = null;
        this.marked = this.#made.find(({ index }) => this.#isNamed && index === firstIndex) ?? null;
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
    // A worker with an engine recovers automatically within seconds. The alarm lasts longer, so that it gets noticed.
    options.alarms.raise(REBUILT_ENGINE, why, { forMillis: NOTABLE_MILLIS });
    this.#stopBefore(entry, why);
  }

  stopped(): void {
    this.#cancelAsking?.();
    for (const check of this.#awaiting) check();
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
   * Asks the leader for a snapshot, but only in the two cases in which a divergence is expected:
   * - This worker runs an engine, which need not be deterministic.
   * - The leader runs another version of Node.js.
   *
   * Any other divergence is a fault that needs an operator. Never rejects; if the snapshot fails, the leader's status
   * shows the failure.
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
    // An entry is not foreign if this worker has answered it itself, as the leader.
    if (!this.followsOtherVersion || (role === 'leader' && batch.term === term)) return;
    this.#foreignAt = this.changedAt;
    this.#unconfirmedFrom ??= batch.firstIndex;
  }

  /** Compares the leader's state hash, logged in `entry`, with this worker's own. Stops the worker if they differ. */
  #compare(logged: StateHash, entry: Index): void {
    const { options, host } = this.#worker;
    // Skip the comparison if this worker has no hash for that mark, as when it started from a later snapshot.
    if (this.marked?.index !== logged.index || options.poison.voidsStateHash(entry)) return;
    // After `upgrade-code --replay`, the new code "stands in" for the old code: it also applies the entries from before
    // the upgrade. It must give the same results for those entries. Its digest may differ, so ignore the digest.
    const isStandIn = host.asThread().library.standIns.some(({ index }) => logged.index < index);
    const difference = differenceOf(logged, isStandIn ? { ...this.marked, digest: logged.digest } : this.marked);
    if (difference === null) {
      this.verifiedThrough = logged.index;
      for (const check of this.#awaiting) check();
      if (logged.digest !== null && !isStandIn)
        this.#unconfirmedFrom = this.unverified === null ? null : logged.index + 1;
      return;
    }
    const versions = this.followsOtherVersion
      ? `the leader ran these entries on Node.js ${this.answeredBy}, but this worker runs Node.js ${NODE_MAJOR}`
      : 'it depends on something other than the log';
    const why = `applying entries ${this.verifiedThrough + 1} to ${logged.index} does not reproduce the state hash in entry ${entry}: the state machine ${difference}; ${versions}`;
    this.#stopBefore(entry, why);
  }

  /**
   * Called when the log announces a snapshot at `index`. If that snapshot covers entries that are unconfirmed here, the
   * worker restarts from it. This worker's state may be wrong, whereas the snapshot's state is authoritative.
   */
  #preferSnapshot(index: Index): void {
    const { options, restart } = this.#worker;
    const hasTried = options.needs >= index || options.poison.stuckAt !== null;
    if (this.#unconfirmedFrom === null || index < this.#unconfirmedFrom || hasTried) return;
    restart(new ScriptoriumError('RANGE_GONE', 'restarting from a snapshot made on another version of Node.js'), index);
  }
}
