/**
 * All workers must come to the same state from the same log, and a bug, a damaged memory or another version of Node.js can break
 * that. So the leader logs state hashes, and every worker that applies the log compares its own state
 * with them. This is the only check for diverging state, for every kind of state machine and for engines.
 *
 * `StateHashWriter` and `EngineStateHashes` write the state hashes. This file acts on them: it stops the worker before a state hash that
 * differs (R33), raises the alarm, and keeps the state from becoming a snapshot. The worker goes on from a newer snapshot, or when the
 * state hash is skipped.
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

/** Under load, a worker may differ again at once. The pause keeps it from having the leader take one snapshot after another. */
const ASK_MILLIS = { min: 5000, max: 300_000 };
/** A worker whose engine differs asks for a snapshot this soon. */
const REPAIR_MILLIS = 500;
/** If an engine differs again and again, the leader spends at most this part of its time on snapshots that repair it. */
const REPAIR_SHARE = 1 / 10;

export class ReplayGuard implements DriverObserver, EngineGuard {
  readonly #worker: RunningWorker;
  /** False for an engine and for the state machines of this package, which compute alike on every version. */
  readonly dependsOnNodeVersion: boolean;
  /** The version of Node.js that has answered the last applied entries; 0 if the log does not say. */
  answeredBy: number;
  /** The last entry in which the state machine has computed something; 0 if there was none since its start. */
  changedAt: Index = 0;
  /** The same, of the entries that another version has answered. */
  #foreignAt: Index = 0;
  /** The first of these whose effect no digest has confirmed. Null if there is none, or this version has taken over since. */
  #unconfirmedFrom: Index | null = null;
  readonly #start: Index;
  /** Up to here, the state is from a snapshot or has matched a state hash. */
  verifiedThrough: Index;
  /** Of this state, at the last mark. */
  marked: StateHash | null = null;
  /** Those that the state machine has made, of entries that `verify` has not seen yet. */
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

  /** Whether the state may differ from the one that has answered. Without a digest, equal results do not rule that out. */
  get isUnconfirmed(): boolean {
    return this.#unconfirmedFrom !== null;
  }

  /** Throws SNAPSHOT_REFUSED if the state may be wrong: a snapshot would make it that of all workers. */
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
    // The halt of an engine ends by itself within seconds. This alarm outlasts it, so that an operator learns of it.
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
   * An engine need not be deterministic, and versions of Node.js may differ, so in these cases the leader's snapshot is the remedy.
   * Any other difference is a fault that an operator must see to. Never rejects: the leader's status tells of a failed snapshot.
   */
  async #askLeaderForSnapshot(leader: string): Promise<void> {
    const { host, options, signal } = this.#worker;
    if (this.dependsOnNodeVersion) await askOtherVersionForSnapshot(leader, options.access, signal);
    if (host.copy === null) return;
    const began = systemClock.now();
    await askForSnapshot(leader, options.access, signal, []).catch(() => {});
    options.poison.nextRepairAt = began + (systemClock.now() - began) / REPAIR_SHARE;
  }

  #changed(batch: Batch): void {
    const { role, term } = this.#worker.driver.core;
    this.changedAt = lastIndex(batch);
    if (!this.followsOtherVersion || (role === 'leader' && batch.term === term)) return;
    this.#foreignAt = this.changedAt;
    this.#unconfirmedFrom ??= batch.firstIndex;
  }

  #compare(logged: StateHash, entry: Index): void {
    const { options, host } = this.#worker;
    // The mark may lie in the snapshot from which this worker has started.
    if (this.marked?.index !== logged.index || options.poison.voidsStateHash(entry)) return;
    // Code that stands in has shown the same results, but the same digest only where it was ordered.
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

  #preferSnapshot(index: Index): void {
    const { options, restart } = this.#worker;
    const hasTried = options.needs >= index || options.poison.stuckAt !== null;
    if (this.#unconfirmedFrom === null || index < this.#unconfirmedFrom || hasTried) return;
    restart(new ScriptoriumError('RANGE_GONE', 'another version of Node.js has left its state in a snapshot'), index);
  }
}
