/**
 * Runs the clients of one workload of a stress run. Each client repeats a step until it is stopped. If a client fails,
 * all clients stop. The outcome of each call is reported to the run's timeline (timeline.ts).
 */
import { EventEmitter, once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { isScriptoriumError } from '../../base/errors.ts';
import { WrongAnswer } from './answers.ts';
import type { CallOutcome } from './store-access.ts';

/** How long `until` waits before it concludes that the cluster is not serving. */
const PROGRESS_MILLIS = 60_000;
const AFTER_FAILURE_MILLIS = 20;
/** Error codes that mean that the cluster has lost data. */
export const LOSSES = ['BEYOND_TAIL', 'GROUP_GONE', 'LOG_DELETED', 'RANGE_GONE'];

/** One call that has ended. The times are readings of `performance.now()`. */
export interface Call {
  readonly isWrite: boolean;
  readonly startMillis: number;
  readonly endMillis: number;
  readonly outcome: CallOutcome;
  /** The number of records in a call of the record load, and their total size. Absent in all other calls. */
  readonly records?: number;
  readonly bytes?: number;
}

/** How a call ended. */
type Ending<T> =
  | { readonly kind: 'answered'; readonly value: T }
  | { readonly kind: 'unknown' | 'not-executed'; readonly why: string };

export class Clients {
  readonly #observe: (call: Call) => void;
  readonly #events = new EventEmitter().setMaxListeners(0);
  readonly #stopping = new AbortController();
  readonly #running: Promise<void>[] = [];
  #failure: unknown;

  constructor(observe: (call: Call) => void) {
    this.#observe = observe;
  }

  get signal(): AbortSignal {
    return this.#stopping.signal;
  }

  /** Starts a client that runs `step` repeatedly, until `step` resolves with `'done'` or the clients are stopped. */
  repeat(step: () => Promise<unknown>): void {
    const loop = async (): Promise<void> => {
      while (!this.signal.aborted && (await step()) !== 'done') this.progressed();
    };
    const running = loop()
      .catch((error: unknown) => {
        if (!this.signal.aborted) this.#failure = error;
        this.#stopping.abort();
      })
      .finally(() => this.progressed());
    this.#running.push(running);
  }

  /** Wakes all pending calls of `until`, so that they test their conditions again. */
  progressed(): void {
    this.#events.emit('progress');
  }

  /** Waits until `holds` returns true. Rejects if a client fails, or after a minute with an error that names `what`. */
  async until(what: string, holds: () => boolean): Promise<void> {
    const signal = AbortSignal.timeout(PROGRESS_MILLIS);
    while (this.#failure === undefined && !holds()) {
      if (signal.aborted) throw new Error(`waited ${PROGRESS_MILLIS / 1000} s in vain for ${what}`);
      await once(this.#events, 'progress', { signal }).catch(() => {});
    }
    this.check();
  }

  /** Throws the error of the first client that failed, if any has. */
  check(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  /**
   * Runs `make`, reports the call to the timeline, and returns how the call ended. Injected faults are expected to
   * cause ScriptoriumErrors, so these are returned and not thrown. Rejects with WrongAnswer if the error means that
   * data was lost. Rethrows all other errors.
   */
  async call<T>(kind: 'read' | 'write', make: () => Promise<T>): Promise<Ending<T>> {
    const startMillis = performance.now();
    try {
      const value = await make();
      this.answered(kind, startMillis);
      return { kind: 'answered', value };
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      if (LOSSES.includes(error.code)) throw new WrongAnswer(error.message, { cause: error });
      const outcome = { kind: error.outcome === 'not-executed' ? error.outcome : 'unknown', why: error.code } as const;
      this.#observe({ isWrite: kind === 'write', startMillis, endMillis: performance.now(), outcome });
      await pause(AFTER_FAILURE_MILLIS);
      return outcome;
    }
  }

  /** Reports to the timeline that a call has just been answered. */
  answered(kind: 'read' | 'write', startMillis: number): void {
    const outcome = { kind: 'answered', result: null } as const;
    this.#observe({ isWrite: kind === 'write', startMillis, endMillis: performance.now(), outcome });
  }

  /** Reports to the timeline that a request has just ended without an answer. */
  unanswered(kind: 'read' | 'write', startMillis: number, why: string): void {
    const outcome = { kind: 'unknown', why } as const;
    this.#observe({ isWrite: kind === 'write', startMillis, endMillis: performance.now(), outcome });
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all(this.#running);
  }
}
