/** Looks after a Redis server once a second: notices if it hangs, takes no connections, has changed, or has refused effects. */
import { setStallAwareTimeout, systemClock } from '../../../base/clock.ts';
import { PeriodicTask } from '../../../base/periodic-task.ts';
import { AdmissionCheck, type AdmissionCheckOptions } from './admission-check.ts';

const POLL_MILLIS = 1000;

export interface HealthCheckOptions extends AdmissionCheckOptions {
  /** How long the server may take to answer, in its present role. */
  timeoutMillis(): number;
  /** Called once a second, unless the last call has not ended. */
  beat(): Promise<void>;
  /** Called when the server has not answered in time. */
  silent(cause: Error): void;
  /** Called when the server serves the connections that it has, but will take no more. */
  unreachable(cause: unknown): void;
  /** Called when the server has answered effects with an error. */
  refused(): void;
  failed(cause: unknown): void;
}

export class HealthCheck {
  readonly #options: HealthCheckOptions;
  readonly #polls: readonly PeriodicTask[];
  readonly #admission: AdmissionCheck;
  #refused = 0;
  #changes = 0;

  constructor(options: HealthCheckOptions) {
    this.#options = options;
    this.#admission = new AdmissionCheck(options);
    this.#polls = [
      new PeriodicTask(POLL_MILLIS, () => this.#admission.check(), options.unreachable),
      new PeriodicTask(POLL_MILLIS, () => this.#poll(), options.failed),
      new PeriodicTask(POLL_MILLIS, () => options.beat(), options.failed),
    ];
  }

  /** The server's own count of writes, also of those that it does not replicate. */
  get changes(): number {
    return this.#changes;
  }

  get whyNotReady(): string | null {
    return this.#admission.whyNot;
  }

  stop(): void {
    for (const poll of this.#polls) poll.stop();
  }

  async #poll(): Promise<void> {
    const { control, silent } = this.#options;
    const timeoutMillis = this.#options.timeoutMillis();
    const cancel = setStallAwareTimeout(systemClock, timeoutMillis, () =>
      silent(
        new Error(`the Redis server hangs, or has been at work without answering for more than ${timeoutMillis} ms`),
      ),
    );
    const info = new Map(await control.info('stats', 'persistence').finally(cancel));
    this.#changes = Number(info.get('rdb_changes_since_last_save') ?? 0);
    const refused = Number(info.get('unexpected_error_replies') ?? 0);
    if (refused > this.#refused) this.#options.refused();
    this.#refused = refused;
  }
}
