/**
 * Gets a worker past a poison entry, a command that kills its state machine. There are two ways:
 *
 * - An operator orders all workers to skip the entry. This file allows that only if no snapshot includes the entry.
 * - Another worker has survived the entry and stored a snapshot. This file polls the scribes for such a snapshot, and
 *   restarts the stuck worker from it.
 */

import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { PeriodicTask } from '../../../base/periodic-task.ts';
import type { Index } from '../../../core/types.ts';
import { scribeStatus } from '../../../net/rpc/status-queries.ts';
import type { ScribeStatus } from '../../../net/status/status.ts';
import type { RunningWorker } from '../running-worker.ts';

const POLL_MILLIS = 10_000;
/**
 * Replaces POLL_MILLIS if the worker is stuck because it has diverged: its state does not match a state hash in the
 * log. Such a worker needs a newer snapshot too. It polls faster, because it may be the only worker left for clients.
 */
const DIVERGED_POLL_MILLIS = 500;

const covers = (status: ScribeStatus | null, index: Index): boolean => (status?.snapshot?.index ?? 0) >= index;

/**
 * Whether the scribe has a damaged snapshot that includes `index`. A damaged snapshot may still be repaired and used.
 */
const mayCover = (status: ScribeStatus | null, index: Index): boolean =>
  status?.objects.damaged.some((object) => (object.index ?? 0) >= index) === true;

export class PoisonWatch {
  readonly #worker: RunningWorker;
  readonly #polls: PeriodicTask;

  constructor(worker: RunningWorker) {
    this.#worker = worker;
    const millis = worker.options.poison.divergence === null ? POLL_MILLIS : DIVERGED_POLL_MILLIS;
    const failure = 'the worker cannot check for a snapshot that would get it past a poison entry';
    this.#polls = periodicJob(worker.alarms, failure, millis, () => this.#poll());
  }

  stop(): void {
    this.#polls.stop();
  }

  /**
   * Orders all workers to skip the entry `index`. Rejects with CHANGE_REFUSED if a snapshot may include the entry:
   * workers that start from that snapshot would have a different state than workers that skip the entry.
   *
   * No other worker is asked, whether it is connected or not. A worker persists nothing, and one that has applied the
   * entry rebuilds its state when it reads the order. Until then it could spread its state only by a snapshot, which
   * snapshots/storage.ts refuses.
   */
  async skip(index: Index): Promise<void> {
    const { members, adminCommands, options } = this.#worker;
    const addresses = members.memberAddresses;
    // Ask every scribe again and wait for all answers, because a cached status may be out of date.
    const statuses = await Promise.all(addresses.map((address) => scribeStatus(address, options.access)));
    if (statuses.some((status) => covers(status, index) || mayCover(status, index))) {
      const message = `a snapshot covers entry ${index}, so it cannot be skipped; workers that stopped before that entry continue from the snapshot automatically`;
      throw new ScriptoriumError('CHANGE_REFUSED', message);
    }
    const silent = addresses.filter((_, position) => statuses[position] === null);
    if (silent.length > 0) {
      const message = `the scribes at ${silent.join(', ')} do not answer, and may hold a snapshot that covers entry ${index}; start or remove them first`;
      throw new ScriptoriumError('CHANGE_REFUSED', message);
    }
    await adminCommands.skip(index);
  }

  async #poll(): Promise<void> {
    const { members, options, peers, restart } = this.#worker;
    const { stuckAt } = options.poison;
    if (stuckAt === null) return;
    const scribes = await peers.scribes(members.memberAddresses);
    const newest = Math.max(0, ...scribes.map(({ status }) => status.snapshot?.index ?? 0));
    // Try a snapshot from before `stuckAt` only once. Otherwise a snapshot that cannot be restored would cause endless
    // restarts. `options.needs` is the index of the snapshot that the last restart asked for.
    const hasTried = newest < stuckAt && newest === options.needs;
    if (hasTried || !options.poison.isHelpedBy(newest)) return;
    const message = `this worker has stopped before entry ${stuckAt}, and a snapshot may get it past that entry`;
    restart(new ScriptoriumError('RANGE_GONE', message), Math.min(newest, stuckAt));
  }
}
