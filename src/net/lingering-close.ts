/**
 * Closes a connection without losing the last reply. If a server closes a socket while the client is still sending, TCP
 * resets the connection and the client loses the replies that it has not read. So the server closes only its sending
 * side, and discards further input for up to 10 s or 1 GiB.
 */
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';

const MAX_MILLIS = 10_000;
const SILENCE_MILLIS = 500;
const MAX_BYTES = 1024 * 1024 * 1024;

/** Sends all pending data, then closes the socket as described above. The socket must allow half-open connections. */
export function endGently(socket: Duplex): void {
  if (socket.destroyed || socket.writableEnded) return;
  let dropped = 0;
  socket.on('data', (chunk: Buffer) => {
    dropped += chunk.length;
    if (dropped > MAX_BYTES) socket.destroy();
  });
  socket.end(() => {
    if (socket.destroyed) return;
    const late = setTimeout(() => socket.destroy(), MAX_MILLIS);
    socket.on('close', () => clearTimeout(late));
  });
  socket.resume();
}

/**
 * Resolves when all `sockets` of a stopping server are closed. The code that serves a socket must call its `end` after
 * the last reply. A client's connection pool may never close the client's side, so this function destroys sockets:
 * - each socket, once its last reply is sent and the client has been silent for half a second;
 * - all remaining sockets after 10 s.
 */
export async function allClosed(sockets: Iterable<Socket>): Promise<void> {
  const open = [...sockets].filter((socket) => !socket.destroyed);
  const late = setTimeout(() => {
    for (const socket of open) socket.destroy();
  }, MAX_MILLIS);
  const closed = open.map((socket) => {
    const linger = (): void => void socket.setTimeout(SILENCE_MILLIS, () => socket.destroy());
    if (socket.writableFinished) linger();
    else socket.once('finish', linger);
    return new Promise((resolve) => socket.once('close', resolve));
  });
  await Promise.all(closed);
  clearTimeout(late);
}
