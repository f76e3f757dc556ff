/**
 * Moves an accepted TCP connection to another thread of this process. Node.js cannot do that, but all threads share
 * their file descriptors. So the first thread stops reading and tells the descriptor, and the second thread opens a
 * socket on a duplicate of it.
 *
 * The first thread keeps its socket open until the second has answered or has ended. Each descriptor thus has one owner
 * at any time, and none is left open when a thread dies.
 */
import { Socket } from 'node:net';
import { addon } from '../base/addon/addon.ts';
import { descriptorOf, handleOf } from './socket-handle.ts';

/** A connection on its way to another thread. It is plain data. */
export interface MovedSocket {
  readonly descriptor: number;
  /** The bytes that the first thread has read already. */
  readonly first: Uint8Array;
}

/**
 * Stops all reading from a paused socket, and describes it for `adoptSocket`. Returns null if the socket has closed.
 * Destroy the socket once it is adopted, and no sooner, because its descriptor could then be given to another file.
 */
export function releaseSocket(socket: Socket): MovedSocket | null {
  const handle = handleOf(socket);
  const descriptor = descriptorOf(socket);
  if (socket.destroyed || descriptor === null || handle?.readStop === undefined) return null;
  handle.readStop();
  handle.readStart = () => 0; // `read` would start the reading again
  const chunks: Buffer[] = [];
  for (let chunk = socket.read(); chunk !== null; chunk = socket.read()) chunks.push(chunk);
  return { descriptor, first: new Uint8Array(Buffer.concat(chunks)) };
}

/** Returns a paused socket with all the connection's bytes unread, or null if the process has no free descriptor. */
export function adoptSocket({ descriptor, first }: MovedSocket): Socket | null {
  const own = addon().duplicateDescriptor(descriptor);
  if (own < 0) return null;
  const socket = new Socket({ fd: own, readable: true, writable: true, allowHalfOpen: true });
  socket.on('error', () => {}); // a `close` event follows each error
  socket.pause().unshift(Buffer.from(first));
  return socket;
}
