/**
 * A consumer's hold on one record of a consumer group. While the record is reserved, no other consumer gets it. A
 * reservation does not count towards `maxDeliveries`. Only `deliver` does, which is called right before the handler.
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
/** A deadline is renewed this often within its duration, so that one renewal may fail without harm. */
const RENEWALS_PER_DEADLINE = 3;

export class Reservation {
  /** True if an earlier consumer stopped responding while it had this record, so the record may crash consumers. */
  readonly isSuspect: boolean;
  readonly ackMillis: number;
  /** Sends an operation on this record. Resolves with false if this consumer no longer holds the record. */
  readonly #ask: (kind: Settle['kind']) => Promise<boolean>;
  /** True once `deliver` was called, so that the state machine may have counted a delivery. */
  #mayBeCounted = false;

  constructor({ index, isSuspect }: Reserved, token: number, ackMillis: number, send: SendSettlement) {
    this.isSuspect = isSuspect;
    this.ackMillis = ackMillis;
    this.#ask = async (kind) => (await send({ kind, index, token, millis: ackMillis })) === 1;
  }

  /**
   * Counts the delivery and starts its deadline. Repeated calls count once. Resolves with false if another consumer has
   * the record. `isShared` says that other records are handled at the same time, so a crash may not be this record's
   * fault.
   */
  async deliver(isShared: boolean): Promise<boolean> {
    const askedAt = systemClock.now();
    this.#mayBeCounted = true;
    if (!(await this.#ask(isShared ? GROUP_OPERATION.deliverShared : GROUP_OPERATION.deliver))) return false;
    // If the answer was slow, as during a failover, much of the deadline is already used up. Renew it in that case.
    return systemClock.now() - askedAt < this.ackMillis / 2 || (await this.#ask(GROUP_OPERATION.renew));
  }

  /** Like `deliver`, but retries temporary failures. If `signal` is aborted meanwhile, gives the record back. */
  async deliverUnless(signal: AbortSignal | undefined, isShared: boolean): Promise<boolean> {
    const isStopped = (): boolean => signal?.aborted === true;
    const isDelivered = await retry(() => this.deliver(isShared), isStopped);
    if (!isStopped()) return isDelivered === true;
    await this.cancel();
    return false;
  }

  /**
   * Gives back a record that was never passed to a handler. Never rejects: after a failure, the record becomes
   * available at its deadline anyway. But a delivery that was already counted would stay counted, so in that case the
   * call is retried until the deadline.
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

/** Whether an error may go away by itself. CORRUPT counts, because a damaged data blob can be repaired or restored. */
const isTemporary = (error: unknown): boolean =>
  isScriptoriumError(error) &&
  !['CLOSED', 'FULL', 'BAD_FRAME'].includes(error.code) &&
  (error.retriable ||
    error.code === 'CORRUPT' ||
    error.outcome !== 'not-executed' ||
    error.code.startsWith('DEADLINE_'));
