/** The two ways past a poison entry: an operator has it skipped, or another worker's snapshot covers it. */

import { periodicJob } from '../../../base/alarms/periodic-job.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { PeriodicTask } from '../../../base/periodic-task.ts';
import type { Index } from '../../../core/types.ts';
import { scribeStatus } from '../../../net/rpc/status-queries.ts';
import type { ScribeStatus } from '../../../net/status/status.ts';
import type { RunningWorker } from '../running-worker.ts';

const POLL_MILLIS = 10_000;
/** A worker that differs from a state hash may be the last one, and the leader that has stopped has just left a snapshot. */
const DIVERGED_POLL_MILLIS = 500;

const covers = (status: ScribeStatus | null, index: Index): boolean => (status?.snapshot?.index ?? 0) >= index;

/** A damaged snapshot is not shown as a scribe's snapshot, but it may be repaired, or be read from several scribes. */
const mayCover = (status: ScribeStatus | null, index: Index): boolean =>
  status?.objects.damaged.some((object) => (object.index ?? 0) >= index) === true;

export class PoisonWatch {
  readonly #worker: RunningWorker;
  readonly #polls: PeriodicTask;

  constructor(worker: RunningWorker) {
    this.#worker = worker;
    const millis = worker.options.poison.divergence === null ? POLL_MILLIS : DIVERGED_POLL_MILLIS;
    this.#polls = periodicJob(worker.alarms, 'it cannot tell whether an entry is skipped', millis, () => this.#poll());
  }

  stop(): void {
    this.#polls.stop();
  }

  /** Refuses if workers could start from a snapshot with the entry: their state would differ from that of others. */
  async skip(index: Index): Promise<void> {
    const { members, adminCommands, options } = this.#worker;
    const addresses = members.memberAddresses;
    // Every scribe is asked anew and waited for: an earlier answer may be out of date.
    const statuses = await Promise.all(addresses.map((address) => scribeStatus(address, options.access)));
    if (statuses.some((status) => covers(status, index) || mayCover(status, index))) {
      const message = `a snapshot covers entry ${index}; workers that stopped before it go on from there by themselves`;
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
    // While the entry can still be skipped, a snapshot that cannot be restored must not keep this worker restarting.
    const hasTried = newest < stuckAt && newest === options.needs;
    if (hasTried || !options.poison.isHelpedBy(newest)) return;
    const message = `a snapshot may get this worker past entry ${stuckAt}, before which it has stopped`;
    restart(new ScriptoriumError('RANGE_GONE', message), Math.min(newest, stuckAt));
  }
}
