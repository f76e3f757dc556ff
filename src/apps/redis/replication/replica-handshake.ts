/** Makes a Redis server connect to the worker as to its master. It can do so only over TCP, so it gets a password for that. */
import { timingSafeEqual } from 'node:crypto';
import { createServer, type Socket } from 'node:net';
import { setStallAwareTimeout, systemClock } from '../../../base/clock.ts';
import { randomHex } from '../../../base/random.ts';
import { listen } from '../../../net/listen.ts';
import * as resp from '../../resp/encode.ts';
import { ProtocolError, type Request, RequestParser, TooLarge } from '../../resp/request-parser.ts';
import type { Control } from '../process/control.ts';
import type { Position } from './replication-stream.ts';

/** Connections at a time; the oldest makes room. Only the server should come, but every process of this machine could. */
const MAX_CALLERS = 16;
const TIMEOUT_MILLIS = 10_000;

/** A server that waits for the answer to its `PSYNC`. */
export interface ReplicaLink {
  readonly socket: Socket;
  /** Where its own stream ends. */
  readonly position: Position;
  /** Called whenever the server says up to which offset it has executed what it was fed. */
  executed: (offset: number) => void;
}

export async function connectReplica(control: Control): Promise<ReplicaLink> {
  const secret = randomHex(32);
  const callers = new Set<Socket>();
  const port = createServer({ noDelay: true });
  let cancel = (): void => {};
  const invited = new Promise<ReplicaLink>((resolve, reject) => {
    cancel = setStallAwareTimeout(systemClock, TIMEOUT_MILLIS, () =>
      reject(new Error('the Redis server does not come to be fed')),
    );
    port.on('connection', (socket) => {
      callers.add(socket);
      socket.once('close', () => callers.delete(socket));
      const [oldest] = callers;
      if (callers.size > MAX_CALLERS) oldest?.destroy();
      greet(socket, secret, (server) => {
        callers.delete(socket);
        resolve(server);
      });
    });
  });
  invited.catch(() => {}); // reported below
  try {
    const number = await listen(port, '127.0.0.1', 0);
    await control.call('CONFIG', 'SET', 'masteruser', '', 'masterauth', secret);
    await control.call('REPLICAOF', '127.0.0.1', `${number}`);
    return await invited;
  } finally {
    cancel();
    port.close();
    for (const socket of callers) socket.destroy();
  }
}

function greet(socket: Socket, secret: string, greeted: (server: ReplicaLink) => void): void {
  let isKnown = false;
  let server: ReplicaLink | null = null;
  const parser = new RequestParser(() => !isKnown);
  const answer = (request: Request): void => {
    const [name = '', first = '', second = ''] = request instanceof TooLarge ? [] : request.map(String);
    if (server !== null) {
      if (name === 'REPLCONF' && first === 'ACK') server.executed(Number(second));
    } else if (name === 'PSYNC' && isKnown) {
      server = { socket, position: { id: first, offset: Number(second) - 1 }, executed: () => {} };
      greeted(server);
    } else {
      if (name === 'AUTH') isKnown = isSame(first, secret);
      if (!(isKnown || name === 'PING') || !socket.write(resp.OK)) socket.destroy();
    }
  };
  socket.on('error', () => {}); // the 'close' event follows
  socket.on('data', (chunk: Buffer) => {
    try {
      parser.push(chunk, answer);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      socket.destroy();
    }
  });
}

function isSame(given: string, secret: string): boolean {
  const bytes = Buffer.from(given);
  return bytes.length === secret.length && timingSafeEqual(bytes, Buffer.from(secret));
}
