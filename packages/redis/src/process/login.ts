/** How a worker reaches its Redis server: over a Unix socket, as an ACL user that is reserved for the worker. */
import { connect, type Socket } from 'node:net';
import { resp } from 'scriptorium/service';

export const WORKER_USER = 'scriptorium';

export interface Login {
  /** Path of the server's Unix socket. */
  readonly socket: string;
  /** Password of WORKER_USER. */
  readonly secret: string;
}

/** Connects and sends `AUTH`. The caller must read the one-line reply, which begins with `+` on success. */
export function dial({ socket: path, secret }: Login): Socket {
  const socket = connect(path);
  socket.write(resp.command('AUTH', WORKER_USER, secret));
  return socket;
}
