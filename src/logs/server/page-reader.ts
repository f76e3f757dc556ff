/** Gets the records of a log, wherever they are. */
import { encodeRead, type ReadQuery } from '../format/queries.ts';
import type { Ask } from './host.ts';

export class PageReader {
  /** Resolves with an encoded `Page`, at once even if it is empty. `ask` puts the first question to the state machine. */
  page(query: ReadQuery, ask: Ask): Promise<Uint8Array> {
    return ask(encodeRead(query));
  }
}
