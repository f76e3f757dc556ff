/** Reads sockets into one buffer. A `data` event would allocate for each read, and with TLS for each 16 KiB. */
import type { Socket } from 'node:net';
import { RUNTIME } from '../base/runtime.ts';

const READ_BYTES = 256 * 1024;

/** Serves all sockets of this thread, because each read is handled before the next begins. */
let shared: Buffer | undefined;

interface Internals {
  readonly _handle?: { useUserBuffer?(buffer: Buffer): void } | null;
}

/**
 * Calls `read` with all that `socket` has received and receives from now on. The first `length` bytes are valid, and only
 * during the call.
 *
 * This is Node's option `onread`, which it offers neither for accepted sockets nor once a socket is open. So the fields
 * behind that option are set here. If a version of Node lacks them, `data` events do the same work more slowly.
 */
export function readReusing(socket: Socket, read: (bytes: Buffer, length: number) => void): void {
  socket.on('data', (bytes: Buffer) => read(bytes, bytes.length));
  while (socket.read() !== null); // emits what is buffered, which later reads would overtake
  if (RUNTIME !== 'Node.js') return; // others have fields of the same names, which do something else
  const fields = Object.getOwnPropertySymbols(socket);
  const [buffer, callback] = ['kBuffer', 'kBufferCb'].map((name) => fields.find((it) => it.description === name));
  const { _handle: handle } = socket as Internals;
  if (buffer === undefined || callback === undefined || handle?.useUserBuffer === undefined) return;
  // With a byte to spare, no view covers all of this memory. That tells it from memory which a receiver may keep.
  shared ??= Buffer.allocUnsafeSlow(READ_BYTES + 1).subarray(0, READ_BYTES);
  Object.assign(socket, { [buffer]: shared, [callback]: (length: number, bytes: Buffer) => void read(bytes, length) });
  handle.useUserBuffer(shared);
}
