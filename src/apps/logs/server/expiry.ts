/**
 * The leader's job of deleting expired streams that nobody asks for. It only frees their space and tells their readers: an
 * operation never sees a stream whose time is up.
 */
import { idleClock } from '../../../base/clock.ts';
import { decodeDue, encodeDueQuery, encodeStreamOperation, STREAM_OPERATION } from '../format/streams.ts';
import type { LogHost } from './host.ts';

const SWEEP_MILLIS = 1000;

export class Expiry {
  readonly #host: LogHost;
  #isScheduled = false;

  constructor(host: LogHost) {
    this.#host = host;
  }

  /** Called when a stream may have got a deadline, or this worker may have begun to lead. */
  schedule(): void {
    if (this.#isScheduled || !this.#isOnDuty()) return;
    this.#isScheduled = true;
    idleClock.setTimer(SWEEP_MILLIS, () => {
      this.#isScheduled = false;
      if (!this.#isOnDuty()) return;
      this.#sweep().catch(() => this.schedule()); // there is no quorum or no state machine, which `status` shows
    });
  }

  #isOnDuty(): boolean {
    return !this.#host.signal.aborted && this.#host.leads();
  }

  async #sweep(): Promise<void> {
    const { hasDeadlines, names } = decodeDue(await this.#host.readApplied(encodeDueQuery(this.#host.loggedMillis())));
    const expire = (log: string) =>
      this.#host.sender.send(encodeStreamOperation({ kind: STREAM_OPERATION.expire, log }), false);
    await Promise.all(names.map(expire));
    if (hasDeadlines) this.schedule();
  }
}
