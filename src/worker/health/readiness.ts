/** Checks a worker every half second, logs outages, and tells why the worker is not ready. */
import { type Clock, systemClock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import { OutageLog } from './outage-log.ts';
import type { Outlook } from './cluster-view.ts';

const LOOK_MILLIS = 500;
/** A worker is not ready if a log entry stays uncommitted or unapplied for this many checks, one every half second. */
const LOOKS_ALLOWED = 4;

export type Standing = Outlook & { readonly applied: number };

export class Readiness {
  readonly #standing: () => Standing;
  readonly #clock: Clock;
  readonly #outages: OutageLog;
  /** Commit index and last log index, recorded every half second to see whether commits progress. Oldest first. */
  #seen: { readonly commit: number; readonly tail: number }[] = [];
  #cancel: () => void = () => {};

  constructor(standing: () => Standing, log: Log, clock = systemClock) {
    this.#standing = standing;
    this.#clock = clock;
    this.#outages = new OutageLog(log);
  }

  start(): void {
    this.#cancel = this.#lookLater();
  }

  stop(): void {
    this.#cancel();
  }

  whyNot(): string | null {
    const { trouble, commit, tail, applied } = this.#standing();
    if (trouble !== null) return `${trouble.code}: ${trouble.message}`;
    const before = this.#seen[0];
    if (before === undefined || this.#seen.length < LOOKS_ALLOWED)
      return applied < commit ? behind(applied, commit) : null;
    if (applied < before.commit) return behind(applied, commit);
    const isStuck = before.tail > commit && before.commit === commit && tail > commit;
    return isStuck ? `nothing is committed after entry ${commit}: too few scribes store, see their disks` : null;
  }

  #lookLater(): () => void {
    return this.#clock.setTimer(LOOK_MILLIS, () => {
      this.#cancel = this.#lookLater();
      const standing = this.#standing();
      this.#outages.look(standing, this.#clock.now());
      // A worker in trouble may not know the commit index yet.
      this.#seen = standing.trouble === null ? [...this.#seen, standing].slice(-LOOKS_ALLOWED) : [];
    });
  }
}

const behind = (applied: number, commit: number): string => `behind: ${applied} of ${commit} entries are applied`;
