/** Tells whether a scribe counts for the quorum, so that a rolling restart may go on. It knows only what it was told. */
import type { ScribeCore } from '../../core/scribe/core.ts';
import type { Index } from '../../core/types.ts';
import type { ScribeStatus } from '../../net/status/status.ts';

/** After this many of its timeouts, a silent leader has given this scribe up, or is gone. */
const SILENCES = 4;

type Following = ScribeCore['following'];

export class ScribeReadiness {
  /** The leader's commit index at the last two samples, the older first. Under load, a scribe rarely has the newest. */
  #told: readonly Index[] = [];

  /** To be called every few seconds. */
  sample(following: Following): void {
    this.#told = following === null ? [] : [...this.#told.slice(-1), following.commit];
  }

  /** What was told before a link broke says nothing of what was committed meanwhile. */
  forget(): void {
    this.#told = [];
  }

  whyNot(
    { state, noSpace }: Pick<ScribeStatus, 'state' | 'noSpace'>,
    following: Following,
    now: number,
  ): string | null {
    if (state !== 'ok') return `this scribe is ${state}`;
    if (noSpace) return 'its disk is full';
    if (following === null || now - following.heardAt > SILENCES * following.leaderTimeoutMillis)
      return 'it hears from no leader';
    const { agreed, commit } = following;
    return agreed < (this.#told[0] ?? commit) ? `behind: it has ${agreed} of ${commit} committed entries` : null;
  }
}
