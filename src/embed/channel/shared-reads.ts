/**
 * Combines an application's queries into one call to the node's thread, if they are made in the same tick of the event
 * loop and have equal options. The queries share a message and a deadline, so each costs little more than its promise.
 * Each query is still answered separately, because a query that waits for a state change must not delay the others.
 */
import { unpinned } from '../../base/unpinned.ts';
import { EncodedCommands } from '../../node/client/encoded-commands.ts';
import { ENTRY_HEADER_BYTES } from '../../wire/batch/entries.ts';

/**
 * An answer, or a rejected promise. Passing a rejected promise to a query's `resolve` rejects the query, so only
 * `resolve` has to be stored for each query, and not `reject`.
 */
type Outcome = Uint8Array | Promise<never>;

export class SharedReads {
  readonly queries: EncodedCommands;
  readonly #callers: (((outcome: Outcome) => void) | null)[] = [];
  readonly #keep = (resolve: (outcome: Outcome) => void): void => void this.#callers.push(resolve);
  #answers = 0;

  constructor(expectedBytes: number) {
    this.queries = new EncodedCommands(expectedBytes);
  }

  add(query: Uint8Array): Promise<Uint8Array> {
    this.queries.add(query);
    return new Promise(this.#keep);
  }

  /** Settles the promise of the query at `position`. Returns true if all queries are now answered. */
  answer(position: number, answer: Uint8Array | Error): boolean {
    this.#callers[position]?.(ArrayBuffer.isView(answer) ? unpinned(answer) : Promise.reject(answer));
    this.#callers[position] = null;
    return ++this.#answers === this.queries.count;
  }

  readonly rejectRest = (error: unknown): void => {
    for (const resolve of this.#callers) resolve?.(Promise.reject(error));
    this.#callers.fill(null);
  };
}

/** Splits the encoded queries of a call. The results are views of `section`. */
export function queriesIn(section: Buffer): Buffer[] {
  const queries: Buffer[] = [];
  for (let end = 0; end < section.length; ) {
    const start = end + ENTRY_HEADER_BYTES;
    end = start + section.readUInt32LE(end);
    queries.push(section.subarray(start, end));
  }
  return queries;
}
