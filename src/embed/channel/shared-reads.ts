/**
 * Queries of one tick with equal options. They travel as one call with one deadline, so that each costs only its promise. Unlike
 * commands they are answered one by one, since some wait for a change.
 */
import { EncodedCommands } from '../../node/client/encoded-commands.ts';
import { ENTRY_HEADER_BYTES } from '../../wire/batch/entries.ts';

/** Resolving with a rejected promise works like rejecting. */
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

  /** Returns true for the last answer. */
  answer(position: number, answer: Uint8Array | Error): boolean {
    this.#callers[position]?.(ArrayBuffer.isView(answer) ? answer : Promise.reject(answer));
    this.#callers[position] = null;
    return ++this.#answers === this.queries.count;
  }

  readonly rejectRest = (error: unknown): void => {
    for (const resolve of this.#callers) resolve?.(Promise.reject(error));
    this.#callers.fill(null);
  };
}

export function queriesIn(section: Buffer): Buffer[] {
  const queries: Buffer[] = [];
  for (let end = 0; end < section.length; ) {
    const start = end + ENTRY_HEADER_BYTES;
    end = start + section.readUInt32LE(end);
    queries.push(section.subarray(start, end));
  }
  return queries;
}
