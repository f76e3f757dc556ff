/**
 * Carries tasks to the state machine's thread. That thread blocks in `Atomics.wait` instead of running its event loop.
 * This has two benefits: a task wakes the thread within microseconds, and no timer of the state machine fires while the
 * thread waits (M13). The sender posts a message, and then increments a counter in shared memory to wake the thread.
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
    // Read the counter before checking the port. Otherwise the wait would miss a message sent between the two steps.
    const seen = Atomics.load(sent, 0);
    const received = receiveMessageOnPort(port);
    if (received !== undefined) return received.message;
    Atomics.wait(sent, 0, seen);
  }
}
