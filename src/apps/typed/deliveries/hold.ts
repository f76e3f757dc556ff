/**
 * The cursor of a delivery is in the receiver's state, where the sender cannot see it. So the sender would trim events
 * that are still to be delivered. The receiver therefore keeps a copy of its position in the sender's event log, as a
 * cursor that holds that log (../../logs/state/holds.ts). The copy only ever names a position that is durable.
 */
import { isScriptoriumError } from '../../../base/errors.ts';
import { labelOf } from '../../../core/shards.ts';
import type { CallOptions, LogService } from '../../../node/client/log-service.ts';
import { refusalOf } from '../../logs/client/sender.ts';
import {
  decodeAnswers,
  deliveryCursorOf,
  END_OF_HOLD,
  encodeOperation,
  OPERATION,
  STATUS,
} from '../../logs/format/operations.ts';
import type { Receiving } from './options.ts';

export class SourceHold {
  /** The position that this object has stored last; null if it has stored none. */
  index: number | null = null;
  /** True if the sender has not understood the last move, because it still runs version 6 of the named logs. */
  isRefused = false;
  readonly #sender: Pick<LogService, 'propose'>;
  readonly #log: string;
  readonly #name: string;

  constructor(
    sender: Pick<LogService, 'propose'>,
    log: string,
    receiver: Pick<Receiving, 'name' | 'position' | 'shards'>,
  ) {
    this.#sender = sender;
    this.#log = log;
    this.#name = deliveryCursorOf(labelOf(receiver, receiver.position));
  }

  /** Holds the events after `index`. */
  async moveTo(index: number, options: CallOptions): Promise<void> {
    this.isRefused = !(await this.#send(index, options));
    this.index = this.isRefused ? null : index;
  }

  async release(options: CallOptions): Promise<void> {
    await this.#send(END_OF_HOLD, options);
  }

  /** Resolves with false if the sender does not know the operation. */
  async #send(position: number, options: CallOptions): Promise<boolean> {
    const operation = { kind: OPERATION.hold, log: this.#log, cursor: { name: this.#name, position } };
    try {
      const { result } = await this.#sender.propose(encodeOperation(operation), { ...options, evenIfFull: true });
      const [answer] = decodeAnswers(result, 1);
      if (answer!.status !== STATUS.done) throw refusalOf(operation, answer!);
      return true;
    } catch (error) {
      if (isScriptoriumError(error) && error.code === 'COMMAND_FAILED') return false;
      throw error;
    }
  }
}
