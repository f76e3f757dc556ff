/** A record that a consumer has taken. That counts as no delivery until `deliver`, which comes right before the handler. */

import { pause, systemClock } from '../../../base/clock.ts';
import { isScriptoriumError } from '../../../base/errors.ts';
import { GROUP_OPERATION, type Reserved, type Settle } from '../format/groups.ts';
import type { Message, SendSettlement } from './message.ts';

/** A reservation, and what the handler is to get. */
export interface Taken<Value> {
  readonly reservation: Reservation;
  readonly message: Message<Value>;
}

const FIRST_RETRY_MILLIS = 50;
const LONGEST_RETRY_MILLIS = 1000;
/** So that one renewal may fail. */
const RENEWALS_PER_DEADLINE = 3;

export class Reservation {
  /** A consumer has fallen silent over the record, so it may be one that kills consumers. */
  readonly isSuspect: boolean;
  readonly ackMillis: number;
  readonly #ask: (kind: Settle['kind']) => Promise<boolean>;
  #mayBeCounted = false;

  constructor({ index, isSuspect }: Reserved, token: number, ackMillis: number, send: SendSettlement) {
    this.isSuspect = isSuspect;
    this.ackMillis = ackMillis;
    this.#ask = async (kind) => (await send({ kind, index, token, millis: ackMillis })) === 1;
  }

  /**
   * Counts the delivery, once however often it is called, and begins its deadline. False if somebody else has the record.
   * `isShared`: other records are worked on beside it, so a crash need not be its fault.
   */
  async deliver(isShared: boolean): Promise<boolean> {
    const askedAt = systemClock.now();
    this.#mayBeCounted = true;
    if (!(await this.#ask(isShared ? GROUP_OPERATION.deliverShared : GROUP_OPERATION.deliver))) return false;
    // An answer that a failover has held up may have used up the deadline.
    return systemClock.now() - askedAt < this.ackMillis / 2 || (await this.#ask(GROUP_OPERATION.renew));
  }

  /** Like `deliver`, but it outlives a time without a leader, and cancels if `signal` is aborted meanwhile. */
  async deliverUnless(signal: AbortSignal | undefined, isShared: boolean): Promise<boolean> {
    const isStopped = (): boolean => signal?.aborted === true;
    const isDelivered = await retry(() => this.deliver(isShared), isStopped);
    if (!isStopped()) return isDelivered === true;
    await this.cancel();
    return false;
  }

  /**
   * Gives back a record that no handler has got. If that fails, it comes back at its deadline. But a count would stay, so taking
   * that back is tried for as long as the record is ours.
   */
  async cancel(): Promise<void> {
    const end = systemClock.now() + this.ackMillis;
    const cancel = (): Promise<boolean> => this.#ask(GROUP_OPERATION.cancel);
    await (this.#mayBeCounted ? retry(cancel, () => systemClock.now() > end) : cancel()).catch(() => {});
  }

  /** Keeps the deadline away until the result is called, or somebody else has the record, which `onLost` is told. */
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

/** Repeats a call while it fails for a reason that passes, such as an election. Null once `givesUp`. */
export async function retry<T>(call: () => Promise<T>, givesUp: () => boolean): Promise<T | null> {
  for (let millis = FIRST_RETRY_MILLIS; !givesUp(); millis = Math.min(2 * millis, LONGEST_RETRY_MILLIS)) {
    try {
      return await call();
    } catch (error) {
      if (!isPassing(error)) throw error;
      await pause(millis);
    }
  }
  return null;
}

/** A damaged data blob is repaired or put back, and `check` shows it meanwhile. */
const isPassing = (error: unknown): boolean =>
  isScriptoriumError(error) &&
  !['CLOSED', 'FULL', 'BAD_FRAME'].includes(error.code) &&
  (error.retriable ||
    error.code === 'CORRUPT' ||
    error.outcome !== 'not-executed' ||
    error.code.startsWith('DEADLINE_'));
