/** Looks after a Redis server once a second: notices if it hangs, takes no connections, or has changed. */

import { pause, setStallAwareTimeout, systemClock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/log.ts';
import { PeriodicTask } from '../../../base/periodic-task.ts';
import { command } from '../../resp/encode.ts';
import type { Control } from './control.ts';
import { dial } from './login.ts';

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
  /** Called when the server's own count of writes has changed. It also counts those that the server does not replicate. */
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
      silent(
        new Error(`the Redis server hangs, or has been at work without answering for more than ${timeoutMillis} ms`),
      ),
    );
    const info = new Map(await control.info('persistence').finally(cancel));
    const writes = Number(info.get('rdb_changes_since_last_save') ?? 0);
    if (writes !== this.#writes) this.#options.written();
    this.#writes = writes;
  }
}

/** So many checks in a row must fail alike before something is done about it. */
const MAX_FAILURES = 3;
const ANSWER_MILLIS = 200;
const FULL = 'max number of clients reached';
const PING = command('PING');

interface AdmissionCheckOptions {
  readonly control: Control;
  readonly log: Logger;
  /** Whether the server is meant to serve clients now, and has none. */
  isUnused(): boolean;
}

/** Finds out whether a Redis server takes new connections. The worker's own are old, and work on when no client can get in. */
class AdmissionCheck {
  readonly #options: AdmissionCheckOptions;
  /** `maxclients` as the server was started with. */
  readonly #maxClients: Promise<string>;
  #failures = 0;
  #refusal: string | null = null;

  constructor(options: AdmissionCheckOptions) {
    this.#options = options;
    this.#maxClients = options.control.setting('maxclients');
    this.#maxClients.catch(() => {}); // reported by the check that needs it
  }

  /** Why the server took no connection at the last check; null if it did. */
  get whyNot(): string | null {
    return this.#refusal === null ? null : `the Redis server takes no new connections: ${this.#refusal}`;
  }

  /** Rejects if the server must be replaced. One that is full of clients is not: the next one would be just as full. */
  async check(): Promise<void> {
    const { control, log, isUnused } = this.#options;
    const refusal = await this.#probe();
    this.#failures = refusal === this.#refusal ? this.#failures + 1 : 1;
    this.#refusal = refusal;
    if (refusal === null || this.#failures < MAX_FAILURES) return;
    if (refusal === FULL) {
      const maxClients = await this.#maxClients;
      const [, now] = (await control.retry(command('CONFIG', 'GET', 'maxclients'))) as readonly string[];
      if (Number(now) < Number(maxClients)) {
        // Whoever has lowered it cannot connect to undo that.
        await control.retry(command('CONFIG', 'SET', 'maxclients', maxClients));
        log.warn({ from: now, to: maxClients }, 'a lowered `maxclients` kept clients out, and was set back');
        return;
      }
      if (!isUnused()) return;
    }
    throw new Error(`${this.whyNot}`);
  }

  /** Resolves with the reason if a new connection is not served. */
  async #probe(): Promise<string | null> {
    const { control } = this.#options;
    const socket = dial(control.login);
    const answered = new Promise<string | null>((resolve) => {
      socket.once('data', (line: Buffer) => resolve(line.includes(FULL) ? FULL : null));
      socket.on('error', ({ code, message }: NodeJS.ErrnoException) => {
        // A full server closes at once, so the login may fail to be written before its answer is read.
        if (code === 'EPIPE' || code === 'ECONNRESET') resolve(FULL);
        else if (code !== 'EAGAIN') resolve(message); // its backlog also fills during a long command
      });
    });
    // A server that is at work answers nobody. Only one that answers others meanwhile is to blame.
    let isOver = false;
    const ignored = async (): Promise<string> => {
      for (let round = 0; round < 3 && !isOver; round++) {
        await pause(ANSWER_MILLIS);
        if (!isOver) await control.retry(PING).catch(() => {});
      }
      return 'it does not accept them, and may be out of file descriptors';
    };
    return await Promise.race([answered, ignored()]).finally(() => {
      isOver = true;
      socket.destroy();
    });
  }
}
