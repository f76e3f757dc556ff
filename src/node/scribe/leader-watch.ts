/**
 * Reports two events on a scribe to the operator:
 * - The scribe has a new leader.
 * - The scribe has ignored a message whose term was implausibly far ahead of its own.
 *
 * The protocol core does no I/O and cannot report these events itself. So this class inspects the core after each
 * message, and records any change in the scribe's event history and alarms.
 */

import { FAULTY_PEER, NOTABLE_MILLIS } from '../../base/alarms/kinds.ts';
import type { ScribeCore } from '../../core/scribe/core.ts';
import type { WorkerIdentity } from '../../core/types.ts';
import type { ScribeMetrics } from './metrics.ts';

export class LeaderWatch {
  readonly #metrics: ScribeMetrics;
  #leader: WorkerIdentity | null = null;
  /** What `observe` last saw in `core.disbelieved`: the latest worker that sent an implausibly high term. */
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
