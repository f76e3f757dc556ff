/**
 * The log and the snapshots of a scribe that does not run, as the scribe would find them at its next start. Writes
 * nothing. The entries before the start of the log are in a snapshot.
 */
import type { EntryId } from '../../core/types.ts';
import type { GroupState, JournalIdentity } from '../../storage/journal-types.ts';
import { CLUSTER_GROUP } from '../../storage/journal-types.ts';
import { BLOCK, findSnapshots, isDamaged, readPart, type SnapshotRun } from '../../storage/snapshot-runs.ts';
import { checkedBlocks, type SnapshotSource } from '../../wire/checked-blocks.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import type { OfflineJournal } from './offline-journal.ts';

export class StoppedScribe {
  readonly directory: string;
  readonly log: GroupState;
  readonly #opened: OfflineJournal;
  readonly #runs: readonly SnapshotRun[];

  private constructor(opened: OfflineJournal, runs: readonly SnapshotRun[]) {
    this.directory = opened.directory;
    this.#opened = opened;
    this.#runs = runs;
    this.log = logAfter(opened.journal.group(CLUSTER_GROUP), runs.at(-1)?.snapshot);
  }

  /** Rejects with UNSUPPORTED_FORMAT if another version has written a snapshot, and with the errors of `Journal.read`. */
  static async of(opened: OfflineJournal): Promise<StoppedScribe> {
    const { runs } = await findSnapshots(opened.journal);
    return new StoppedScribe(
      opened,
      runs.filter((run) => !isDamaged(opened.journal, run)),
    );
  }

  get identity(): JournalIdentity {
    return this.#opened.journal.identity;
  }

  /** Index ranges of log entries that the disk is known to be unable to read. */
  get damage(): readonly { readonly from: number; readonly to: number }[] {
    return this.#opened.journal.damage().filter(({ group }) => group === CLUSTER_GROUP);
  }

  /** Complete snapshots that this disk can read as far as is known, the newest first. */
  get snapshots(): readonly SnapshotSource[] {
    return this.#runs.toReversed().map((run) => ({ snapshot: run.snapshot, blocks: () => this.#blocks(run) }));
  }

  /** Reads whole batches, of which the first holds the entry `index`. Rejects like `Journal.read`. */
  read(index: number, maxBytes: number): Promise<Uint8Array> {
    return this.#opened.journal.read(CLUSTER_GROUP, index, maxBytes);
  }

  #blocks({ from, snapshot }: SnapshotRun): AsyncGenerator<Uint8Array, void> {
    const { journal } = this.#opened;
    async function* read(): AsyncGenerator<Uint8Array, void> {
      for (let block = 0; block < snapshot.blocks; block++)
        yield (await readPart(journal, from + block, BLOCK)) ?? new Uint8Array(0);
    }
    return checkedBlocks(snapshot, this.directory, read());
  }
}

/** Term of the entry at `index`, or undefined if the log neither holds this entry nor begins after it. */
export function termAt({ logStart, termRuns, tail }: GroupState, index: number): number | undefined {
  if (index === logStart.index) return logStart.term;
  return index > tail.index ? undefined : termRuns.findLast(({ firstIndex }) => firstIndex <= index)?.term;
}

const holds = (log: GroupState, id: EntryId): boolean => termAt(log, id.index) === id.term;

/** A scribe that was stopped between storing a snapshot and dropping a log that ends before it, drops it at its start. */
function logAfter(log: GroupState, newest: Snapshot | undefined): GroupState {
  if (newest === undefined || newest.id.index <= log.logStart.index || holds(log, newest.id)) return log;
  const { id } = newest;
  return { ...log, logStart: id, tail: id, commitHint: id, termRuns: [], configurations: [], batches: 0, bytes: 0 };
}
