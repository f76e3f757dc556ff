/** Shared code for the embedded databases, such as SQLite, with which `npm run bench -- against` compares Scriptorium. */

import type { ReadableStore } from '../../src/tools/bench/subjects/reads.ts';

/** An embedded database that is used as an append-only log. */
interface Store extends Pick<ReadableStore, 'append'> {
  /** Absent if reads of this database are not measured. */
  readonly reads?: Pick<ReadableStore, 'get' | 'scan'> | undefined;
  close(): Promise<void>;
}

export interface StoreKind {
  readonly name: string;
  /** Opens a store in a directory that is empty or does not exist yet. */
  open(directory: string): Promise<Store>;
}

/** Thrown if a store cannot be measured on this machine. The report shows the reason, and the benchmark continues. */
export class Unavailable extends Error {}

type Commit = (entries: readonly Uint8Array[]) => Promise<void> | void;

/**
 * Adds group commit to a store that has none: entries that arrive during one commit form the next commit. A careful
 * user of such a store would do the same, so a comparison without group commit would be unfair to the store.
 */
export class GroupCommitStore implements Store {
  readonly reads: Store['reads'];
  readonly #commit: Commit;
  readonly #end: () => Promise<void> | void;
  readonly #entries: Uint8Array[] = [];
  readonly #waiting: { resolve(): void; reject(error: unknown): void }[] = [];
  #running: Promise<void> | null = null;

  constructor(commit: Commit, end: () => Promise<void> | void, reads?: Store['reads']) {
    this.reads = reads;
    this.#commit = commit;
    this.#end = end;
  }

  append(entries: readonly Uint8Array[]): Promise<void> {
    this.#entries.push(...entries);
    this.#running ??= this.#run();
    return new Promise((resolve, reject) => this.#waiting.push({ resolve, reject }));
  }

  async close(): Promise<void> {
    await this.#running;
    await this.#end();
  }

  async #run(): Promise<void> {
    // Wait one tick, so that all appends of this tick share the first commit.
    await new Promise<void>((resolve) => process.nextTick(resolve));
    while (this.#waiting.length > 0) {
      const waiting = this.#waiting.splice(0);
      const entries = this.#entries.splice(0);
      try {
        await this.#commit(entries);
        for (const { resolve } of waiting) resolve();
      } catch (error) {
        for (const { reject } of waiting) reject(error);
      }
      await new Promise<void>((resolve) => process.nextTick(resolve));
    }
    this.#running = null;
  }
}
