/**
 * Closes a connection without losing the last reply. If a server closes a socket while the client still sends, the
 * client loses unread replies. So the server closes only its sending side, and ignores input for up to 10 s and 1 GiB.
 */
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';

const MAX_MILLIS = 10_000;
const SILENCE_MILLIS = 500;
const MAX_BYTES = 1024 * 1024 * 1024;

/** Send all pending data, then close the socket. The socket must allow half-open connections. */
export function endGently(socket: Duplex): void {
  if (socket.destroyed || socket.writableEnded) return;
  let dropped = 0;
  socket.on('data', (chunk: Buffer) => {
    dropped += chunk.length;
    if (dropped > MAX_BYTES) socket.destroy();
  });
  socket.end(() => {
    const late = setTimeout(() => socket.destroy(), MAX_MILLIS);
    socket.on('close', () => clearTimeout(late));
  });
  socket.resume();
}

/**
 * For a server that stops: resolves when all `sockets` are closed. Whoever serves one ends it after its last reply. It is closed
 * when that is sent and its client is silent, because a pool may keep an ended connection for ever; at the latest after 10 s.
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
