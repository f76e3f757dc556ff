/**
 * The loop behind `ConsumerGroup.work`. It reserves as many records as it has free handler slots, runs the handler on
 * each, and then acknowledges the record or gives it back.
 *
 * A suspect is a record whose last consumer stopped responding, perhaps because the record crashed that consumer. A
 * suspect is handled while no other handler of this loop runs, so that none of its other records shares the blame for
 * another crash.
 */
import { inspect } from 'node:util';
import { onAbort } from '../../../base/abort.ts';
import { systemClock } from '../../../base/clock.ts';
import type { Semaphore } from '../../../base/concurrency.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { FUNCTION, integer, optionsCheck, SIGNAL } from '../../../base/options.ts';
import type { LogService } from '../../../node/client/log-service.ts';
import { DELAY_MILLIS, MAX_MILLIS, type Message } from './message.ts';
import { retry, type Taken } from './reservation.ts';

/** Options of `work`. */
export interface WorkOptions<Value = Uint8Array> {
  /**
   * Maximum number of handlers that run concurrently: 1 to 1,000.
   * @defaultValue 1
   */
  readonly concurrency?: number;
  /**
   * Milliseconds before a record whose handler has thrown is delivered again. The pause doubles with each delivery, up
   * to 64 times this value.
   * @defaultValue 1000 ms
   */
  readonly backoffMillis?: number;
  /**
   * Called when a handler throws, or when a handler's outcome could not be recorded in the cluster. If this callback
   * throws, `work` stops and rejects.
   * @defaultValue a function that calls `process.emitWarning`
   */
  readonly onError?: (error: unknown, message: Message<Value>) => unknown;
  /** Stops the work. No further handler begins. Running handlers are awaited, and their records acknowledged. */
  readonly signal?: AbortSignal;
}

/** The part of a consumer group that the loop uses. */
interface Source<Value> {
  readonly service: LogService;
  readonly description: string;
  /**
   * Allows only one suspect at a time across all groups of a client. A crash ends the work of all those groups, so with
   * two suspects it would be unclear which one caused the crash.
   */
  readonly suspects: Semaphore;
  /** Waits for up to `max` records, and reserves them. A suspect is always returned alone. */
  take(max: number, signal: AbortSignal): Promise<Taken<Value>[]>;
}

const MAX_BACKOFF_FACTOR = 64;
const STOPPED = "`work` stopped before the handler's outcome was recorded, so the record may be delivered again";
const TOO_LATE =
  "the handler's outcome was not recorded: the deadline had passed, and the record was redelivered or given up on; " +
  'raise ackMillis above the longest time for which the event loop is blocked or the cluster is unreachable';

const checkWorkOptions = optionsCheck<WorkOptions<never>>({
  concurrency: integer(1, 1000),
  backoffMillis: DELAY_MILLIS,
  onError: FUNCTION,
  signal: SIGNAL,
});

export class WorkLoop<Value> {
  readonly #source: Source<Value>;
  readonly #handler: (message: Message<Value>) => unknown;
  readonly #options: WorkOptions<Value>;
  readonly #stopping = new AbortController();
  readonly #failures: unknown[] = [];
  /** Number of records that are being handled. */
  #running = 0;
  /** Makes `#untilFewerThan` check its condition again. */
  #wake = (): void => {};

  constructor(source: Source<Value>, handler: (message: Message<Value>) => unknown, options: WorkOptions<Value>) {
    checkWorkOptions(options);
    this.#source = source;
    this.#handler = handler;
    this.#options = options;
  }

  async run(): Promise<void> {
    const { concurrency = 1, signal } = this.#options;
    if (signal?.aborted === true) return;
    const forget = onAbort(signal, () => this.#stopping.abort());
    const release = this.#source.service.onStop?.(() => this.#stopping.abort());
    try {
      while (!this.#stopping.signal.aborted) {
        for (const taken of await this.#source.take(concurrency - this.#running, this.#stopping.signal))
          if (taken.reservation.isSuspect) await this.#runAlone(taken);
          else void this.#runOne(taken);
        await this.#untilFewerThan(concurrency);
      }
    } catch (error) {
      this.#fail(error);
    }
    await this.#untilFewerThan(1);
    forget();
    release?.();
    if (this.#failures.length > 0) throw this.#failures[0];
  }

  /** Resolves when fewer than `count` records are being handled, or when `givesUp()` is true. */
  async #untilFewerThan(count: number, givesUp = () => false): Promise<void> {
    while (this.#running >= count && !givesUp())
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
  }

  /** Handles a suspect, after all running handlers of this loop have finished. */
  async #runAlone(taken: Taken<Value>): Promise<void> {
    // Keep the reservation alive while waiting. The reservation can still be lost, because the record's previous
    // consumer may come back and reclaim the record. In that case, stop waiting.
    let isLost = false;
    const endKeepAlive = taken.reservation.keepAlive(() => {
      isLost = true;
      this.#wake();
    });
    await this.#untilFewerThan(1, () => isLost);
    if (isLost) return;
    const run = (): Promise<void> => {
      endKeepAlive();
      return this.#runOne(taken);
    };
    // The wait for the `suspects` semaphore fails only if the loop is stopping. `#runOne` is called in that case too:
    // it sees the stop, and gives the record back without handling it.
    await this.#source.suspects.run(1, run, this.#stopping.signal).catch(run);
  }

  /**
   * Tells the cluster that one record is being delivered, and runs the handler on it. Keeps renewing the record's
   * deadline until the handler has finished. Never rejects.
   */
  async #runOne({ reservation, message }: Taken<Value>): Promise<void> {
    this.#running++;
    const endKeepAlive = reservation.keepAlive();
    try {
      if (await reservation.deliverUnless(this.#stopping.signal, !reservation.isSuspect))
        await this.#handle(message, reservation.ackMillis);
    } catch (error) {
      this.#fail(error);
    }
    endKeepAlive();
    this.#running--;
    this.#wake();
  }

  async #handle(message: Message<Value>, ackMillis: number): Promise<void> {
    const handler = this.#handler;
    const { backoffMillis = 1000 } = this.#options;
    try {
      await handler(message);
    } catch (error) {
      const factor = Math.min(2 ** (message.deliveries - 1), MAX_BACKOFF_FACTOR);
      const delayMillis = Math.min(backoffMillis * factor, MAX_MILLIS);
      await this.#report(error, message);
      return await this.#settle(message, ackMillis, () => message.release({ delayMillis }));
    }
    await this.#settle(message, ackMillis, () => message.ack());
  }

  /**
   * Records a handler's outcome through `call` (an ack or a release), with retries. If the loop is stopping, gives up
   * after `ackMillis`, because another consumer may have the record by then.
   */
  async #settle(message: Message<Value>, ackMillis: number, call: () => Promise<boolean>): Promise<void> {
    const end = systemClock.now() + ackMillis;
    const givesUp = (): boolean => this.#stopping.signal.aborted && systemClock.now() > end;
    const answer = await retry(call, givesUp).catch((error: unknown) => this.#fail(error));
    if (typeof answer !== 'boolean') await this.#report(new ScriptoriumError('ABORTED', STOPPED), message);
    else if (!message.mayBeSettled) await this.#report(new ScriptoriumError('FENCED', TOO_LATE), message);
  }

  async #report(error: unknown, message: Message<Value>): Promise<void> {
    const { onError } = this.#options;
    const what = `${this.#source.description}: delivery ${message.deliveries} of record ${message.index} has failed`;
    try {
      if (onError === undefined) process.emitWarning(what, { detail: inspect(error) });
      else await onError(error, message);
    } catch (thrown) {
      this.#failures.push(thrown);
      this.#stopping.abort();
    }
  }

  /** Stops the loop. `run` then throws `error`, unless the error only says that the log or the client was closed. */
  #fail(error: unknown): void {
    if (!isScriptoriumError(error) || !['LOG_CLOSED', 'CLOSED'].includes(error.code)) this.#failures.push(error);
    this.#stopping.abort();
  }
}
