/** Checks a worker every half second, logs outages, and tells why the worker is not ready. */
import { type Clock, systemClock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/log.ts';
import type { ClusterView } from './cluster-view.ts';
import { OutageLog } from './outage-log.ts';

const POLL_MILLIS = 500;
/** A worker is not ready if a log entry stays uncommitted or unapplied for this many checks, one every half second. */
const POLLS_ALLOWED = 4;

export type Standing = ClusterView & {
  readonly applied: number;
  /** Why the worker's engine could not take a client. */
  readonly engineFault?: string | null | undefined;
};

export class Readiness {
  readonly #standing: () => Standing;
  readonly #clock: Clock;
  readonly #outages: OutageLog;
  /** Commit index and last log index, recorded every half second to see whether commits progress. Oldest first. */
  #seen: { readonly commit: number; readonly tail: number }[] = [];
  #cancel: () => void = () => {};

  constructor(standing: () => Standing, log: Logger, clock = systemClock) {
    this.#standing = standing;
    this.#clock = clock;
    this.#outages = new OutageLog(log);
  }

  start(): void {
    this.#cancel = this.#schedulePoll();
  }

  stop(): void {
    this.#cancel();
  }

  /** The oldest commit index that is remembered; null after an outage, or at the start. */
  get settledIndex(): number | null {
    return this.#seen[0]?.commit ?? null;
  }

  whyNot(): string | null {
    const { unavailableReason, commit, tail, applied, engineFault } = this.#standing();
    if (unavailableReason !== null) return `${unavailableReason.code}: ${unavailableReason.message}`;
    if (engineFault) return engineFault;
    const before = this.#seen[0];
    if (before === undefined || this.#seen.length < POLLS_ALLOWED)
      return applied < commit ? behind(applied, commit) : null;
    if (applied < before.commit) return behind(applied, commit);
    const isStuck = before.tail > commit && before.commit === commit && tail > commit;
    return isStuck ? `nothing is committed after entry ${commit}: too few scribes store, see their disks` : null;
  }

  #schedulePoll(): () => void {
    return this.#clock.setTimer(POLL_MILLIS, () => {
      this.#cancel = this.#schedulePoll();
      const standing = this.#standing();
      this.#outages.poll(standing, this.#clock.now());
      // A worker in trouble may not know the commit index yet.
      this.#seen = standing.unavailableReason === null ? [...this.#seen, standing].slice(-POLLS_ALLOWED) : [];
    });
  }
}

const behind = (applied: number, commit: number): string => `behind: ${applied} of ${commit} entries are applied`;
