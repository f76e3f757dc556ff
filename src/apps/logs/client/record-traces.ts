/**
 * Continues a trace in the consumer of a record. A record's bytes do not hold its trace context, so that they are the
 * same with and without tracing. The context is fetched with a query of its own, which the lookups of one tick share.
 */
import { contextOf, endSpan, isTracing, SPAN_KIND, startSpan, withSpan } from '../../../base/tracing.ts';
import { Batcher } from '../../../net/rpc/batcher.ts';
import type { CallOptions } from '../../../node/client/log-service.ts';
import { parseDeadLetter } from '../format/dead-letter.ts';
import type { RecordId } from '../format/epochs.ts';
import { NAME } from '../format/names.ts';
import { encodeTracesQuery, MAX_TRACE_LOOKUPS, TRACES } from '../format/traces.ts';
import type { Message } from './message.ts';

/** A record, a message or a dead letter. */
export interface TracedRecord {
  /** The record's position in its log. */
  readonly index: number;
  /** The id of the record's epoch. Without it, the record that the log now has at `index` is meant. */
  readonly logId?: number;
  /** The content. It is needed only for a record of a dead-letter log, whose content names the original record. */
  readonly bytes?: Uint8Array;
}

interface Lookup extends RecordId {
  resolve(traceparent: string | undefined): void;
  reject(error: unknown): void;
}

/** A handler waits at most this long for the context of its record, and then runs in a new trace. */
const HANDLER_OPTIONS = { deadlineMillis: 1000 };
const LETTER_START = Buffer.from('{"log":');

export class RecordTraces {
  readonly #read: (query: Uint8Array, options: CallOptions) => Promise<Uint8Array>;
  readonly #batcher = new Batcher<Lookup[]>({
    maxBytes: () => Number.POSITIVE_INFINITY,
    maxItems: MAX_TRACE_LOOKUPS,
    create: () => [],
    send: (lookups, { deadlineMillis }) => void this.#ask(lookups, deadlineMillis ? { deadlineMillis } : {}),
  });

  constructor(read: (query: Uint8Array, options: CallOptions) => Promise<Uint8Array>) {
    this.#read = read;
  }

  /** A dead letter has the context of its original record. */
  async traceparentOf(log: string, record: TracedRecord, options: CallOptions = {}): Promise<string | undefined> {
    const own = await this.#lookUp({ log, logId: record.logId ?? 0, index: record.index }, options);
    const original = own === undefined ? originalOf(record.bytes) : null;
    return original === null ? own : await this.#lookUp(original, options);
  }

  /** Wraps the handler of a consumer group, so that it runs in a consumer span whenever tracing is on. */
  traced<Given extends [Message<unknown>, ...unknown[]]>(
    log: string,
    group: string,
    handler: (...given: Given) => unknown,
  ): (...given: Given) => unknown {
    const inSpan = async (given: Given): Promise<void> => {
      const [message] = given;
      const parent = await this.traceparentOf(log, message, HANDLER_OPTIONS).catch(() => undefined);
      // The record may have been given back or lost during the lookup.
      if (message.interruption !== null) throw message.interruption;
      const attributes = {
        'messaging.system': 'scriptorium',
        'messaging.operation.type': 'process',
        'messaging.destination.name': log,
        'messaging.consumer.group.name': group,
        'messaging.message.id': String(message.index),
        'scriptorium.deliveries': message.deliveries,
      };
      const span = startSpan(`process ${log}`, { kind: SPAN_KIND.consumer, attributes }, contextOf(parent));
      if (span === null) return void (await handler(...given));
      try {
        await withSpan(span, () => handler(...given));
      } catch (error) {
        endSpan(span, { error });
        throw error;
      }
      endSpan(span);
    };
    return (...given) => (isTracing() ? inSpan(given) : handler(...given));
  }

  #lookUp(record: RecordId, options: CallOptions): Promise<string | undefined> {
    return new Promise((resolve, reject) => this.#batcher.batchFor(1, options).push({ ...record, resolve, reject }));
  }

  async #ask(lookups: readonly Lookup[], options: CallOptions): Promise<void> {
    try {
      const traceparents = TRACES.decode(await this.#read(encodeTracesQuery(lookups), options));
      for (const [position, { resolve }] of lookups.entries()) resolve(traceparents[position] ?? undefined);
    } catch (error) {
      for (const { reject } of lookups) reject(error);
    }
  }
}

/** Returns the record that a dead letter stands for, or null if the bytes are no dead letter. */
function originalOf(bytes: Uint8Array | undefined): RecordId | null {
  if (bytes === undefined || !LETTER_START.equals(bytes.subarray(0, LETTER_START.length))) return null;
  try {
    const { log, index } = parseDeadLetter(bytes);
    return NAME.test(log) ? { log, logId: 0, index } : null;
  } catch {
    return null;
  }
}
