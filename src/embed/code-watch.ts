/** Finds out, in the node's thread, whether the cluster runs the node's own code, and what its deploy waits for. */

import { systemClock } from '../base/clock.ts';
import type { DeployOutlook, WorkerCodes } from '../node/worker/code/outlook.ts';
import type { WorkerNode } from '../node/worker/node.ts';
import type { NodeCode } from './channel/view.ts';

/** While other code runs, the other workers are asked at most this often what the deploy waits for. */
const ASK_MILLIS = 900;
const NOT_ASKED_YET: DeployOutlook = { isRefused: false, reason: 'the deploy waits until all nodes have this code' };

export class CodeWatch {
  readonly #changed: () => void;
  #code: NodeCode | null = null;
  /** The last answer, and the hash of the code that ran when it was asked for. */
  #answer: { readonly running: string; readonly outlook: DeployOutlook } | null = null;
  #askAt = 0;

  /** `changed` is called when `current` may return something new, although the worker has not changed. */
  constructor(changed: () => void) {
    this.#changed = changed;
  }

  /** A worker that replays the log passes through earlier code. So the result changes only while it has caught up. */
  current(worker: WorkerNode | null): NodeCode | null {
    const codes = worker?.summary.isCurrent === true && worker.whyNotReady() === null ? worker.codes : null;
    if (codes === null) return this.#code;
    const own = codes.library.own.hash;
    const running = codes.running.hash;
    if (own === running) {
      this.#answer = null;
      this.#code = { own, running, state: 'running', reason: null };
      return this.#code;
    }
    if (systemClock.now() >= this.#askAt) void this.#ask(codes);
    const { isRefused, reason } = this.#answer?.running === running ? this.#answer.outlook : NOT_ASKED_YET;
    this.#code = { own, running, state: isRefused ? 'refused' : 'waiting', reason };
    return this.#code;
  }

  async #ask(codes: WorkerCodes): Promise<void> {
    const askedAt = systemClock.now();
    this.#askAt = Number.POSITIVE_INFINITY;
    try {
      this.#answer = { running: codes.running.hash, outlook: await codes.outlook() };
      this.#changed();
    } catch {
      // The worker is stopping, or rebuilds its state. The last answer stays until the next one comes.
    }
    this.#askAt = askedAt + ASK_MILLIS;
  }
}
