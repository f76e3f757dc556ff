/** Ends connections abruptly, for tests of faults. */
import type { Socket } from 'node:net';

/** Resets a connection. Use this in place of `resetAndDestroy`, with which a test's process has hung at its exit. */
export const reset = (socket: Socket): Socket => (socket.writable ? socket.resetAndDestroy() : socket.destroy());
