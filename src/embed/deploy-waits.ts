/** The promises of `node.deployed()`. This runs in the application's thread. */

import { onAbort } from '../base/abort.ts';
import { systemClock } from '../base/clock.ts';
import { ScriptoriumError } from '../base/errors.ts';
import type { CallOptions } from '../node/client/log-service.ts';
import type { NodeCode } from './channel/view.ts';

export class DeployWaits {
  /** For each open promise, a function that settles it if its wait is over. */
  readonly #reviews = new Set<() => void>();
  #code: NodeCode | null = null;
  #whyStopped: string | null = null;

  wait({ deadlineMillis, signal }: CallOptions): Promise<void> {
    return new Promise((resolve, reject) => {
      const end = (error?: ScriptoriumError): void => {
        this.#reviews.delete(review);
        cancelTimer?.();
        ignoreSignal();
        if (error === undefined) resolve();
        else reject(error);
      };
      const giveUp = (): void => {
        const why = this.#code?.reason ?? 'the node has not caught up with its cluster';
        end(new ScriptoriumError('CODE_DIFFERS', `this node's code does not run yet: ${why}`));
      };
      const review = (): void => {
        if (this.#whyStopped !== null) end(new ScriptoriumError('CLOSED', this.#whyStopped));
        else if (this.#code?.state === 'running') end();
        else if (this.#code?.state === 'refused')
          end(new ScriptoriumError('CHANGE_REFUSED', `this node's code does not run: ${this.#code.reason}`));
        else if (signal?.aborted === true) giveUp();
      };
      const cancelTimer = deadlineMillis === undefined ? undefined : systemClock.setTimer(deadlineMillis, giveUp);
      const ignoreSignal = onAbort(signal, review);
      this.#reviews.add(review);
      review();
    });
  }

  progressed(code: NodeCode): void {
    this.#code = code;
    for (const review of this.#reviews) review();
  }

  stop(why: string): void {
    this.#whyStopped = why;
    for (const review of this.#reviews) review();
  }
}
