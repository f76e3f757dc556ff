/**
 * Writes log lines to standard output or standard error without ever blocking the server (O06). If the output is a full
 * pipe or disk, up to 1 MiB of lines waits in memory, and further lines are dropped.
 */
import { constants, fstatSync, openSync, write, writeSync } from 'node:fs';
import { Socket } from 'node:net';

const MAX_WAITING_BYTES = 1024 * 1024;
const RETRY_MILLIS = 100;

export class LineOutput {
  /** Called when a full pipe or disk accepts lines again, with the number of writes dropped while it was full. */
  onResumed: ((count: number) => void) | null = null;
  readonly #descriptor: number;
  #waiting: Buffer[] = [];
  #waitingBytes = 0;
  #writing: Buffer | null = null;
  #dropped = 0;
  /**
   * True after a partial write, when the output may end in the middle of a line. If writing the rest fails, the next
   * write starts with a line break.
   */
  #lineIsOpen = false;

  /** `descriptor` must be non-blocking (see `withoutBlocking`): a write to a full pipe then fails with EAGAIN. */
  constructor(descriptor: number) {
    this.#descriptor = descriptor;
  }

  /** Accepts whole lines and returns before they are written. */
  write(text: string | Uint8Array): void {
    const bytes = typeof text === 'string' ? Buffer.from(text) : Buffer.from(text);
    if (this.#waitingBytes + bytes.length > MAX_WAITING_BYTES) {
      this.#dropped += 1;
      return;
    }
    this.#waiting.push(bytes);
    this.#waitingBytes += bytes.length;
    if (this.#writing === null) this.#next();
  }

  /** Tries once to write all waiting lines. Call this only when the process is about to exit. */
  flush(): void {
    let rest = Buffer.concat([this.#writing ?? Buffer.alloc(0), ...this.#waiting]);
    this.#waiting = [];
    try {
      while (rest.length > 0) rest = rest.subarray(writeSync(this.#descriptor, rest));
    } catch {
      // Give up: the output accepts nothing, and the process must exit.
    }
  }

  #next(): void {
    if (this.#waiting.length === 0) return;
    const lines = this.#lineIsOpen ? [Buffer.from('\n'), ...this.#waiting] : this.#waiting;
    this.#waiting = [];
    this.#waitingBytes = 0;
    this.#writeOn(Buffer.concat(lines));
  }

  #writeOn(bytes: Buffer): void {
    this.#writing = bytes;
    write(this.#descriptor, bytes, (error, written) => {
      if (error?.code === 'EAGAIN') {
        setTimeout(() => this.#writeOn(bytes), RETRY_MILLIS).unref();
      } else if (error === null && written < bytes.length) {
        this.#lineIsOpen = true;
        this.#writeOn(bytes.subarray(written));
      } else {
        this.#writing = null;
        if (error === null) this.#written();
        else this.#dropped += 1;
        this.#next();
      }
    });
  }

  #written(): void {
    this.#lineIsOpen = false;
    const dropped = this.#dropped;
    this.#dropped = 0;
    if (dropped > 0) this.onResumed?.(dropped);
  }
}

/** Keeps the sockets of `makeNonBlocking` from being garbage-collected, which would close their descriptors. */
const sockets: { readonly descriptor: number; readonly socket: Socket }[] = [];

function makeNonBlocking(descriptor: number): void {
  try {
    // Node.js makes a descriptor non-blocking when it creates a Socket for it. This is the socket's only purpose.
    sockets.push({ descriptor, socket: new Socket({ fd: descriptor, readable: false, writable: true }) });
  } catch {
    // This output is neither a socket nor a pipe. Use it unchanged, although writing to it may block.
  }
}

/**
 * Makes standard output and standard error non-blocking again. When a child process inherits one of them, Node.js
 * switches that output to blocking mode, for the parent too. So call this after starting such a child. An example is
 * esbuild 0.28, which inherits standard error.
 */
export function restoreNonBlocking(): void {
  for (const descriptor of new Set(sockets.map((it) => it.descriptor))) makeNonBlocking(descriptor);
}

/**
 * Returns a non-blocking descriptor for the same output. A pipe or terminal is opened a second time for this, because
 * the shell shares the original descriptor and expects it to block. For a regular file, returns `descriptor` itself.
 */
function withoutBlocking(descriptor: number): number {
  // After a plain `fstat` of a pipe, Node.js 20.20 resolves no symbolic links, so a package that pnpm has installed cannot
  // find its dependencies. The cause is a buffer that all plain stat calls share. With `bigint`, it is unaffected.
  if (fstatSync(descriptor, { bigint: true }).isFile()) return descriptor;
  const { O_WRONLY, O_APPEND, O_NONBLOCK, O_NOCTTY } = constants;
  try {
    return openSync(`/proc/self/fd/${descriptor}`, O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY);
  } catch {
    // A socket cannot be opened a second time. Fall back to making the original descriptor non-blocking.
  }
  makeNonBlocking(descriptor);
  return descriptor;
}

const outputs = new Map<1 | 2, LineOutput>();

/** Returns the one `LineOutput` for standard output (1) or standard error (2). It is flushed when the process exits. */
export function lineOutput(descriptor: 1 | 2): LineOutput {
  let output = outputs.get(descriptor);
  if (output === undefined) {
    const opened = new LineOutput(withoutBlocking(descriptor));
    process.on('exit', () => opened.flush());
    outputs.set(descriptor, opened);
    output = opened;
  }
  return output;
}
