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
import type { Message, SendSettlement } from './message.ts';

/** A reserved record, and the message that its handler will get. */
export interface Taken<Value> {
  readonly reservation: Reservation;
  readonly message: Message<Value>;
}

const FIRST_RETRY_MILLIS = 50;
const LONGEST_RETRY_MILLIS = 1000;
/** Renewals are sent this many times per `ackMillis`, so that one may fail without the deadline passing. */
const RENEWALS_PER_DEADLINE = 3;

export class Reservation {
  /** True if an earlier consumer fell silent while it had this record, so the record may have crashed that consumer. */
  readonly isSuspect: boolean;
  readonly ackMillis: number;
  /** Sends an operation on this record. Resolves with false if this consumer no longer holds the record. */
  readonly #ask: (kind: Settle['kind']) => Promise<boolean>;
  /** True once `deliver` has been called. From then on, the state machine may have counted a delivery. */
  #mayBeCounted = false;

  constructor({ index, isSuspect }: Reserved, token: number, ackMillis: number, send: SendSettlement) {
    this.isSuspect = isSuspect;
    this.ackMillis = ackMillis;
    this.#ask = async (kind) => (await send({ kind, index, token, millis: ackMillis })) === 1;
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
    if (!(await this.#ask(isShared ? GROUP_OPERATION.deliverShared : GROUP_OPERATION.deliver))) return false;
    // If the answer was slow, as during a failover, the deadline may already be near. In that case, renew it.
    return systemClock.now() - askedAt < this.ackMillis / 2 || (await this.#ask(GROUP_OPERATION.renew));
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
   * Gives back a record that was never passed to a handler. Never rejects.
   *
   * Before `deliver` was called, one attempt is enough: if it fails, the record becomes available at its deadline.
   * After `deliver`, the request must also undo the counted delivery, so it is retried for up to `ackMillis`.
   */
  async cancel(): Promise<void> {
    const end = systemClock.now() + this.ackMillis;
    const cancel = (): Promise<boolean> => this.#ask(GROUP_OPERATION.cancel);
    await (this.#mayBeCounted ? retry(cancel, () => systemClock.now() > end) : cancel()).catch(() => {});
  }

  /**
   * Renews the deadline periodically until the returned function is called. If a renewal is refused, calls `onLost`.
   */
  keepAlive(onLost?: () => void): () => void {
    let isEnded = false;
    const schedule = (): (() => void) =>
      systemClock.setTimer(this.ackMillis / RENEWALS_PER_DEADLINE, async () => {
        const renew = (): Promise<boolean> => this.#ask(GROUP_OPERATION.renew);
        const isHeld = await retry(renew, () => isEnded).catch(() => false);
        if (isEnded) return;
        if (isHeld) cancelTimer = schedule();
        else onLost?.();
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
