/** `Message`: one delivery of a record to a consumer in a consumer group, with the methods to ack or release it. */

import { isScriptoriumError } from '../../../base/errors.ts';
import { checkArgument, integer, optionsCheck } from '../../../base/options.ts';
import { GROUP_OPERATION, type Settle } from '../format/groups.ts';
import type { LogRecord } from '../format/queries.ts';
import type { Decoder } from './decoder.ts';

/** Options of `Message.release`. */
export interface ReleaseOptions {
  /**
   * Milliseconds before the record is delivered again, up to 30 days.
   * @defaultValue 0 ms
   */
  readonly delayMillis?: number;
}

/**
 * Sends an operation on one record of a group, such as an ack. Resolves with 1 if the operation took effect, or with 0
 * if the delivery that `token` identifies is stale.
 */
export type SendSettlement = (settlement: Pick<Settle, 'kind' | 'index' | 'token' | 'millis'>) => Promise<number>;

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
  readonly bytes: Uint8Array;
  /** Number of deliveries so far, including this one. A delivery counts even if its consumer died on receiving it. */
  readonly deliveries: number;
  /** A fencing token for other systems: a later delivery of the same record has a higher token. */
  readonly token: number;
  readonly #send: SendSettlement;
  readonly #decode: Decoder<Value>;
  #value: Value | undefined;
  #mayBeSettled = false;

  /** @internal */
  constructor(record: LogRecord, deliveries: number, token: number, send: SendSettlement, decode: Decoder<Value>) {
    this.logId = record.logId;
    this.index = record.index;
    this.timestampMillis = record.timestampMillis;
    this.bytes = record.bytes;
    this.deliveries = deliveries;
    this.token = token;
    this.#send = send;
    this.#decode = decode;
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
   * True if an `ack` or `release` has taken effect, or has failed with an error that leaves its outcome unknown.
   * @internal
   */
  get mayBeSettled(): boolean {
    return this.#mayBeSettled;
  }

  /**
   * Acknowledges that the record was handled. If this resolves with true, the group never delivers the record again.
   * @example if (!(await message.ack())) console.log('too late: somebody else has it');
   * @throws GROUP_GONE, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND,
   * DEADLINE_EXCEEDED, CLOSED.
   */
  ack(): Promise<boolean> {
    return this.#settle(GROUP_OPERATION.ack, 0);
  }

  /**
   * Sets the deadline for acknowledging this delivery to `millis` from now. The maximum is 30 days.
   * @example await message.extend(60_000);
   * @throws GROUP_GONE, BAD_OPTION, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND,
   * DEADLINE_EXCEEDED, CLOSED.
   */
  async extend(millis: number): Promise<boolean> {
    checkArgument('millis', millis, ACK_MILLIS);
    return await this.#settle(GROUP_OPERATION.extend, millis);
  }

  /**
   * Gives the record back to the group, to be delivered again. While it waits, the record still counts towards the
   * group's `maxPending`.
   * @example await message.release({ delayMillis: 1000 * message.deliveries });
   * @throws GROUP_GONE, BAD_OPTION, NO_QUORUM, HALTED, STATE_MACHINE_FAILED, SESSION_EXPIRED, DEADLINE_BEFORE_SEND,
   * DEADLINE_EXCEEDED, CLOSED.
   */
  async release(options: ReleaseOptions = {}): Promise<boolean> {
    checkReleaseOptions(options);
    return await this.#settle(GROUP_OPERATION.release, options.delayMillis ?? 0);
  }

  async #settle(kind: Settle['kind'], millis: number): Promise<boolean> {
    const ends = kind !== GROUP_OPERATION.extend;
    try {
      const isDone = (await this.#send({ kind, index: this.index, token: this.token, millis })) === 1;
      this.#mayBeSettled ||= ends && isDone;
      return isDone;
    } catch (error) {
      this.#mayBeSettled ||= ends && isScriptoriumError(error) && error.outcome !== 'not-executed';
      throw error;
    }
  }
}
