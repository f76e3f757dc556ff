/**
 * Answers like a Redis Sentinel, so that clients which know several workers find the leader. It only tells addresses. It
 * announces no failover: clients notice one when their connection is closed, and ask again.
 */
import type { Socket } from 'node:net';
import { splitAddress } from '../net/address.ts';
import * as resp from '../resp/encode.ts';
import { ProtocolError, type Request, RequestParser, TooLarge } from '../resp/request-parser.ts';

/** The name that clients must ask for. */
export const SERVICE_NAME = 'scriptorium';
const MAX_WAITING = 64;

export class SentinelConnection {
  readonly #socket: Socket;
  readonly #where: () => Promise<string | null>;
  #isVersion3 = false;
  #channels = 0;

  /** `where` resolves with the `host:port` to which clients should connect, or with null if it is not known. */
  constructor(socket: Socket, where: () => Promise<string | null>) {
    this.#socket = socket;
    this.#where = where;
    socket.on('error', () => {}); // the 'close' event follows
    void this.#serve().catch(() => socket.destroy());
  }

  async #serve(): Promise<void> {
    const parser = new RequestParser(() => true);
    for await (const chunk of this.#socket as AsyncIterable<Buffer>) {
      const requests: Request[] = [];
      parser.push(chunk, (request) => requests.push(request));
      if (requests.length > MAX_WAITING || this.#socket.writableNeedDrain) throw new ProtocolError('too many requests');
      for (const request of requests) {
        const words = request instanceof TooLarge ? [] : request.map((word) => word.toString('latin1'));
        const reply = await this.#answer(words);
        await new Promise((resolve) => this.#socket.write(reply, 'latin1', resolve));
        if (words[0]?.toUpperCase() === 'QUIT') return;
      }
    }
  }

  async #answer(words: readonly string[]): Promise<string> {
    const [name = '', ...rest] = words;
    switch (name.toUpperCase()) {
      case 'SENTINEL':
        return await this.#sentinel(rest);
      case 'HELLO':
        this.#isVersion3 = rest[0] === '3';
        return this.#map({ server: 'redis', mode: 'sentinel' }, { proto: this.#isVersion3 ? 3 : 2 });
      case 'SUBSCRIBE':
      case 'PSUBSCRIBE':
        return rest.map((channel) => this.#subscribed(name, channel)).join('');
      case 'PING':
        return resp.status('PONG');
      case 'INFO':
        return resp.bulk('redis_mode:sentinel\r\n');
      case 'AUTH':
      case 'CLIENT':
      case 'QUIT':
        return resp.OK;
      default:
        return resp.unknownCommand(words);
    }
  }

  async #sentinel([question = '', service = SERVICE_NAME]: readonly string[]): Promise<string> {
    if (service !== SERVICE_NAME) return resp.error(`ERR No such master with that name; it is called ${SERVICE_NAME}`);
    const address = await this.#where();
    if (address === null) return resp.error('ERR this worker is starting; ask another one');
    const { host, port } = splitAddress(address);
    switch (question.toUpperCase()) {
      case 'GET-MASTER-ADDR-BY-NAME':
        return resp.array([host, `${port}`].map(resp.bulk));
      case 'MASTER':
        return this.#described(host, port);
      case 'MASTERS':
        return resp.array([this.#described(host, port)]);
      case 'SENTINELS':
      case 'REPLICAS':
      case 'SLAVES':
        return resp.EMPTY_ARRAY;
      default:
        return resp.error(`ERR unknown subcommand '${question}'`);
    }
  }

  #described(host: string, port: number): string {
    const counts = { 'num-slaves': '0', 'num-other-sentinels': '0', quorum: '1' };
    return this.#map({ name: SERVICE_NAME, ip: host, port: `${port}`, flags: 'master', ...counts });
  }

  #subscribed(name: string, channel: string): string {
    const items = [resp.bulk(name.toLowerCase()), resp.bulk(channel), resp.integer(++this.#channels)];
    return `${this.#isVersion3 ? '>' : '*'}3\r\n${items.join('')}`;
  }

  #map(texts: Readonly<Record<string, string>>, numbers: Readonly<Record<string, number>> = {}): string {
    const pairs = [
      ...Object.entries(texts).map(([name, value]) => resp.bulk(name) + resp.bulk(value)),
      ...Object.entries(numbers).map(([name, value]) => resp.bulk(name) + resp.integer(value)),
    ];
    return `${this.#isVersion3 ? `%${pairs.length}` : `*${2 * pairs.length}`}\r\n${pairs.join('')}`;
  }
}
