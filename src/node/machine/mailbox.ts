/**
 * Brings tasks to the state machine's thread. The thread sleeps outside its event loop, so that a task wakes it within
 * microseconds, and no timer does (M13). A counter in shared memory tells it that a message has come.
 */
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';

export interface Mailbox {
  readonly port: MessagePort;
  /** One number in shared memory: how many messages were sent to the thread. */
  readonly sent: Int32Array;
}

export function send(
  { port, sent }: Mailbox,
  message: unknown,
  transfer: readonly (ArrayBuffer | MessagePort)[],
): void {
  port.postMessage(message, transfer);
  Atomics.add(sent, 0, 1);
  Atomics.notify(sent, 0);
}

/** Blocks the thread until there is a message. */
export function receive({ port, sent }: Mailbox): unknown {
  for (;;) {
    const seen = Atomics.load(sent, 0); // read before the port, so that no message can come unnoticed in between
    const received = receiveMessageOnPort(port);
    if (received !== undefined) return received.message;
    Atomics.wait(sent, 0, seen);
  }
}
