/** The application's handle on one shard. It outlives the shard's threads, and calls each through a channel of its own. */

import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import type { MachineType } from '../../apps/typed/client/machine-client.ts';
import { shown } from '../../base/alarms/alarms.ts';
import { errorAimedAt } from '../../base/alarms/shard-advice.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import type { WorkerStatus } from '../../net/status/status.ts';
import type { CallOptions } from '../../node/client/log-service.ts';
import { decodeError, type EncodedError } from '../channel/errors.ts';
import { type Frame, isFrame } from '../channel/frames.ts';
import type { Answer } from '../channel/messages.ts';
import { EMPTY_VIEW } from '../channel/view.ts';
import { type HandleParts, MachineHandle } from '../machine-handle.ts';
import type { ShardChannel, ShardEvent } from './messages.ts';

/**
 * One shard of a named machine in an embedded node: a log with its own leader and its own state. It has all that a node
 * has for the machine in the option `machine`. While the shard's worker is starting, calls wait until their deadline.
 */
export class EmbeddedShard<Of extends MachineType = MachineType> extends MachineHandle<Of> {
  /** The name by which operators and log messages know the shard, such as `billing` or `seats/3`. */
  readonly label: string;
  /**
   * True once the node has learned that the shard's machine was deleted.
   * @internal
   */
  isDeleted = false;
  readonly #parts: HandleParts;
  #port: MessagePort | null = null;

  /** @internal */
  constructor(label: string, parts: HandleParts) {
    super(parts);
    this.label = label;
    this.#parts = parts;
    this.receive({ kind: 'waiting', why: 'the node has not found its cluster yet' });
  }

  /**
   * Resolves with the status of this node's worker of the shard. No other node is contacted.
   * @throws DEADLINE_BEFORE_SEND if the worker does not run; the message says why. CLOSED.
   */
  status(options?: CallOptions): Promise<WorkerStatus> {
    return this.#parts.thread.request('workerStatus', null, options);
  }

  /**
   * Resolves with whether the state machine has named logs. Waits until the shard's worker runs.
   * @internal
   */
  hasLogs(signal: AbortSignal): Promise<boolean> {
    return this.#parts.thread.request('hasLogs', null, { signal });
  }

  /** @internal */
  receive(event: ShardEvent): void {
    const { caller } = this.#parts.thread;
    if (event.kind === 'view') this.show(event.view);
    else if (event.kind === 'connected') this.#connect(event.channel);
    else if (event.kind === 'waiting') this.#disconnect(event.why);
    else {
      const error = decodeError(event.error) as ScriptoriumError;
      this.isDeleted = error.code === 'CLOSED';
      caller.refuse(error);
      this.endWaits(shown(error));
    }
  }

  /**
   * Call this when the node's thread has ended.
   * @internal
   */
  abandon(): void {
    this.#disconnect('the node was stopped');
    this.#parts.thread.caller.abandon();
    this.show({ ...EMPTY_VIEW, code: this.code });
  }

  #connect({ port, memory }: ShardChannel): void {
    this.#disconnect('its thread is starting');
    this.#port = port;
    port.on('message', this.#answered);
    port.once('close', () => {
      if (this.#port !== port) return;
      // All answers have arrived. The port must not be read now, because Node.js has freed its queue.
      this.#port = null;
      this.#disconnect('its thread has ended');
    });
    this.#parts.thread.caller.connect(port, memory);
  }

  readonly #answered = (message: Frame | Answer): void => {
    const { caller } = this.#parts.thread;
    if (isFrame(message)) caller.receiveFrame(message);
    else caller.receive(message.kind === 'error' ? { ...message, error: this.#aimed(message.error) } : message);
  };

  /** Points the advice in an error at this shard. The stack repeats the message, and is what Node.js prints. */
  #aimed(error: EncodedError): EncodedError {
    const aim = (text: string): string => errorAimedAt(this.label, error.fields.code, text);
    return { ...error, message: aim(error.message), stack: error.stack && aim(error.stack) };
  }

  /** Takes the last answers of a thread that has ended, and makes further calls wait. */
  #disconnect(why: string): void {
    const port = this.#port;
    this.#port = null;
    if (port !== null) {
      for (let last = receiveMessageOnPort(port); last !== undefined; last = receiveMessageOnPort(port))
        this.#answered(last.message);
      port.close();
    }
    const waiting = new ScriptoriumError('NO_LEADER', `the shard ${this.label} is not served here yet: ${why}`);
    this.#parts.thread.caller.disconnect(waiting);
  }
}
