/** PUT: creates a stream, or a fork of one. */
import { pause } from '../../service.ts';
import { JSON_TYPE } from '../logs/format/json.ts';
import { type Answer, STATUS } from '../logs/format/operations.ts';
import {
  type CreateStream,
  DEFAULT_SETTINGS,
  type Description,
  isOffsetOf,
  mediaTypeOf,
  STREAM_OPERATION,
  STREAM_STATUS,
} from '../logs/format/streams.ts';
import { tailHeaders } from './headers.ts';
import type { Exchange } from './http/exchange.ts';
import { type Position, parseOffset } from './offsets.ts';
import { busy, malformed, Refusal, refusalOfAnswer } from './refusal.ts';
import { closesIn, contentTypeIn, expiryIn, integerIn, nameAt, recordsIn, retentionIn } from './request.ts';
import type { StreamStore } from './store.ts';

type Plan = Pick<CreateStream, 'settings' | 'fork' | 'records'>;

const PACKING_MILLIS = 100;

export class Creator {
  readonly #store: StreamStore;
  #lastFork: Promise<unknown> = Promise.resolve();

  constructor(store: StreamStore) {
    this.#store = store;
  }

  async create(exchange: Exchange, log: string): Promise<void> {
    const [source, closes] = [exchange.header('stream-forked-from'), closesIn(exchange)];
    const retention = retentionIn(exchange) ?? {};
    const plan = source === undefined ? planStream(exchange) : await planFork(this.#store, exchange, source);
    const answer = await this.#apply({ kind: STREAM_OPERATION.create, log, closes, retention, ...plan }, exchange);
    const { status, value, details = [] } = answer;
    if (status === STREAM_STATUS.sourceChanged) return await this.create(exchange, log);
    if (status === STREAM_STATUS.softDeleted)
      throw new Refusal(409, 'a deleted stream keeps this name until its forks are deleted');
    if (status !== STATUS.done && status !== STREAM_STATUS.exists) throw refusalOfAnswer(answer);
    const headers = tailHeaders(value, details[0] ?? 0, closes);
    headers['content-type'] = plan.settings.contentType;
    if (status === STATUS.done) headers.location = locationOf(exchange);
    exchange.respond(status === STATUS.done ? 201 : 200, headers);
  }

  /** A fork copies the records that its source has in memory. One goes at a time, and waits while too many are there. */
  #apply(operation: CreateStream, exchange: Exchange): Promise<Answer> {
    if (operation.fork === null) return this.#store.apply(operation, exchange);
    const answer = this.#lastFork.then(async () => {
      for (; !exchange.isAborted; await pause(PACKING_MILLIS)) {
        const answer = await this.#store.apply(operation, exchange);
        if (answer.status !== STREAM_STATUS.packingLags) return answer;
      }
      throw busy('the client has left');
    });
    this.#lastFork = answer.catch(() => {});
    return answer;
  }
}

function locationOf(exchange: Exchange): string {
  const host = exchange.header('host') ?? '';
  return /^[\w.:[\]-]+$/.test(host) ? `${exchange.scheme}://${host}${exchange.path}` : exchange.path;
}

function planStream(exchange: Exchange): Plan {
  if ((exchange.header('stream-fork-offset') ?? exchange.header('stream-fork-sub-offset')) !== undefined)
    throw malformed('the offset of a fork needs stream-forked-from');
  const contentType = contentTypeIn(exchange) ?? DEFAULT_SETTINGS.contentType;
  const settings = { ...DEFAULT_SETTINGS, contentType, ...expiryIn(exchange) };
  return { settings, fork: null, records: recordsIn(exchange, mediaTypeOf(contentType)) };
}

async function planFork(store: StreamStore, exchange: Exchange, path: string): Promise<Plan> {
  const name = nameAt(path, exchange, 'read');
  const offset = exchange.header('stream-fork-offset');
  const position = offset === undefined ? null : parseOffset(offset, 'stream-fork-offset');
  const subOffset = integerIn(exchange, 'stream-fork-sub-offset') ?? 0;
  const [wantedType, wantedExpiry] = [contentTypeIn(exchange), expiryIn(exchange)];
  const source = await store.describe(name, exchange);
  if (source === 'missing') throw new Refusal(404, `there is no stream ${name} to fork`);
  if (source === 'softDeleted') throw new Refusal(409, `the stream ${name} was deleted`);
  const { contentType, expiry, expiryValue } = source;
  const mediaType = mediaTypeOf(contentType);
  if (wantedType !== undefined && mediaTypeOf(wantedType) !== mediaType)
    throw new Refusal(409, `a fork has the type of its source, ${contentType}`);
  const index = forkIndex(source, position);
  // In a JSON stream the sub-offset counts records. In others it counts bytes, which become a record of the fork.
  const lastIndex = index - 1 + (mediaType === JSON_TYPE ? subOffset : 0);
  if (lastIndex >= source.nextIndex) throw overshoot();
  const part =
    mediaType === JSON_TYPE || subOffset === 0 ? [] : [await partOf(store, exchange, name, index, subOffset)];
  return {
    settings: { contentType, expiry, expiryValue, ...wantedExpiry },
    fork: { source: name, sourceId: source.id, lastIndex, anchor: position?.index ?? 0, subOffset },
    records: [...part, ...recordsIn(exchange, mediaType)],
  };
}

function forkIndex(source: Description, position: Position | null): number {
  const { firstIndex, nextIndex } = source;
  if (position === null) return nextIndex;
  if (position.index > nextIndex || !isOffsetOf(source, position))
    throw malformed('stream-fork-offset is no offset of the source');
  if (position.index < firstIndex) throw trimmed();
  return position.index;
}

async function partOf(store: StreamStore, exchange: Exchange, log: string, index: number, length: number) {
  const [record] = (await store.page(log, index, 1, 0, exchange)).records;
  if (record === undefined || record.bytes.length < length) throw overshoot();
  if (record.index !== index) throw trimmed();
  return record.bytes.subarray(0, length);
}

const overshoot = (): Refusal => malformed('stream-fork-sub-offset is beyond the data after stream-fork-offset');
const trimmed = (): Refusal => new Refusal(410, 'the source was trimmed beyond stream-fork-offset');
