/**
 * Runs a state machine in a worker thread, without a cluster. `checkMachine` uses this file, and so do the tools that
 * measure a state machine (tools/machine). The caller chooses the script that the thread runs.
 */
import { once } from 'node:events';
import type { Worker } from 'node:worker_threads';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { textOf } from '../../../node/machine/result-writer.ts';
import { startThread } from './start-thread.ts';
import type { Description, Setup, TestCase, Verdict } from './steps.ts';

/**
 * Loads sequence.ts, which depends on the optional package fast-check. Rejects with BAD_OPTION if that package is not
 * installed. `user` names the feature that needs the package, for the error message.
 */
export const loadSequences = (user = 'checkMachine') =>
  import('./sequence.ts').catch((cause: NodeJS.ErrnoException) => {
    if (cause.code !== 'ERR_MODULE_NOT_FOUND') throw cause;
    throw new ScriptoriumError('BAD_OPTION', `${user} needs fast-check; run \`npm install --save-dev fast-check\``, {
      cause,
    });
  });

const TIMEOUT_MILLIS = 60_000;

/**
 * Runs one test case at a time in a worker thread. The promises of this class reject with STATE_MACHINE_FAILED if the
 * state machine makes the thread exit, or blocks the thread for TIMEOUT_MILLIS.
 */
export class CheckerThread<Task = TestCase, Result = Verdict> {
  readonly #thread: Worker;
  readonly #ended = new AbortController();
  readonly description: Promise<Description>;
  #last: Promise<unknown>;

  constructor(setup: Setup, program = new URL('./thread.js', import.meta.url)) {
    this.#thread = startThread(program, setup);
    this.#thread.on('error', (error) => this.#ended.abort(error));
    this.#thread.on('exit', (code) => this.#ended.abort(new Error(`its thread has exited with code ${code}`)));
    this.description = this.#answer();
    this.#last = this.description.catch(() => {});
  }

  run(testCase: Task): Promise<Result> {
    const result = this.#last.then(() => {
      this.#thread.postMessage(testCase);
      return this.#answer<Result>();
    });
    this.#last = result.catch(() => {});
    return result;
  }

  async close(): Promise<void> {
    await this.#thread.terminate();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #answer<Answer>(): Promise<Answer> {
    const { signal } = this.#ended;
    const late = (): void => this.#ended.abort(new Error(`it has not answered for ${TIMEOUT_MILLIS / 1000} s`));
    const cancel = systemClock.setTimer(TIMEOUT_MILLIS, late);
    try {
      return (await once(this.#thread, 'message', { signal }))[0];
    } catch (error) {
      const cause = signal.reason ?? error;
      const message = `the state machine cannot be checked: ${textOf(cause)}`;
      throw new ScriptoriumError('STATE_MACHINE_FAILED', message, { outcome: 'not-executed', cause });
    } finally {
      cancel();
    }
  }
}
