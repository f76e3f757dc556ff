/** Answers the requests of the Durable Streams protocol. */
import type { Logger } from '../base/log.ts';
import type { LogService } from '../client/log-service.ts';
import type { Handler } from './http/exchange.ts';

export interface HandlerOptions {
  readonly service: LogService;
  readonly log: Logger;
}

export function createHandler(_options: HandlerOptions): Handler {
  return { handle: (exchange) => exchange.respond(404, {}), close: () => {} };
}
