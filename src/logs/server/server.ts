/** Stands between the readers of named logs and the state machine, on every worker. It never changes a log but by an operation. */
import { decodeRead, QUERY } from '../format/queries.ts';
import type { LogHost } from './host.ts';
import { PageReader } from './page-reader.ts';

export class LogServer {
  readonly #host: LogHost;
  readonly #pages = new PageReader();

  constructor(host: LogHost) {
    this.#host = host;
  }

  /** A linearizable read. Queries that need nothing but the state machine are passed on. */
  async read(query: Uint8Array, timeoutMillis: number): Promise<Uint8Array> {
    const ask = (bytes: Uint8Array): Promise<Uint8Array> => this.#host.read(bytes, timeoutMillis);
    return await (query[0] === QUERY.read ? this.#pages.page(decodeRead(query), ask) : ask(query));
  }

  /** Called when commands were applied. `names`: the logs that they have changed, with spaces between them. */
  applied(_names: string): void {}

  /** Called when this worker may have begun or ceased to lead. */
  roleChanged(): void {}

  stop(): void {}
}
