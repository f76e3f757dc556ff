/** Consecutive records of a stream as readers get them. Each encoding is made once, however many readers share it. */
import { JSON_TYPE, joinMessages } from '../logs/format/json.ts';
import type { Page } from '../logs/format/queries.ts';
import { type Description, mediaTypeOf } from '../logs/format/streams.ts';
import { nextCursor } from './headers.ts';
import { formatOffset } from './offsets.ts';

/** Whether events carry the bytes of such a stream as they are, and not in base64. */
export function isText({ contentType }: Description): boolean {
  const mediaType = mediaTypeOf(contentType);
  return mediaType === JSON_TYPE || mediaType.startsWith('text/');
}

export class Chunk {
  /** Index of its first record, and the index after its last. */
  readonly start: number;
  readonly end: number;
  readonly isUpToDate: boolean;
  /** Nothing will ever follow. */
  readonly isLast: boolean;
  readonly body: Buffer;
  readonly #stream: Description;
  #events: Buffer | null = null;

  /** Takes the records of `page` up to the one that reaches `enoughBytes`. */
  constructor(stream: Description, page: Page, enoughBytes = Number.POSITIVE_INFINITY) {
    const records: Uint8Array[] = [];
    let bytes = 0;
    for (const record of page.records) {
      records.push(record.bytes);
      bytes += record.bytes.length;
      if (bytes >= enoughBytes) break;
    }
    this.#stream = stream;
    this.start = page.end - page.records.length;
    this.end = this.start + records.length;
    this.isUpToDate = this.end === page.nextIndex;
    this.isLast = this.isUpToDate && page.isClosed;
    this.body = mediaTypeOf(stream.contentType) === JSON_TYPE ? joinMessages(records) : Buffer.concat(records);
  }

  get isEmpty(): boolean {
    return this.start === this.end;
  }

  /** Its data event, if it has records, and its control event. Those who share them have echoed no cursor. */
  events(echoedCursor: number): Buffer {
    if (echoedCursor !== 0) return this.#encode(echoedCursor);
    this.#events ??= this.#encode(0);
    return this.#events;
  }

  #encode(echoedCursor: number): Buffer {
    const offset = formatOffset(this.end, this.#stream.id);
    const control = JSON.stringify({
      streamNextOffset: offset,
      ...(this.isLast ? { streamClosed: true } : { streamCursor: String(nextCursor(echoedCursor)) }),
      ...(this.isUpToDate && { upToDate: true }),
    });
    // A browser's EventSource sends the last `id` back when it reconnects.
    const data = this.isEmpty ? '' : `event: data\n${this.#dataLines()}\nid:${offset}\n\n`;
    const id = this.isEmpty ? `id:${offset}\n` : '';
    return Buffer.from(`${data}event: control\ndata:${control}\n${id}\n`, 'latin1');
  }

  /** A reader drops one space after the colon, so a line that begins with a space gets another one. */
  #dataLines(): string {
    if (!isText(this.#stream)) return `data:${this.body.toString('base64')}`;
    const lines = this.body.toString('latin1').split(/\r\n|\r|\n/);
    return lines.map((line) => (line.startsWith(' ') ? `data: ${line}` : `data:${line}`)).join('\n');
  }
}
