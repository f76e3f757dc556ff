/** A connection on which the worker takes the part of a replica: a few lines of replies, and then a stream of bytes. */
import type { Socket } from 'node:net';
import { command } from '../../resp/encode-command.ts';
import { dial, type Login } from '../process/login.ts';

const MAX_LINE_BYTES = 1024;
const LINE_FEED = 10;

/** Logs in and sets options with `REPLCONF`. The socket is paused. Rejects if the server refuses. */
export async function openSyncLink(login: Login, ...options: readonly string[]): Promise<Socket> {
  const socket = dial(login);
  socket.on('error', () => {}); // readers notice that the socket is closed
  socket.write(command('REPLCONF', ...options));
  await expectLine(socket, /^\+/);
  await expectLine(socket, /^\+/);
  return socket;
}

/** Reads the next line that is not empty. If it does not match, closes the socket and rejects. */
export async function expectLine(socket: Socket, pattern: RegExp): Promise<RegExpExecArray> {
  let line = '';
  while (line === '') line = await readLine(socket);
  const match = pattern.exec(line);
  if (match !== null) return match;
  socket.destroy();
  throw new Error(`the Redis server answered ${JSON.stringify(line)}`);
}

async function readLine(socket: Socket): Promise<string> {
  const bytes: number[] = [];
  while (bytes.at(-1) !== LINE_FEED && bytes.length < MAX_LINE_BYTES) {
    const byte: Buffer | null = socket.read(1);
    if (byte === null) await readable(socket);
    else bytes.push(byte[0] as number);
  }
  return Buffer.from(bytes).toString('latin1').trim();
}

function readable(socket: Socket): Promise<void> {
  return new Promise((resolve, reject) => {
    const poll = (): void => {
      socket.off('readable', poll).off('close', poll);
      if (socket.destroyed) reject(new Error('the Redis server closed the connection'));
      else resolve();
    };
    if (socket.destroyed) poll();
    else socket.on('readable', poll).on('close', poll);
  });
}
