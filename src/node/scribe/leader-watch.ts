/**
 * Reports two events on a scribe to the operator: a new leader, and a message that the scribe ignored because its term
 * was implausibly far ahead. The protocol core does no I/O and cannot report them itself. So this class inspects the
 * core after each message, and records any change in the scribe's event history and alarms.
 */

import { FAULTY_PEER, NOTABLE_MILLIS } from '../../base/alarms/kinds.ts';
import type { ScribeCore } from '../../core/scribe/core.ts';
import type { WorkerIdentity } from '../../core/types.ts';
import type { ScribeMetrics } from './metrics.ts';

export class LeaderWatch {
  readonly #metrics: ScribeMetrics;
  #leader: WorkerIdentity | null = null;
  /** The last worker whose message was ignored because of its term, as of the previous call of `observe`. */
  #disbelieved: WorkerIdentity | null = null;

  constructor(metrics: ScribeMetrics) {
    this.#metrics = metrics;
  }

  /** Records what has changed in the core. This is cheap enough to call after each message. */
  observe(core: Pick<ScribeCore, 'leader' | 'hardState' | 'disbelieved'>): void {
    const { leader, disbelieved } = core;
    const { alarms, history } = this.#metrics;
    if (disbelieved !== this.#disbelieved && disbelieved !== null) {
      const { workerId, address } = disbelieved;
      const what = `worker ${workerId} at ${address} sent a term far ahead of this scribe's; the message was ignored`;
      alarms.raise(FAULTY_PEER, what, { key: `term of ${workerId}`, forMillis: NOTABLE_MILLIS });
      history.note('fault', { detail: `worker ${workerId} sent a term far ahead` });
    }
    this.#disbelieved = disbelieved;
    if (leader === this.#leader) return;
    this.#leader = leader;
    if (leader !== null) history.led(leader.workerId, core.hardState.term);
  }
}
