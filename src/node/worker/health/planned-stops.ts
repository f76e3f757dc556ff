/**
 * Remembers which scribes were stopped on purpose, so that a planned restart is not logged as a fault. A scribe that is
 * told to stop says goodbye: it closes its links with a special code. A scribe that crashes, fails or is cut off does
 * not. A goodbye excuses an absence only for a while, because a restart that has failed needs attention too.
 *
 * This affects only the log output. Elections, readiness and `check` treat an absent scribe alike, whatever the cause.
 */
import type { Clock } from '../../../base/clock.ts';
import { type PeerKey, scribeKey } from '../../../core/messages.ts';
import type { StorageUuid } from '../../../core/types.ts';
import type { ClusterView } from './cluster-view.ts';

/** For how long a goodbye excuses the absence of a scribe. */
export const EXCUSED_MILLIS = 30_000;

export class PlannedStops {
  readonly #clock: Pick<Clock, 'now'>;
  /** When each absent scribe said goodbye. */
  readonly #since = new Map<PeerKey, number>();

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  saidGoodbye(scribe: PeerKey): void {
    for (const key of this.#since.keys()) if (!this.#isExcused(key)) this.#since.delete(key);
    this.#since.set(scribe, this.#clock.now());
  }

  /** Call this when a link to the scribe is up again. Its next absence needs a new goodbye. */
  returned(scribe: PeerKey): void {
    this.#since.delete(scribe);
  }

  /** Whether the scribe has said goodbye less than EXCUSED_MILLIS ago, and has not returned since. */
  excuses(storageUuid: StorageUuid): boolean {
    return this.#isExcused(scribeKey(storageUuid));
  }

  /** Whether so many voters were stopped on purpose that no majority is left, as when a whole cluster is stopped. */
  haveTakenMajority({ scribes }: Pick<ClusterView, 'scribes'>): boolean {
    const stopped = scribes.filter(({ storageUuid }) => this.excuses(storageUuid));
    return stopped.length > 0 && 2 * stopped.length >= scribes.length;
  }

  #isExcused(key: PeerKey): boolean {
    return this.#clock.now() - (this.#since.get(key) ?? Number.NEGATIVE_INFINITY) < EXCUSED_MILLIS;
  }
}
