/**
 * Detects that a Redis server has diverged from the log. A worker "feeds" its server by replaying the leader's logged
 * changes ("effects") into it. The server must execute every effect, and no other write.
 *
 * Comparing state hashes is not enough to check this: the hashes leave some data out, and the leader logs no hash while
 * its own state is unchanged. So this class watches two counters in the server's `INFO`: the number of writes, and the
 * number of effects that the server has answered with an error.
 */
import type { Control } from '../process/control.ts';

export class FeedAudit {
  readonly #control: Control;
  /** The server's write count at the last check. Null if the server was fed since then. */
  #writes: number | null = null;
  #refusals = 0;
  /** Whether the server has answered an effect with an error. `RedisHost` resets this flag after acting on it. */
  hasRefused = false;

  constructor(control: Control) {
    this.#control = control;
  }

  /** Notes that the server is about to get effects or a snapshot, so its write count may legitimately change. */
  fed(): void {
    this.#writes = null;
  }

  /**
   * Resolves with false if the server's write count has grown since the last check, although the server was not fed.
   * Also updates `hasRefused`. No effect may be in flight to the server during the call.
   */
  async isUntouched(): Promise<boolean> {
    const info = new Map(await this.#control.info('stats', 'persistence'));
    const writes = Number(info.get('rdb_changes_since_last_save') ?? 0);
    const refusals = Number(info.get('unexpected_error_replies') ?? 0);
    // A save resets the write count, and `CONFIG RESETSTAT` resets the error count, so only an increase is meaningful.
    const isUntouched = this.#writes === null || writes <= this.#writes;
    this.hasRefused ||= refusals > this.#refusals;
    this.#writes = writes;
    this.#refusals = refusals;
    return isUntouched;
  }
}
