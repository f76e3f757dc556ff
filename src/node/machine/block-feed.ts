/**
 * Streams the blocks of a snapshot from the worker's thread to the state machine's thread, which restores the snapshot.
 * A state machine's `restore` is synchronous, so its thread cannot await the next block. Instead, that thread sleeps in
 * `Atomics.wait` until a counter in shared memory shows that a block was sent.
 */
import { MessageChannel, type MessagePort, receiveMessageOnPort } from 'node:worker_threads';

/**
 * How many blocks may be sent beyond those that the state machine's thread has asked for. This smooths out bursts on
 * both sides.
 */
export const BLOCKS_AHEAD = 16;
/**
 * Transferring a block to another thread avoids a copy, but gives away the block's whole ArrayBuffer. So a block is
 * transferred only if its ArrayBuffer has at most this many other bytes, such as a frame's header.
 */
const MAX_OTHER_BYTES = 512;

/** The receiving end of the feed, which is sent to the state machine's thread. */
export interface BlockSource {
  readonly port: MessagePort;
  /** Holds an Int32 that counts the messages sent to `port`. */
  readonly counter: SharedArrayBuffer;
}

/**
 * The error with which the state machine's thread is terminated if the blocks of its snapshot cannot be read. `cause`
 * is the read error.
 */
export class SourceFailed extends Error {}

/** The sending end of the feed, in the worker's thread. */
export class BlockFeed {
  readonly source: BlockSource;
  readonly #port: MessagePort;
  readonly #counter: Int32Array;
  readonly #progress: (isBusy: boolean) => void;
  #asked = 0;
  #sent = 0;
  #isClosed = false;
  #wake: () => void = () => {};

  /**
   * `progress` is called whenever the state machine's thread asks for a block or is sent one. `isBusy` is true if that
   * thread has been sent every block that it asked for, and false if it is waiting for one.
   */
  constructor(progress: (isBusy: boolean) => void) {
    const { port1, port2 } = new MessageChannel();
    const counter = new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT);
    this.source = { port: port2, counter };
    this.#port = port1;
    this.#counter = new Int32Array(counter);
    this.#progress = progress;
    port1.on('message', () => {
      if (this.#isClosed) return;
      this.#asked++;
      this.#progress(this.#sent >= this.#asked);
      this.#wake();
    });
  }

  /**
   * Sends all blocks, starting when the state machine's thread asks for the first block. A block that takes up nearly
   * all of its ArrayBuffer is transferred, so the caller can no longer use that block. Other blocks are copied. Rejects
   * if reading `blocks` fails.
   */
  async send(blocks: AsyncIterable<Uint8Array>): Promise<void> {
    while (this.#asked === 0 && !this.#isClosed) await this.#change();
    if (this.#isClosed) return;
    for await (const block of blocks) {
      while (this.#sent >= this.#asked + BLOCKS_AHEAD && !this.#isClosed) await this.#change();
      if (this.#isClosed) return;
      this.#post(ownsBuffer(block) ? block : new Uint8Array(block));
    }
    this.#post(null);
  }

  close(): void {
    this.#isClosed = true;
    this.#port.close();
    this.#wake();
  }

  #change(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }

  #post(block: Uint8Array<ArrayBuffer> | null): void {
    if (this.#isClosed) return;
    this.#port.postMessage(block, block === null ? [] : [block.buffer]);
    Atomics.add(this.#counter, 0, 1);
    Atomics.notify(this.#counter, 0);
    this.#sent++;
    this.#progress(this.#sent >= this.#asked);
  }
}

const ownsBuffer = (block: Uint8Array): block is Uint8Array<ArrayBuffer> =>
  block.buffer.byteLength - block.length <= MAX_OTHER_BYTES;

/** Yields the blocks in the state machine's thread. The thread sleeps until each block arrives. */
export function* receiveBlocks({ port, counter }: BlockSource): Generator<Uint8Array, void> {
  const sent = new Int32Array(counter);
  for (;;) {
    port.postMessage(null);
    // Read the counter before checking the port. In the other order, a message sent between the two steps would already
    // be counted in `seen`, and the wait below would sleep although the message is there.
    let seen = Atomics.load(sent, 0);
    let received = receiveMessageOnPort(port);
    while (received === undefined) {
      Atomics.wait(sent, 0, seen);
      seen = Atomics.load(sent, 0);
      received = receiveMessageOnPort(port);
    }
    if (received.message === null) return;
    yield received.message;
  }
}

/** For a state machine that cannot sleep, because it shares its thread: resolves when all blocks have arrived. */
export function collectBlocks({ port }: BlockSource): Promise<Iterable<Uint8Array>> {
  const blocks: Uint8Array[] = [];
  function* takeEach(): Generator<Uint8Array, void> {
    while (blocks.length > 0) yield blocks.shift()!;
  }
  return new Promise((resolve, reject) => {
    port.on('message', (block: Uint8Array | null) => {
      if (block === null) return resolve(takeEach());
      blocks.push(block);
      port.postMessage(null);
    });
    port.on('close', () => reject(new Error('the snapshot has ended early')));
    port.postMessage(null);
  });
}
