/**
 * Carries tasks to the state machine's thread. That thread blocks in `Atomics.wait` instead of running its event loop.
 * This has two benefits: a task wakes the thread within microseconds, and no timer of the state machine fires while the
 * thread waits (M13). The sender posts a message, and then increments a counter in shared memory to wake the thread.
 *
 * A small task is already in shared memory, and its message would hold only its offset (base/staging-buffer.ts). If the
 * thread is idle, that offset is stored beside the counter, and no message is posted at all.
 */
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';

/** The positions in `Mailbox.words`. */
const SENT = 0;
const OFFSET = 1;
export const MAILBOX_WORDS = 2;

export interface Mailbox {
  readonly port: MessagePort;
  /** Two numbers in shared memory: how many tasks were sent, and the offset of a task that has no message, or 0. */
  readonly words: Int32Array;
}

/** @param isIdle - True if the thread has answered all earlier tasks. */
export function send(
  { port, words }: Mailbox,
  message: unknown,
  transfer: readonly (ArrayBuffer | MessagePort)[],
  isIdle: boolean,
): void {
  if (isIdle && typeof message === 'number') Atomics.store(words, OFFSET, message);
  else port.postMessage(message, transfer);
  Atomics.add(words, SENT, 1);
  Atomics.notify(words, SENT);
}

/** A message that was taken from the port, but must wait for the task that was sent before it. */
let overtaken: { readonly message: unknown } | undefined;

/** Blocks the thread until there is a message. */
export function receive({ port, words }: Mailbox): unknown {
  for (;;) {
    // Read the counter before looking for a task. Otherwise the wait would miss a task sent between the two steps.
    const seen = Atomics.load(words, SENT);
    // A task without a message is older than every message in the port, because it is sent only to an idle thread. So the
    // offset is read again after the port: both tasks may have been sent since the first look.
    if (Atomics.load(words, OFFSET) === 0) overtaken ??= receiveMessageOnPort(port);
    const offset = Atomics.exchange(words, OFFSET, 0);
    if (offset !== 0) return offset;
    if (overtaken !== undefined) {
      const { message } = overtaken;
      overtaken = undefined;
      return message;
    }
    Atomics.wait(words, SENT, seen);
  }
}
