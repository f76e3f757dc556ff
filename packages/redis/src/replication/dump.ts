/**
 * Copies the whole state of a Redis server, for a snapshot. The worker connects as a replica and requests a full sync.
 * The server forks, and the child sends the state in Redis's snapshot format (RDB) while the server keeps serving.
 */
import type { Socket } from 'node:net';
import { resp, SNAPSHOT_BLOCK_BYTES, setStallAwareTimeout, systemClock } from 'scriptorium/service';
import type { Control } from '../process/control.ts';
import { expectLine, openSyncLink } from './sync-link.ts';

/**
 * How long to wait for the server to announce that it has begun the copy. A server that takes longer is still writing
 * an earlier copy. The limit is short, because a worker that leads holds back all replies to clients during this wait.
 */
const BEGIN_MILLIS = 100;

export class Dump {
  /** The offset in the server's replication stream up to which the copy includes all changes. */
  readonly offset: number;
  readonly #socket: Socket;

  private constructor(socket: Socket, offset: number) {
    this.#socket = socket;
    this.offset = offset;
  }

  /**
   * Requests a copy, and resolves when the server has forked. Rejects if the server does not fork promptly.
   * @param minOffset The lowest acceptable `offset`. The server may offer a copy that it had begun before this request.
   *   If that copy's offset is below `minOffset`, the call rejects.
   */
  static async begin(control: Control, minOffset: number): Promise<Dump> {
    const socket = await openSyncLink(control.login, 'rdb-only', '1');
    socket.write(resp.command('PSYNC', '?', '-1'));
    const begun = expectLine(socket, /^\+FULLRESYNC \w+ (\d+)$/);
    begun.catch(() => {}); // the error is thrown below, where `begun` is awaited
    let cancel = (): void => {};
    try {
      // Forking a large server is slow, and must not count towards BEGIN_MILLIS. A server answers nothing while it
      // forks, so start the timeout only when it has answered this PING.
      await control.call('PING');
      cancel = setStallAwareTimeout(systemClock, BEGIN_MILLIS, () => socket.destroy());
      const offset = Number((await begun)[1]);
      if (offset < minOffset) throw new Error('it is still writing an earlier copy');
      return new Dump(socket, offset);
    } catch (cause) {
      socket.destroy();
      throw new Error(`the Redis server cannot start a copy of its state now (${(cause as Error).message})`, {
        cause,
      });
    } finally {
      cancel();
    }
  }

  /** Yields the RDB in blocks of SNAPSHOT_BLOCK_BYTES; the last block may be shorter. Throws if the copy breaks off. */
  async *blocks(): AsyncGenerator<Uint8Array, void> {
    // The server announces either the length of the RDB, or a 40-byte marker that will follow its end.
    const [, end = '', length] = await expectLine(this.#socket, /^\$(?:EOF:(.{40})|(\d+))$/);
    let rest = Buffer.alloc(0);
    let received = 0;
    let chunks: Buffer[] = [];
    let chunkBytes = 0;
    for await (const chunk of this.#socket as AsyncIterable<Buffer>) {
      received += chunk.length;
      chunkBytes += chunk.length;
      chunks.push(chunk);
      if (length === undefined) rest = Buffer.concat([rest, chunk.subarray(-end.length)]).subarray(-end.length);
      const isComplete = length === undefined ? rest.toString('latin1') === end : received === Number(length);
      if (!isComplete && chunkBytes < SNAPSHOT_BLOCK_BYTES + end.length) continue;
      let bytes = Buffer.concat(chunks);
      for (; bytes.length > SNAPSHOT_BLOCK_BYTES + end.length; bytes = bytes.subarray(SNAPSHOT_BLOCK_BYTES))
        yield bytes.subarray(0, SNAPSHOT_BLOCK_BYTES);
      if (isComplete) return yield bytes.subarray(0, bytes.length - end.length);
      chunks = [bytes];
      chunkBytes = bytes.length;
    }
    throw new Error(`the Redis server ended the copy of its state after ${received} bytes`);
  }

  close(): void {
    this.#socket.destroy();
  }
}
