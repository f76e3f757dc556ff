/** Answers the queries of a typed state machine that need more, or less, than a linearizable read. It runs on every worker. */
import type { LogHost } from '../../logs/server/host.ts';
import type { Caller } from '../../logs/server/waiters.ts';
import { haveAllPassed, TYPED_QUERY } from '../format/calls.ts';
import { decodeWatchRequest } from '../format/watch.ts';
import { WatchedQueries } from './watched-queries.ts';

export type StateReader = Pick<LogHost, 'read' | 'barrier' | 'readApplied'>;

export class QueryServer {
  readonly #state: StateReader;
  readonly #watched: WatchedQueries;

  constructor(state: StateReader) {
    this.#state = state;
    this.#watched = new WatchedQueries(state);
  }

  async read(query: Uint8Array, caller: Caller): Promise<Uint8Array> {
    if (query[0] === TYPED_QUERY.watch) return await this.#watched.read(decodeWatchRequest(query), caller);
    if (query[0] === TYPED_QUERY.check) {
      // Inputs that pass are checked again when they are applied, so they need no quorum here. A refusal is final, so it
      // must not come from code that a deploy has replaced.
      const answer = await this.#state.readApplied(query);
      if (haveAllPassed(answer)) return answer;
    }
    return await this.#state.read(query, caller.timeoutMillis);
  }

  /** Called when commands were applied, or other code has taken over. */
  applied(): void {
    this.#watched.applied();
  }

  stop(): void {
    this.#watched.stop();
  }
}
