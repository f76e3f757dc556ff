/**
 * A Redis server that is fed from the log must execute every effect, and nothing else. Digests do not always show that it has not: they
 * leave some data out, and a leader whose own state is unchanged logs none. But the server counts its writes, and the effects that it has
 * refused. This file reads these counts. No effect may be on its way to the server meanwhile.
 */
import type { Control } from '../process/control.ts';

export class FeedAudit {
  readonly #control: Control;
  /** The count of writes at the first look after the last effects; null until then. */
  #writes: number | null = null;
  #refusals = 0;
  /** Whether the server has answered an effect with an error. The owner resets it when it has acted on that. */
  hasRefused = false;

  constructor(control: Control) {
    this.#control = control;
  }

  /** The server gets effects or another state, so its count of writes may change. */
  fed(): void {
    this.#writes = null;
  }

  /** Brings `hasRefused` up to date. Resolves with false if the server was written to since the last look, although it got no effect. */
  async isUntouched(): Promise<boolean> {
    const info = new Map(await this.#control.info('stats', 'persistence'));
    const writes = Number(info.get('rdb_changes_since_last_save') ?? 0);
    const refusals = Number(info.get('unexpected_error_replies') ?? 0);
    // Saving sets the one count back, and `CONFIG RESETSTAT` the other, so only growth tells anything.
    const isUntouched = this.#writes === null || writes <= this.#writes;
    this.hasRefused ||= refusals > this.#refusals;
    this.#writes = writes;
    this.#refusals = refusals;
    return isUntouched;
  }
}
