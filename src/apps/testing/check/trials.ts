/** Runs the trials of `checkMachine` in a worker thread. */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { ScriptoriumError, systemClock, textOf } from '../../../service.ts';
import type { Description, Setup, Trial, Verdict } from './steps.ts';

const TIMEOUT_MILLIS = 60_000;

/** Its methods reject with STATE_MACHINE_FAILED if the state machine ends or blocks the thread. */
export class Trials {
  readonly #thread: Worker;
  readonly #ended = new AbortController();
  readonly description: Promise<Description>;

  constructor(setup: Setup) {
    // The loaders of a test runner would only slow the thread down.
    this.#thread = new Worker(new URL('./thread.js', import.meta.url), { workerData: setup, execArgv: [] });
    this.#thread.on('error', (error) => this.#ended.abort(error));
    this.#thread.on('exit', (code) => this.#ended.abort(new Error(`it has ended its thread with code ${code}`)));
    this.description = this.#answer();
  }

  run(trial: Trial): Promise<Verdict> {
    this.#thread.postMessage(trial);
    return this.#answer();
  }

  async close(): Promise<void> {
    await this.#thread.terminate();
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
