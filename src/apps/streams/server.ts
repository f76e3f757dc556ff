/**
 * Serves named logs over HTTP with the Durable Streams protocol, in which each named log is a "stream" at its own URL.
 * Any worker can serve the port, and turns each request into operations and queries on the named logs' state machine.
 *
 * This file routes requests by method, and answers HEAD, PATCH and DELETE itself. read.ts handles GET, and write.ts
 * handles PUT and POST. They parse requests with request.ts, reach the cluster through store.ts, and report errors by
 * throwing a `Refusal` (refusal.ts). The folder http/ holds the HTTP server underneath.
 *
 * If the logs are spread over the shards of a named machine, each request goes to the shard of its stream.
 */

import { ScriptoriumError } from '../../base/errors.ts';
import { forEachShard } from '../../node/client/by-shard.ts';
import type { LogService } from '../../node/client/log-service.ts';
import type { Sharded } from '../../node/client/sharded.ts';
import { keyOfLog, whyApart } from '../logs/client/spread.ts';
import { STATUS } from '../logs/format/operations.ts';
import { EXPIRY, STREAM_OPERATION, type StreamOperation } from '../logs/format/streams.ts';
import { COMMON, METHODS, PREFLIGHT, tailHeaders } from './headers.ts';
import type { Exchange, Handler } from './http/exchange.ts';
import { HttpPort, type HttpPortOptions } from './http/port.ts';
import { offsetIn } from './offsets.ts';
import { nameIn } from './paths.ts';
import { Reader } from './read.ts';
import { absent, malformed, Refusal, refusalOf, refusalOfAnswer } from './refusal.ts';
import { nameAt, retentionIn } from './request.ts';
import { StreamStore } from './store.ts';
import { Appender, Creator } from './write.ts';

export type StreamsServerOptions = HttpPortOptions & {
  readonly service: LogService & { readonly requiredServices?: readonly string[] };
};

export type StreamsServer = Pick<HttpPort, 'address' | 'status' | 'metrics' | 'close'>;

/**
 * Opens the HTTP port. Rejects with PORT_IN_USE or BAD_CERTIFICATE. Rejects with BAD_OPTION if the port would be
 * unprotected, or if the state machine has no named logs.
 */
export async function startStreamsServer(options: StreamsServerOptions): Promise<StreamsServer> {
  // A state machine without named logs would misread the port's operations as its own commands.
  if (options.service.requiredServices?.includes('logs') === false)
    throw new ScriptoriumError(
      'BAD_OPTION',
      'the HTTP port needs a state machine with named logs (scriptorium/logs, or a typed machine)',
    );
  return await HttpPort.open(options, new StreamsHandler(options.service));
}

/** Answers with the status for a `Refusal` or a `ScriptoriumError`. Throws any other error again. */
export function respondWithError(exchange: Exchange, error: unknown): void {
  const { status, headers, message } = refusalOf(error, exchange);
  const plain = { 'content-type': 'text/plain; charset=utf-8', 'cache-control': 'no-store' };
  exchange.respond(status, { ...COMMON, ...plain, ...headers }, `${message}\n`);
}

interface StreamsOfShard {
  readonly store: StreamStore;
  readonly creator: Creator;
  readonly appender: Appender;
  readonly reader: Reader;
}

/** Answers the requests of the Durable Streams protocol. */
export class StreamsHandler implements Handler {
  readonly #shards: Sharded<StreamsOfShard>;

  constructor(service: LogService | Sharded<LogService>) {
    this.#shards = forEachShard(service, (shard, count) => {
      const store = new StreamStore(shard, count);
      return { store, creator: new Creator(store), appender: new Appender(store), reader: new Reader(store) };
    });
  }

  async handle(exchange: Exchange): Promise<void> {
    try {
      await this.#route(exchange);
    } catch (error) {
      respondWithError(exchange, error);
    }
  }

  close(): void {
    for (const { reader, store } of this.#shards.shards) {
      reader.close();
      store.close();
    }
  }

  #shardOf(log: string): StreamsOfShard {
    return this.#shards.shard(keyOfLog(log));
  }

  #route(exchange: Exchange): Promise<void> | void {
    const { method, path } = exchange;
    switch (method) {
      case 'POST': {
        const log = nameAt(path, exchange, 'write');
        return this.#shardOf(log).appender.append(exchange, log);
      }
      case 'GET': {
        const log = nameAt(path, exchange, 'read');
        return this.#shardOf(log).reader.read(exchange, log);
      }
      case 'HEAD':
        return this.#describe(exchange, nameAt(path, exchange, 'read'));
      case 'PUT':
        return this.#create(exchange, nameAt(path, exchange, 'write'));
      case 'PATCH':
        return this.#retain(exchange, nameAt(path, exchange, 'write'));
      case 'DELETE':
        return this.#change(exchange, { kind: STREAM_OPERATION.delete, log: nameAt(path, exchange, 'write') });
      case 'OPTIONS':
        return exchange.respond(204, PREFLIGHT);
      default:
        throw new Refusal(405, `a stream supports only ${METHODS}`, { allow: METHODS });
    }
  }

  #create(exchange: Exchange, log: string): Promise<void> {
    // A fork shares the records of its source, so both must be in one shard.
    const source = this.#shards.shards.length > 1 ? nameIn(exchange.header('stream-forked-from') ?? '') : null;
    const why = source === null ? null : whyApart(log, source);
    if (why !== null) throw malformed(`a fork must be in the shard of its source, but ${why}`);
    return this.#shardOf(log).creator.create(exchange, log);
  }

  async #describe(exchange: Exchange, log: string): Promise<void> {
    const stream = await this.#shardOf(log).store.describe(log, exchange);
    if (typeof stream === 'string') throw absent(stream);
    const { maxAgeMillis, maxBytes } = stream.retention;
    const headers = tailHeaders(offsetIn(stream, stream.nextIndex), stream.isClosed);
    headers['content-type'] = stream.contentType;
    headers['cache-control'] = 'no-store';
    headers['stream-earliest-offset'] = offsetIn(stream, stream.firstIndex);
    if (stream.expiry === EXPIRY.ttl) headers['stream-ttl'] = String(stream.expiryValue);
    if (stream.expiry === EXPIRY.at) headers['stream-expires-at'] = new Date(stream.expiryValue).toISOString();
    if (maxAgeMillis !== undefined) headers['stream-retention-seconds'] = String(Math.ceil(maxAgeMillis / 1000));
    if (maxBytes !== undefined) headers['stream-retention-bytes'] = String(maxBytes);
    exchange.respond(200, headers);
  }

  #retain(exchange: Exchange, log: string): Promise<void> {
    const retention = retentionIn(exchange);
    if (retention === null || exchange.body.length > 0)
      throw malformed('a PATCH must have stream-retention-seconds or stream-retention-bytes, and must have no body');
    return this.#change(exchange, { kind: STREAM_OPERATION.retain, log, retention });
  }

  async #change(exchange: Exchange, operation: StreamOperation): Promise<void> {
    const answer = await this.#shardOf(operation.log).store.apply(operation, exchange);
    if (answer.status !== STATUS.done) throw refusalOfAnswer(answer);
    exchange.respond(204, COMMON);
  }
}
