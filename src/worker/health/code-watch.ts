/**
 * While this worker leads, sees that the log says which state machine it is for. Otherwise, tells in the log if the leader runs
 * other code for it: such workers may come to different states, and then they answer the same read differently.
 */
import type { Logger } from '../../base/log.ts';
import { PeriodicTask, warnIn } from '../../base/periodic-task.ts';
import type { Access } from '../../net/security.ts';
import { workerStatus } from '../../rpc/status-queries.ts';

const POLL_MILLIS = 500;

export interface CodeWatchOptions {
  readonly access: Access;
  readonly log: Logger;
  /** The hash of the module that runs here; null while none runs. */
  code(): string | null;
  /** Address of another worker that leads; null if this one does, or none is known. */
  leader(): string | null;
  /** Writes the name of the state machine into the log, if this worker leads and the log lacks it. */
  nameMachine(): Promise<void>;
}

export class CodeWatch {
  readonly #options: CodeWatchOptions;
  #asked: string | null = null;
  readonly #polls: PeriodicTask;

  constructor(options: CodeWatchOptions) {
    this.#options = options;
    this.#polls = new PeriodicTask(POLL_MILLIS, () => this.#poll(), warnIn(options.log));
  }

  stop(): void {
    this.#polls.stop();
  }

  async #poll(): Promise<void> {
    await this.#options.nameMachine().catch(() => {}); // another leader does it
    const { access, log, leader } = this.#options;
    const code = this.#options.code();
    const address = leader();
    if (code === null || address === null || address === this.#asked) return;
    this.#asked = address;
    const status = await workerStatus(address, access);
    if (status === null) this.#asked = null;
    else if (status.code !== code)
      log.warn(
        { leader: status.workerId, itsCode: status.code, code },
        'the leader runs other state-machine code; until all workers run the same, their answers may differ',
      );
  }
}
