/** The clients of one workload. Each repeats a step until it is stopped, and the first that fails stops all. */
import { EventEmitter, once } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import { isScriptoriumError } from '../../base/errors.ts';
import { WrongAnswer } from './answers.ts';
import type { Said } from './store-access.ts';

/** A cluster that makes no progress for so long does not serve. */
const PROGRESS_MILLIS = 60_000;
const AFTER_FAILURE_MILLIS = 20;
/** Errors that say that something is lost. */
const LOSSES = ['BEYOND_TAIL', 'GROUP_GONE', 'LOG_DELETED', 'RANGE_GONE'];

/** One call that has ended, in milliseconds of `performance.now()`. */
export interface Call {
  readonly isWrite: boolean;
  readonly startMillis: number;
  readonly endMillis: number;
  readonly said: Said;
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

  /** Runs `step` again and again, until it resolves with `'done'`. */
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

  /** Has `until` look again. */
  progressed(): void {
    this.#events.emit('progress');
  }

  /** Rejects with the failure of a client, or after a minute. */
  async until(what: string, holds: () => boolean): Promise<void> {
    const signal = AbortSignal.timeout(PROGRESS_MILLIS);
    while (this.#failure === undefined && !holds()) {
      if (signal.aborted) throw new Error(`waited ${PROGRESS_MILLIS / 1000} s in vain for ${what}`);
      await once(this.#events, 'progress', { signal }).catch(() => {});
    }
    this.check();
  }

  /** Throws the failure of a client. */
  check(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Makes a call of the library, for the timeline. Rejects if it fails for a reason that is no fault. */
  async call<T>(kind: 'read' | 'write', make: () => Promise<T>): Promise<Ending<T>> {
    const startMillis = performance.now();
    try {
      const value = await make();
      this.answered(kind, startMillis);
      return { kind: 'answered', value };
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      if (LOSSES.includes(error.code)) throw new WrongAnswer(error.message, { cause: error });
      const said = { kind: error.outcome === 'not-executed' ? error.outcome : 'unknown', why: error.code } as const;
      this.#observe({ isWrite: kind === 'write', startMillis, endMillis: performance.now(), said });
      await pause(AFTER_FAILURE_MILLIS);
      return said;
    }
  }

  /** Tells the timeline of a call that has just been answered. */
  answered(kind: 'read' | 'write', startMillis: number): void {
    const said = { kind: 'answered', result: null } as const;
    this.#observe({ isWrite: kind === 'write', startMillis, endMillis: performance.now(), said });
  }

  /** Tells the timeline of a request that has just ended without an answer. */
  unanswered(kind: 'read' | 'write', startMillis: number, why: string): void {
    const said = { kind: 'unknown', why } as const;
    this.#observe({ isWrite: kind === 'write', startMillis, endMillis: performance.now(), said });
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all(this.#running);
  }
}
