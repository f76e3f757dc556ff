/** A minimal Redis client, with which a benchmark sends commands to any server that speaks the Redis protocol. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { RespConnection } from '../../apps/resp/connection.ts';
import { type Reply, replyParser } from '../../apps/resp/reply-parser.ts';
import { ScriptoriumError } from '../../base/errors.ts';

const CONNECT_MILLIS = 4000;

const refusal = ({ message }: Error): Error => new ScriptoriumError('COMMAND_FAILED', `Redis answered: ${message}`);

export class RedisConnection extends RespConnection<Reply> {
  /** Connects to a server. Rejects with UNREACHABLE if the connection fails or times out. */
  static async open(host: string, port: number): Promise<RedisConnection> {
    const socket = connect({ host, port, noDelay: true });
    try {
      await once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_MILLIS) });
    } catch (cause) {
      socket.destroy();
      throw new ScriptoriumError('UNREACHABLE', `cannot connect to Redis at ${host}:${port}`, { cause });
    }
    return new RedisConnection(socket, replyParser, (why) => new ScriptoriumError('CONNECTION_LOST', `Redis: ${why}`));
  }

  /**
   * Sends `count` encoded requests, and resolves to their replies. Rejects with COMMAND_FAILED if any reply is an
   * error, and with CONNECTION_LOST if the connection ends before all replies have arrived.
   */
  override send(requests: Uint8Array, count = 1): Promise<Reply[]> {
    return super.send(requests, count, refusal);
  }
}
