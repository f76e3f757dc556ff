/** Looks after a Redis server once a second: notices if it hangs, and if it has refused effects that it was fed. */
import { setPatientTimer, systemClock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import { RepeatedLook } from '../../base/periodic-task.ts';
import type { Control } from './control.ts';

const LOOK_MILLIS = 1000;

export interface PulseOptions {
  readonly control: Control;
  /** How long the server may take to answer, in its present role. */
  timeoutMillis(): number;
  readonly log: Log;
  /** Called once a second, unless the last call has not ended. */
  beat(): Promise<void>;
  /** Called when the server has not answered in time. */
  silent(cause: Error): void;
  failed(cause: unknown): void;
}

export class Pulse {
  readonly #options: PulseOptions;
  readonly #looks: readonly RepeatedLook[];
  #refused = 0;

  constructor(options: PulseOptions) {
    this.#options = options;
    this.#looks = [
      new RepeatedLook(LOOK_MILLIS, () => this.#look(), options.failed),
      new RepeatedLook(LOOK_MILLIS, () => options.beat(), options.failed),
    ];
  }

  /** Whether the server has answered any effect with an error. */
  get hasRefused(): boolean {
    return this.#refused > 0;
  }

  stop(): void {
    for (const look of this.#looks) look.stop();
  }

  async #look(): Promise<void> {
    const { control, log, silent } = this.#options;
    const timeoutMillis = this.#options.timeoutMillis();
    const cancel = setPatientTimer(systemClock, timeoutMillis, () =>
      silent(
        new Error(`the Redis server hangs, or has been at work without answering for more than ${timeoutMillis} ms`),
      ),
    );
    const refused = Number(new Map(await control.info('stats').finally(cancel)).get('unexpected_error_replies') ?? 0);
    if (refused > this.#refused)
      log.error(
        { refused },
        "the Redis server has refused effects in the log, so its state may differ from the leader's",
      );
    this.#refused = refused;
  }
}
