/** `Message`: one delivery of a record to a consumer in a consumer group, with the methods to ack or release it. */

import type { ScriptoriumError } from '../../../base/errors.ts';
import { checkArgument, integer, optionsCheck } from '../../../base/options.ts';
import { copyOf } from '../../../base/unpinned.ts';
import { GROUP_OPERATION } from '../format/groups.ts';
import type { LogRecord } from '../format/queries.ts';
import type { Decoder } from './decoder.ts';
import type { Reservation, Taken } from './reservation.ts';

/** Options of `Message.release`. */
export interface ReleaseOptions {
  /**
   * Milliseconds before the record is delivered again, up to 30 days.
   * @defaultValue 0 ms
   */
  readonly delayMillis?: number;
}

/** Called when the signal of a message is first read. */
export type Watch = (message: Message<unknown>, reservation: Reservation) => void;

export const MAX_MILLIS = 30 * 24 * 3600 * 1000;
export const ACK_MILLIS = integer(1, MAX_MILLIS);
export const DELAY_MILLIS = integer(0, MAX_MILLIS);
const checkReleaseOptions = optionsCheck<ReleaseOptions>({ delayMillis: DELAY_MILLIS });

/**
 * A record that a consumer has received. The delivery becomes stale once the record is acknowledged, released,
 * delivered again or moved to the dead-letter log. On a stale delivery, `ack`, `extend` and `release` change nothing
 * and resolve with false.
 */
export class Message<Value = Uint8Array> implements LogRecord {
  readonly logId: number;
  /** The record's index in its log, which is the same at each delivery. */
  readonly index: number;
  readonly timestampMillis: number;
  readonly bytes: Buffer;
  /**
   * Number of deliveries so far, including this one. A delivery counts even if its consumer died on receiving it. A
   * delivery that a stop has cut short does not count, so the next delivery has the same number.
   */
  readonly deliveries: number;
  /** A fencing token for other systems: a later delivery of the same record has a higher token. */
  readonly token: number;
  readonly #reservation: Reservation;
  readonly #decode: Decoder<Value>;
  readonly #watch: Watch | undefined;
  #value: Value | undefined;
  /** Made on first use, because most handlers never need it. */
  #controller: AbortController | null = null;
  #interruption: ScriptoriumError | null = null;

  /** @internal */
  constructor({ record, reservation }: Taken, decode: Decoder<Value>, watch?: Watch) {
    this.logId = record.logId;
    this.index = record.index;
    this.timestampMillis = record.timestampMillis;
    this.bytes = copyOf(record.bytes);
    this.deliveries = reservation.deliveries;
    this.token = reservation.token;
    this.#reservation = reservation;
    this.#decode = decode;
    this.#watch = watch;
  }

  /**
   * The decoded record, or `bytes` if the log has no decoder. It is decoded on first use, so a decoder's error is
   * thrown here, and affects only this record.
   */
  get value(): Value {
    this.#value ??= this.#decode(this.bytes);
    return this.#value;
  }

  /**
   * Acknowledges that the record was handled. If this resolves with true, the group never delivers the record again.
   * @example if (!(await message.ack())) console.log('too late: somebody else has it');
   * @throws GROUP_GONE, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND,
   * DEADLINE_EXCEEDED, CLOSED.
   */
  ack(): Promise<boolean> {
    return this.#reservation.settle(GROUP_OPERATION.ack, 0);
  }

  /**
   * Sets the deadline for acknowledging this delivery to `millis` from now. The maximum is 30 days.
   * @example await message.extend(60_000);
   * @throws GROUP_GONE, BAD_OPTION, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND,
   * DEADLINE_EXCEEDED, CLOSED.
   */
  async extend(millis: number): Promise<boolean> {
    checkArgument('millis', millis, ACK_MILLIS);
    return await this.#reservation.extend(millis);
  }

  /**
   * Gives the record back to the group, to be delivered again. The delivery counts as failed. While the record
   * waits, later records are delivered, unless the group's `maxPending` is 1.
   *
   * After a stop has aborted `signal`, the delivery does not count, and the record is available again without a delay.
   * @example await message.release({ delayMillis: 1000 * message.deliveries });
   * @throws GROUP_GONE, BAD_OPTION, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND,
   * DEADLINE_EXCEEDED, CLOSED.
   */
  async release(options: ReleaseOptions = {}): Promise<boolean> {
    checkReleaseOptions(options);
    if (this.#interruption?.code === 'ABORTED') return await this.#reservation.settle(GROUP_OPERATION.cancel, 0);
    return await this.#reservation.settle(GROUP_OPERATION.release, options.delayMillis ?? 0);
  }

  /**
   * Aborted when the handler should give up. The signal's `reason` is a `ScriptoriumError`, whose `code` says why:
   * - `ABORTED`: the consumer is stopping, by the `signal` of `work` or `consume` or by `node.stop()`, and the grace
   *   period has passed.
   * - `CLOSED`: the client was closed, or the node has stopped without a drain. The record was given back.
   * - `FENCED`: the record's deadline has passed, so another consumer may have the record.
   *
   * To give up, throw, or call `release`. The record is then delivered again without a pause, and the handler has not
   * failed. A handler of `work` that returns has finished its job, even if the signal is aborted.
   * @example await group.work(({ signal }) => fetch('https://example.org/hook', { signal }));
   */
  get signal(): AbortSignal {
    if (this.#controller === null) {
      this.#controller = new AbortController();
      this.#watch?.(this, this.#reservation);
    }
    if (this.#interruption !== null) this.#controller.abort(this.#interruption);
    return this.#controller.signal;
  }

  /**
   * The reason of `signal`, or null if it is not aborted.
   * @internal
   */
  get interruption(): ScriptoriumError | null {
    return this.#interruption;
  }

  /**
   * Aborts `signal`. The first reason stays.
   * @internal
   */
  interrupt(reason: ScriptoriumError): void {
    this.#interruption ??= reason;
    this.#controller?.abort(this.#interruption);
  }
}
