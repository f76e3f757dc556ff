/**
 * The loop behind `ConsumerGroup.work`. It reserves as many records as it has free handler slots, runs the handler on
 * each, and then acknowledges the record or gives it back.
 *
 * The loop ends in up to three steps, so that short jobs can finish and long jobs lose no delivery:
 * 1. A stop begins no further handler, and gives back the records whose handlers have not begun.
 * 2. After a grace period, the signals of the running handlers are aborted. If a handler then throws, its record is given
 *    back, and the delivery is not counted.
 * 3. If the client or node closes, the records of the handlers that still run are given back in the same way.
 *
 * crowd.ts holds handlers back while a record is suspected of crashing its consumers.
 */
import { inspect } from 'node:util';
import { onAbort } from '../../../base/abort.ts';
import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { FUNCTION, integer, optionsCheck, SIGNAL } from '../../../base/options.ts';
import type { LogService } from '../../../node/client/log-service.ts';
import { isSuspect } from '../format/groups.ts';
import { type Crowd, type Place, patienceMillisOf } from './crowd.ts';
import type { Decoder } from './decoder.ts';
import { DELAY_MILLIS, MAX_MILLIS, Message } from './message.ts';
import { CLOSED, DEFAULT_GRACE_MILLIS, LOST } from './message-watch.ts';
import { type Reservation, retry, type Taken } from './reservation.ts';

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
   * throws, `work` stops and rejects. It is not called for a handler that throws the abort of a stop.
   * @defaultValue a function that calls `process.emitWarning`
   */
  readonly onError?: (error: unknown, message: Message<Value>) => unknown;
  /**
   * Stops the work. No further handler begins. Running handlers are awaited, and their outcomes are recorded. After
   * `graceMillis`, their `message.signal` asks them to give up.
   */
  readonly signal?: AbortSignal;
  /**
   * Milliseconds from a stop until `message.signal` is aborted, up to a day. Jobs that end within this time never notice
   * the stop. In a `node.stop()`, the signal is aborted at the end of `drainMillis` at the latest.
   * @defaultValue 2000 ms after `signal`; half of `drainMillis` in a `node.stop()`
   */
  readonly graceMillis?: number;
}

/** The part of a consumer group that the loop uses. */
interface Source<Value> {
  readonly service: LogService;
  readonly description: string;
  readonly crowd: Crowd;
  readonly decode: Decoder<Value>;
  /** Waits for up to `max` records, and reserves them. */
  take(max: number, signal: AbortSignal): Promise<Taken[]>;
}

/** A record that the loop has taken, until its handler has ended and the outcome is recorded. */
interface Job<Value> {
  readonly reservation: Reservation;
  readonly message: Message<Value>;
  /** Whether the handler is running. */
  isHandling: boolean;
  /** Set if the record is given back while its handler runs. Resolves when that has succeeded or failed. */
  givenBack: Promise<void> | null;
  /** The functions that cancel the job's timers. */
  readonly timers: (() => void)[];
}

const MAX_GRACE_MILLIS = 24 * 3600 * 1000;
const STOPPING = '`work` is stopping; if the handler throws now, its record is given back';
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
  graceMillis: integer(0, MAX_GRACE_MILLIS),
});

/** Whether `error` is what an operation throws when its signal is aborted with `reason`. */
const isAbort = (error: unknown, reason: unknown): boolean =>
  error === reason || (error instanceof Error && (error.cause === reason || error.name === 'AbortError'));

export class WorkLoop<Value> {
  readonly #source: Source<Value>;
  readonly #handler: (message: Message<Value>) => unknown;
  readonly #options: WorkOptions<Value>;
  readonly #stopping = new AbortController();
  readonly #failures: unknown[] = [];
  readonly #jobs = new Set<Job<Value>>();
  /** True until the loop has made its last call of `take`, and that call has ended. */
  #isTaking = true;
  /** The end of the grace period on `systemClock`, and the function that cancels its timer. */
  #grace = { end: Number.POSITIVE_INFINITY, cancel: (): void => {} };
  /** The callers of `#changed` that wait. */
  readonly #waiting: (() => void)[] = [];

  constructor(source: Source<Value>, handler: (message: Message<Value>) => unknown, options: WorkOptions<Value>) {
    checkWorkOptions(options);
    this.#source = source;
    this.#handler = handler;
    this.#options = options;
  }

  async run(): Promise<void> {
    const { concurrency = 1, signal } = this.#options;
    const { service, crowd } = this.#source;
    if (signal?.aborted === true) return;
    const stopping = this.#stopping.signal;
    const releases = [
      onAbort(signal, () => this.#stop()),
      service.onStop?.(() => this.#stop(service.drainMillis)),
      service.onClose?.(() => this.#close()),
      crowd.addLoop(concurrency, () => this.#wake()),
    ];
    const room = (): number => Math.min(concurrency - this.#jobs.size, crowd.room);
    try {
      while (!stopping.aborted) {
        if (room() <= 0) await this.#changed();
        else for (const taken of await this.#source.take(room(), stopping)) void this.#runJob(taken);
      }
    } catch (error) {
      this.#fail(error);
    }
    this.#isTaking = false;
    this.#wake();
    while (this.#jobs.size > 0) await this.#changed();
    this.#grace.cancel();
    for (const release of releases) release?.();
    if (this.#failures.length > 0) throw this.#failures[0];
  }

  /** Resolves at the next call of `#wake`. */
  #changed(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #wake(): void {
    for (const resolve of this.#waiting.splice(0)) resolve();
  }

  /**
   * Begins no further handler, and starts the grace period. Of several stops, the earliest end of that period counts.
   * @param drainMillis Given if a node stops.
   */
  #stop(drainMillis?: number): void {
    if (!this.#isTaking && this.#jobs.size === 0) return;
    const { graceMillis = drainMillis === undefined ? DEFAULT_GRACE_MILLIS : drainMillis / 2 } = this.#options;
    const millis = Math.min(graceMillis, drainMillis ?? graceMillis);
    const end = systemClock.now() + millis;
    if (end < this.#grace.end) {
      this.#grace.cancel();
      const cancel = systemClock.setTimer(millis, () => this.#interruptAll(new ScriptoriumError('ABORTED', STOPPING)));
      this.#grace = { end, cancel };
    }
    this.#stopping.abort();
    this.#wake();
  }

  #interruptAll(reason: ScriptoriumError): void {
    for (const { message, isHandling } of this.#jobs) if (isHandling) message.interrupt(reason);
  }

  /** Gives back the records of running handlers, and resolves when the loop has nothing more to send. */
  async #close(): Promise<void> {
    this.#stop();
    const handled = [...this.#jobs].filter(({ isHandling }) => isHandling);
    for (const job of handled) job.givenBack = job.reservation.cancel();
    // A handler may never end, and its timers must not keep the process alive.
    for (const cancel of [this.#grace.cancel, ...handled.flatMap(({ timers }) => timers)]) cancel();
    this.#interruptAll(new ScriptoriumError('CLOSED', CLOSED));
    await Promise.all(handled.map(({ givenBack }) => givenBack));
    while (this.#isTaking || [...this.#jobs].some(({ givenBack }) => givenBack === null)) await this.#changed();
  }

  /**
   * Finds a place in the crowd for one record, tells the cluster that it is being delivered, and runs the handler on it.
   * Keeps renewing the record's deadline until the outcome is recorded. Never rejects.
   */
  async #runJob(taken: Taken): Promise<void> {
    const { reservation } = taken;
    const { crowd, decode } = this.#source;
    const earlier = reservation.deliveries > 1 ? this.#jobOf(reservation.index) : undefined;
    const job: Job<Value> = {
      reservation,
      message: new Message(taken, decode),
      isHandling: false,
      givenBack: null,
      timers: [],
    };
    this.#jobs.add(job);
    // A suspect stops waiting for its place if the record's previous consumer comes back and reclaims the record.
    const waiting = isSuspect(reservation.silences) ? new AbortController() : null;
    const endKeepAlive = reservation.keepAlive((cause) => {
      waiting?.abort();
      this.#lost(job, cause);
    });
    job.timers.push(endKeepAlive);
    let place: Place | null = null;
    try {
      if (earlier === undefined || !(await this.#reclaim(earlier))) {
        place = waiting === null ? crowd.enter() : await this.#enterAsSuspect(reservation, waiting);
        // Without a place, leave the record to other consumers.
        if (place === null) await reservation.cancel();
        else await this.#deliver(job, place);
      }
    } catch (error) {
      this.#fail(error);
    }
    for (const cancel of job.timers) cancel();
    this.#jobs.delete(job);
    if (place !== null) crowd.leave(place);
    this.#wake();
  }

  #jobOf(index: number): Job<Value> | undefined {
    return [...this.#jobs].findLast(({ reservation }) => reservation.index === index);
  }

  /**
   * After an outage, the loop may take a record that it is still handling. A renewal then voids the new reservation, so
   * that the job does not run twice. Resolves with false if the earlier delivery is stale.
   */
  async #reclaim(earlier: Job<Value>): Promise<boolean> {
    const isHeld = await retry(
      () => earlier.reservation.renew(),
      () => this.#stopping.signal.aborted,
    );
    if (isHeld === false) this.#lost(earlier);
    return isHeld === true;
  }

  #enterAsSuspect(reservation: Reservation, waiting: AbortController): Promise<Place | null> {
    if (this.#stopping.signal.aborted) return Promise.resolve(null);
    const forget = onAbort(this.#stopping.signal, () => waiting.abort());
    return this.#source.crowd.enterAsSuspect(reservation, waiting.signal).finally(forget);
  }

  /** Tells a running handler that it may have lost its record. `cause` is the error of a renewal, if there was one. */
  #lost({ reservation, message, isHandling }: Job<Value>, cause?: unknown): void {
    if (!isHandling || reservation.isEnding) return;
    const isClosed = isScriptoriumError(cause) && cause.code === 'CLOSED';
    message.interrupt(new ScriptoriumError(isClosed ? 'CLOSED' : 'FENCED', isClosed ? CLOSED : LOST, { cause }));
  }

  async #deliver(job: Job<Value>, place: Place): Promise<void> {
    const { reservation } = job;
    if (!(await reservation.deliverUnless(this.#stopping.signal, place.limit > 1))) return;
    // A stop may have come since `deliverUnless` has looked. The handler would then miss its signal.
    if (this.#stopping.signal.aborted) return await reservation.cancel();
    const patienceMillis = isSuspect(reservation.silences) ? patienceMillisOf(reservation) : Number.POSITIVE_INFINITY;
    if (Number.isFinite(patienceMillis))
      job.timers.push(systemClock.setTimer(patienceMillis, () => void this.#endLimit(job, place)));
    await this.#handle(job);
  }

  /**
   * Lets other handlers run beside a suspect whose patience is used up. If the suspect runs alone, the cluster must first
   * learn that the delivery is now shared. Otherwise the suspect would be blamed for a crash that a neighbour causes.
   */
  async #endLimit(job: Job<Value>, place: Place): Promise<void> {
    if (place.limit === 1)
      await retry(
        () => job.reservation.deliver(true),
        () => !this.#jobs.has(job),
      ).catch((error: unknown) => this.#fail(error));
    this.#source.crowd.lift(place);
  }

  async #handle(job: Job<Value>): Promise<void> {
    const { message } = job;
    const { signal } = this.#options;
    const handler = this.#handler;
    job.isHandling = true;
    try {
      await handler(message);
    } catch (error) {
      job.isHandling = false;
      // A handler may also use the signal of `work` itself, which is aborted before the grace period.
      const hasGivenUp = message.interruption !== null || (signal?.aborted === true && isAbort(error, signal.reason));
      return await (hasGivenUp ? this.#giveBack(job, error) : this.#retryLater(job, error));
    }
    job.isHandling = false;
    if (job.givenBack === null) return await this.#settle(job, () => message.ack());
    await job.givenBack;
    if (!job.reservation.mayBeSettled) await this.#report(new ScriptoriumError('ABORTED', STOPPED), message);
  }

  async #retryLater(job: Job<Value>, error: unknown): Promise<void> {
    const { message } = job;
    const { backoffMillis = 1000 } = this.#options;
    const factor = Math.min(2 ** (message.deliveries - 1), MAX_BACKOFF_FACTOR);
    const delayMillis = Math.min(backoffMillis * factor, MAX_MILLIS);
    await this.#report(error, message);
    await this.#settle(job, () => message.release({ delayMillis }));
  }

  /**
   * Gives back the record of a handler that has thrown after its signal was aborted. Libraries wrap an abort in errors of
   * their own, so no `error` counts as a failure here. An error that is not plainly the abort of a stop is reported.
   */
  async #giveBack({ reservation, message, givenBack }: Job<Value>, error: unknown): Promise<void> {
    const isLost = message.interruption?.code === 'FENCED';
    // A missed deadline stays a silence. If it were undone, a job that always blocks its event loop would never end.
    if (givenBack === null && isLost) await reservation.extend(0).catch(() => {});
    else await (givenBack ?? reservation.cancel());
    if (isLost || !isAbort(error, message.interruption ?? this.#options.signal?.reason))
      await this.#report(error, message);
  }

  /**
   * Records a handler's outcome through `call` (an ack or a release), with retries. If the loop is stopping, gives up
   * after `ackMillis`, because another consumer may have the record by then.
   */
  async #settle({ reservation, message }: Job<Value>, call: () => Promise<boolean>): Promise<void> {
    const end = systemClock.now() + reservation.ackMillis;
    const givesUp = (): boolean => this.#stopping.signal.aborted && systemClock.now() > end;
    const answer = await retry(call, givesUp).catch((error: unknown) => this.#fail(error));
    if (typeof answer !== 'boolean') await this.#report(new ScriptoriumError('ABORTED', STOPPED), message);
    else if (!reservation.mayBeSettled) await this.#report(new ScriptoriumError('FENCED', TOO_LATE), message);
  }

  async #report(error: unknown, message: Message<Value>): Promise<void> {
    const { onError } = this.#options;
    const what = `${this.#source.description}: delivery ${message.deliveries} of record ${message.index} has failed`;
    try {
      if (onError === undefined) process.emitWarning(what, { detail: inspect(error) });
      else await onError(error, message);
    } catch (thrown) {
      this.#failures.push(thrown);
      this.#stop();
    }
  }

  /** Stops the loop. `run` then throws `error`, unless the error only says that the log or the client was closed. */
  #fail(error: unknown): void {
    const code = isScriptoriumError(error) ? error.code : null;
    if (code === 'CLOSED') this.#interruptAll(new ScriptoriumError('CLOSED', CLOSED, { cause: error }));
    else if (code !== 'LOG_CLOSED') this.#failures.push(error);
    this.#stop();
  }
}
