/**
 * Polls a worker's Redis server once a second, and notifies ../host.ts when the server hangs, when it accepts no new
 * connections, and when its count of writes changes.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { type Logger, PeriodicTask, resp, setStallAwareTimeout, systemClock } from 'scriptorium/service';
import type { Control } from './control.ts';
import { dial } from './login.ts';

const POLL_MILLIS = 1000;

export interface HealthCheckOptions extends AdmissionCheckOptions {
  /**
   * Returns how long the server may take to answer. The limit depends on whether the worker is feeding the server, that
   * is, replaying the log into it.
   */
  timeoutMillis(): number;
  /** The host's own periodic work, such as keep-alives. Called once a second, unless the last call is still running. */
  beat(): Promise<void>;
  /** Called when the server has not answered in time. */
  silent(cause: Error): void;
  /** Called when the server still serves its existing connections, but persistently accepts no new ones. */
  unreachable(cause: unknown): void;
  /**
   * Called when the server's count of writes has changed. The count includes writes that the server does not replicate.
   */
  written(): void;
  failed(cause: unknown): void;
}

export class HealthCheck {
  readonly #options: HealthCheckOptions;
  readonly #polls: readonly PeriodicTask[];
  readonly #admission: AdmissionCheck;
  #writes = 0;

  constructor(options: HealthCheckOptions) {
    this.#options = options;
    this.#admission = new AdmissionCheck(options);
    this.#polls = [
      new PeriodicTask(POLL_MILLIS, () => this.#admission.check(), options.unreachable),
      new PeriodicTask(POLL_MILLIS, () => this.#poll(), options.failed),
      new PeriodicTask(POLL_MILLIS, () => options.beat(), options.failed),
    ];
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
      silent(new Error(`the Redis server has not answered for more than ${timeoutMillis} ms; it is hung or busy`)),
    );
    const info = new Map(await control.info('persistence').finally(cancel));
    const writes = Number(info.get('rdb_changes_since_last_save') ?? 0);
    if (writes !== this.#writes) this.#options.written();
    this.#writes = writes;
  }
}

/** How many consecutive checks must fail for the same reason before the worker acts. */
const MAX_FAILURES = 3;
const ANSWER_MILLIS = 200;
const FULL = 'max number of clients reached';
const PING = resp.command('PING');

interface AdmissionCheckOptions {
  readonly control: Control;
  readonly log: Logger;
  /** Returns true if this worker leads, and no client is connected to the server through the worker. */
  isUnused(): boolean;
}

/**
 * Checks whether a Redis server accepts new connections. The worker's long-lived connections cannot show that, because
 * they keep working when no client can connect.
 */
class AdmissionCheck {
  readonly #options: AdmissionCheckOptions;
  /** The value of `maxclients` with which the server was started. */
  readonly #maxClients: Promise<string>;
  #failures = 0;
  #refusal: string | null = null;

  constructor(options: AdmissionCheckOptions) {
    this.#options = options;
    this.#maxClients = options.control.setting('maxclients');
    this.#maxClients.catch(() => {}); // `check` reports the error when it awaits this promise
  }

  /** Why the server refused a connection at the last check, or null if it accepted the connection. */
  get whyNot(): string | null {
    return this.#refusal === null ? null : `the Redis server takes no new connections: ${this.#refusal}`;
  }

  /**
   * Tries a new connection, and rejects if the server must be replaced. A server that has reached `maxclients` is not
   * replaced while it serves clients of this worker, because those clients would fill the new server too.
   */
  async check(): Promise<void> {
    const { control, log, isUnused } = this.#options;
    const refusal = await this.#probe();
    this.#failures = refusal === this.#refusal ? this.#failures + 1 : 1;
    this.#refusal = refusal;
    if (refusal === null || this.#failures < MAX_FAILURES) return;
    if (refusal === FULL) {
      const maxClients = await this.#maxClients;
      const [, now] = (await control.retry(resp.command('CONFIG', 'GET', 'maxclients'))) as readonly string[];
      if (Number(now) < Number(maxClients)) {
        // A client has lowered `maxclients`, and can no longer connect to undo that.
        await control.retry(resp.command('CONFIG', 'SET', 'maxclients', maxClients));
        log.warn({ from: now, to: maxClients }, 'reset `maxclients`, because a lowered value was locking clients out');
        return;
      }
      if (!isUnused()) return;
    }
    throw new Error(`${this.whyNot}`);
  }

  /** Opens a new connection. Resolves with null if the server serves it, and otherwise with the reason. */
  async #probe(): Promise<string | null> {
    const { control } = this.#options;
    const socket = dial(control.login);
    const answered = new Promise<string | null>((resolve) => {
      socket.once('data', (line: Buffer) => resolve(line.includes(FULL) ? FULL : null));
      socket.on('error', ({ code, message }: NodeJS.ErrnoException) => {
        // A server at `maxclients` closes the connection immediately, so sending the login can fail before the server's
        // error reply is read.
        if (code === 'EPIPE' || code === 'ECONNRESET') resolve(FULL);
        // Ignore EAGAIN, which means that the listen backlog is full: a slow command can cause that in any server.
        else if (code !== 'EAGAIN') resolve(message);
      });
    });
    // A server that is busy with a slow command answers on no connection, and is still healthy. So the probe fails only
    // if the server answers PINGs on the existing connection while it ignores the new connection.
    let isDecided = false;
    const ignored = async (): Promise<string> => {
      for (let round = 0; round < 3 && !isDecided; round++) {
        await pause(ANSWER_MILLIS);
        if (!isDecided) await control.retry(PING).catch(() => {});
      }
      return 'it leaves new connections unanswered, and may be out of file descriptors';
    };
    return await Promise.race([answered, ignored()]).finally(() => {
      isDecided = true;
      socket.destroy();
    });
  }
}
