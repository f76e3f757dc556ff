/**
 * A reservation is a consumer's claim on one record of a named log. While the record is reserved, no other consumer of
 * the same group gets it. The claim ends at a deadline, after `ackMillis`, unless the consumer renews it.
 *
 * A group limits how often a record is delivered (`maxDeliveries`). Reserving alone does not count as a delivery. The
 * consumer counts one by calling `deliver`, right before it passes the record to the user's handler.
 */

import { pause, systemClock } from '../../../base/clock.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import { GROUP_OPERATION, type Reserved, type Settle } from '../format/groups.ts';
import type { LogRecord } from '../format/queries.ts';

/**
 * Sends an operation on one record of a group, such as an ack. Resolves with 1 if the operation took effect, or with 0
 * if the delivery that `token` identifies is stale.
 */
export type SendSettlement = (settlement: Pick<Settle, 'kind' | 'index' | 'token' | 'millis'>) => Promise<number>;

/** A record that a consumer has reserved and read. */
export interface Taken {
  readonly reservation: Reservation;
  readonly record: LogRecord;
}

/** Node.js fires a longer timer at once. */
export const MAX_TIMER_MILLIS = 2 ** 31 - 1;
const FIRST_RETRY_MILLIS = 50;
const LONGEST_RETRY_MILLIS = 1000;
/** Renewals are sent this many times per `ackMillis`, so that one may fail without the deadline passing. */
const RENEWALS_PER_DEADLINE = 3;

export class Reservation {
  readonly index: number;
  readonly token: number;
  /** The number that the record's delivery will have, counted from 1. */
  readonly deliveries: number;
  /** How often in a row the consumers of this record have fallen silent; 0 unless the record is a suspect. */
  readonly silences: number;
  readonly ackMillis: number;
  /** Called when `heldUntil` or `mayBeSettled` may have changed. */
  onChange: (() => void) | null = null;
  readonly #send: SendSettlement;
  /** True once `deliver` has been called. From then on, the state machine may have counted a delivery. */
  #mayBeCounted = false;
  #mayBeSettled = false;
  /** The number of acks and releases that have no answer yet. */
  #settling = 0;
  #heldUntil = 0;

  constructor({ index, deliveries, silences }: Reserved, token: number, ackMillis: number, send: SendSettlement) {
    this.index = index;
    this.token = token;
    this.deliveries = deliveries + 1;
    this.silences = silences;
    this.ackMillis = ackMillis;
    this.#send = send;
  }

  /** True if an ack or a release has taken effect, or has failed with an error that leaves its outcome unknown. */
  get mayBeSettled(): boolean {
    return this.#mayBeSettled;
  }

  /** The record's deadline does not pass before this time on `systemClock`. */
  get heldUntil(): number {
    return this.#heldUntil;
  }

  /** True if this consumer has itself ended its hold on the record, or is doing so. */
  get isEnding(): boolean {
    return this.#mayBeSettled || this.#settling > 0;
  }

  /** Acknowledges, releases or gives back the record. Resolves with false if this consumer no longer holds it. */
  async settle(kind: (typeof GROUP_OPERATION)['ack' | 'release' | 'cancel'], millis: number): Promise<boolean> {
    this.#settling++;
    try {
      const isDone = (await this.#send({ kind, index: this.index, token: this.token, millis })) === 1;
      this.#mayBeSettled ||= isDone;
      return isDone;
    } catch (error) {
      this.#mayBeSettled ||= isScriptoriumError(error) && error.outcome !== 'not-executed';
      throw error;
    } finally {
      this.#settling--;
      this.onChange?.();
    }
  }

  /** Sets the deadline to `millis` from now. Resolves with false if this consumer no longer holds the record. */
  extend(millis: number): Promise<boolean> {
    return this.#setDeadline(GROUP_OPERATION.extend, millis);
  }

  /** Like `extend` with `ackMillis`, but never moves the deadline earlier. */
  renew(): Promise<boolean> {
    return this.#setDeadline(GROUP_OPERATION.renew, this.ackMillis);
  }

  async #setDeadline(kind: Settle['kind'], millis: number): Promise<boolean> {
    const until = systemClock.now() + millis;
    const isHeld = (await this.#send({ kind, index: this.index, token: this.token, millis })) === 1;
    if (!isHeld) this.#heldUntil = 0;
    else this.#heldUntil = kind === GROUP_OPERATION.renew ? Math.max(this.#heldUntil, until) : until;
    this.onChange?.();
    return isHeld;
  }

  /**
   * Asks the state machine to count a delivery and to set the deadline anew. Repeated calls count only once. Resolves
   * with false if another consumer has the record.
   * @param isShared - True if this consumer handles other records at the same time. A crash then cannot be blamed on
   * this record.
   */
  async deliver(isShared: boolean): Promise<boolean> {
    const askedAt = systemClock.now();
    this.#mayBeCounted = true;
    const kind = isShared ? GROUP_OPERATION.deliverShared : GROUP_OPERATION.deliver;
    if (!(await this.#setDeadline(kind, this.ackMillis))) return false;
    // If the answer was slow, as during a failover, the deadline may already be near. In that case, renew it.
    return systemClock.now() - askedAt < this.ackMillis / 2 || (await this.renew());
  }

  /** Like `deliver`, but retries after temporary failures. If `signal` is aborted, cancels the reservation. */
  async deliverUnless(signal: AbortSignal | undefined, isShared: boolean): Promise<boolean> {
    const isStopped = (): boolean => signal?.aborted === true;
    const isDelivered = await retry(() => this.deliver(isShared), isStopped);
    if (!isStopped()) return isDelivered === true;
    await this.cancel();
    return false;
  }

  /**
   * Gives the record back as if no handler had got it. Never rejects.
   *
   * Before `deliver` was called, one attempt is enough: if it fails, the record becomes available at its deadline.
   * After `deliver`, the request must also undo the counted delivery, so it is retried for up to `ackMillis`.
   */
  async cancel(): Promise<void> {
    const end = systemClock.now() + this.ackMillis;
    const { index, token } = this;
    const cancel = (): Promise<number> => this.#send({ kind: GROUP_OPERATION.cancel, index, token, millis: 0 });
    await (this.#mayBeCounted ? retry(cancel, () => systemClock.now() > end) : cancel()).catch(() => {});
  }

  /**
   * Renews the deadline periodically until the returned function is called.
   * @param onLost Called if a renewal is refused, or fails for good with the error `cause`. Also called if the deadline
   * passes while a renewal has no answer, because another consumer may then take the record. In that case the renewals
   * go on, and may still succeed.
   */
  keepAlive(onLost?: (cause?: unknown) => void): () => void {
    const periodMillis = this.ackMillis / RENEWALS_PER_DEADLINE;
    let isEnded = false;
    const schedule = (): (() => void) =>
      systemClock.setTimer(periodMillis, async () => {
        // After a blocked event loop the deadline may have passed already. The renewal gets time all the same, because
        // its answer tells for certain whether the record is lost.
        const millis = Math.min(Math.max(this.#heldUntil - systemClock.now(), periodMillis), MAX_TIMER_MILLIS);
        cancelTimer = systemClock.setTimer(millis, () => onLost?.());
        let cause: unknown;
        const isHeld = await retry(
          () => this.renew(),
          () => isEnded,
        ).catch((error: unknown) => {
          cause = error;
        });
        cancelTimer();
        if (isEnded) return;
        if (isHeld === true) cancelTimer = schedule();
        else onLost?.(cause);
      });
    let cancelTimer = schedule();
    return () => {
      isEnded = true;
      cancelTimer();
    };
  }
}

/**
 * Repeats `call` while it fails for a temporary reason, such as an election. Resolves with null once `givesUp()` is
 * true.
 */
export async function retry<T>(call: () => Promise<T>, givesUp: () => boolean): Promise<T | null> {
  for (let millis = FIRST_RETRY_MILLIS; !givesUp(); millis = Math.min(2 * millis, LONGEST_RETRY_MILLIS)) {
    try {
      return await call();
    } catch (error) {
      if (!isTemporary(error)) throw error;
      await pause(millis);
    }
  }
  return null;
}

/** Whether a retry may succeed after `error`. That includes CORRUPT, because a damaged data blob can be repaired. */
const isTemporary = (error: unknown): boolean =>
  isScriptoriumError(error) &&
  !['CLOSED', 'FULL', 'BAD_FRAME'].includes(error.code) &&
  (error.retriable ||
    error.code === 'CORRUPT' ||
    error.outcome !== 'not-executed' ||
    error.code.startsWith('DEADLINE_'));
