/** Opens the journal (the log storage) of a scribe that is not running, to read or write its log. */
import type { ScriptoriumError } from '../../errors.ts';
import { Journal } from '../../storage/journal.ts';
import { CLUSTER_GROUP } from '../../storage/journal-types.ts';
import { SnapshotStore } from '../../storage/snapshot-store.ts';
import type { SnapshotSource } from '../../wire/checked-blocks.ts';

export class OfflineJournal {
  readonly journal: Journal;
  readonly directory: string;
  readonly #progress: Progress;

  private constructor(journal: Journal, directory: string, progress: Progress) {
    this.journal = journal;
    this.directory = directory;
    this.#progress = progress;
  }

  static async open(directory: string, allowBuffered: boolean): Promise<OfflineJournal> {
    const progress = new Progress();
    const journal = await Journal.open({
      directory,
      allowBuffered,
      scrubBytesPerSecond: 0,
      onDurable: (ticket) => progress.moveTo(ticket),
      onFailure: (error) => progress.end(error),
    });
    return new OfflineJournal(journal, directory, progress);
  }

  static async withAll<T>(
    directories: readonly string[],
    allowBuffered: boolean,
    use: (opened: readonly OfflineJournal[]) => Promise<T>,
  ): Promise<T> {
    const opened: OfflineJournal[] = [];
    try {
      for (const directory of directories) opened.push(await OfflineJournal.open(directory, allowBuffered));
      return await use(opened);
    } finally {
      for (const { journal } of opened) await journal.close();
    }
  }

  durable(ticket: number): Promise<void> {
    return this.#progress.reach(ticket);
  }

  /**
   * Stores a snapshot, and lets the log begin after it. Resolves when both are durable. Rejects like
   * `SnapshotStore.complete`, and with the errors of `blocks`.
   */
  async beginWith({ snapshot, blocks }: SnapshotSource): Promise<void> {
    const store = await SnapshotStore.open(this.journal);
    this.#progress.store = store;
    let block = 0;
    for await (const bytes of blocks()) await store.write(snapshot.digest, block++, bytes);
    await store.complete(snapshot.digest, snapshot);
    const { index, term } = snapshot.id;
    await this.durable(this.journal.truncatePrefix(CLUSTER_GROUP, index, term));
  }
}

/** Tracks the number of the last durable journal write (the ticket). Only one caller can wait at a time. */
class Progress {
  /** Waits for durable writes too, if set. */
  store: SnapshotStore | null = null;
  #reached = 0;
  #failure: ScriptoriumError | null = null;
  #wake = (): void => {};

  moveTo(ticket: number): void {
    this.#reached = ticket;
    this.store?.durable(ticket);
    this.#wake();
  }

  end(failure: ScriptoriumError): void {
    this.#failure = failure;
    this.store?.fail(failure);
    this.#wake();
  }

  async reach(ticket: number): Promise<void> {
    while (this.#reached < ticket && this.#failure === null)
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    if (this.#failure !== null) throw this.#failure;
  }
}
