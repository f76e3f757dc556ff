/**
 * Opens a connection on which the worker acts as a replica of its Redis server, for dump.ts and replication-stream.ts.
 * Such a connection carries a few reply lines and then raw bytes. The helpers here therefore read exactly one line at a
 * time, and leave the following bytes in the socket.
 */
import type { Socket } from 'node:net';
import { resp } from 'scriptorium/service';
import { dial, type Login } from '../process/login.ts';

const MAX_LINE_BYTES = 1024;
const LINE_FEED = 10;
/**
 * The replica capabilities that the worker announces. Redis knows further capabilities, but with those it would use a
 * second connection, or send its snapshot (the RDB) without a checksum.
 */
const CAPABILITIES = ['capa', 'eof', 'capa', 'psync2'];

/**
 * Logs in, and tells the server that this connection is a replica with the same version as the server. `options` are
 * further arguments for `REPLCONF`. Resolves with the paused socket, and rejects if the server refuses.
 */
export async function openSyncLink(login: Login, ...options: readonly string[]): Promise<Socket> {
  const socket = dial(login);
  socket.on('error', () => {}); // readers notice that the socket is closed
  await expectLine(socket, /^\+/);
  socket.write(resp.command('REPLCONF', ...CAPABILITIES, ...(await versionOption(socket)), ...options));
  await expectLine(socket, /^\+/);
  return socket;
}

/**
 * Returns the `REPLCONF` arguments that announce the server's own version. Without them, Valkey sends an old RDB format
 * that cannot hold all values. Redis has no such option, so for Redis the result is empty.
 */
async function versionOption(socket: Socket): Promise<readonly string[]> {
  socket.write(resp.command('INFO', 'server'));
  const length = Number((await expectLine(socket, /^\$(\d{1,4})$/))[1]) + '\r\n'.length;
  let info = '';
  while (info.length < length) {
    const bytes: Buffer | null = socket.read();
    if (bytes === null) await readable(socket);
    else info += bytes.toString('latin1');
  }
  const version = /^valkey_version:([\d.]+)/m.exec(info)?.[1];
  return version === undefined ? [] : ['version', version];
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
    const wake = (): void => {
      socket.off('readable', wake).off('close', wake);
      if (socket.destroyed) reject(new Error('the Redis server closed the connection'));
      else resolve();
    };
    if (socket.destroyed) wake();
    else socket.on('readable', wake).on('close', wake);
  });
}
