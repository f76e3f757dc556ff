/**
 * Tells the operator who leads a log. The protocol's core is pure, and reports nothing by itself. So this looks at the
 * core after each message, and notes a new leader, or a worker whose term is so far ahead that the core does not believe it.
 */

import { FAULTY_PEER, NOTABLE_MILLIS } from '../../base/alarms/kinds.ts';
import type { ScribeCore } from '../../core/scribe/core.ts';
import type { WorkerIdentity } from '../../core/types.ts';
import type { ScribeMetrics } from './metrics.ts';

export class LeaderWatch {
  readonly #metrics: ScribeMetrics;
  #leader: WorkerIdentity | null = null;
  #disbelieved: WorkerIdentity | null = null;

  constructor(metrics: ScribeMetrics) {
    this.#metrics = metrics;
  }

  /** Call this after each message. Unless something has changed, it only compares two references. */
  heard(core: Pick<ScribeCore, 'leader' | 'hardState' | 'disbelieved'>): void {
    const { leader, disbelieved } = core;
    const { alarms, history } = this.#metrics;
    if (disbelieved !== this.#disbelieved && disbelieved !== null) {
      const { workerId, address } = disbelieved;
      const what = `worker ${workerId} at ${address} names a term far ahead, and is not believed`;
      alarms.raise(FAULTY_PEER, what, { key: `term of ${workerId}`, forMillis: NOTABLE_MILLIS });
      history.note('fault', { detail: `worker ${workerId} names a term far ahead` });
    }
    this.#disbelieved = disbelieved;
    if (leader === this.#leader) return;
    this.#leader = leader;
    if (leader !== null) history.led(leader.workerId, core.hardState.term);
  }
}
