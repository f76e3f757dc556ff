/**
 * The log and the snapshots of a scribe that does not run, as the scribe would find them at its next start. Writes
 * nothing. The entries before the start of the log are in a snapshot.
 */

import { isScriptoriumError } from '../../../base/errors.ts';
import type { EntryId } from '../../../core/types.ts';
import type { JournalIdentity, SublogState } from '../../../storage/journal-types.ts';
import { CLUSTER_SUBLOG } from '../../../storage/journal-types.ts';
import { isWhole } from '../../../storage/objects/object-store.ts';
import { findObjects, type StoredObject } from '../../../storage/objects/stored-objects.ts';
import { checkedBlocks, type SnapshotSource } from '../../../wire/checked-blocks.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { OfflineJournal } from './offline-journal.ts';

export class StoppedScribe {
  readonly directory: string;
  readonly log: SublogState;
  readonly #opened: OfflineJournal;
  readonly #objects: readonly StoredObject[];

  private constructor(opened: OfflineJournal, objects: readonly StoredObject[]) {
    this.directory = opened.directory;
    this.#opened = opened;
    this.#objects = objects;
    this.log = logAfter(opened.journal.sublog(CLUSTER_SUBLOG), this.snapshots[0]?.snapshot);
  }

  /** Rejects with UNSUPPORTED_FORMAT if another version has written an object, and with the errors of `Journal.read`. */
  static async of(opened: OfflineJournal): Promise<StoppedScribe> {
    const { objects } = await findObjects(opened.journal);
    return new StoppedScribe(opened, objects);
  }

  get identity(): JournalIdentity {
    return this.#opened.journal.identity;
  }

  /** Index ranges of log entries that the disk is known to be unable to read. */
  get damage(): readonly { readonly from: number; readonly to: number }[] {
    return this.#opened.journal.damage().filter(({ sublog }) => sublog === CLUSTER_SUBLOG);
  }

  /** Proven snapshots that this disk can read as far as is known, the newest first. */
  get snapshots(): readonly SnapshotSource[] {
    return this.#sources(this.#objects.filter(isWhole), []);
  }

  /** The same, and the damaged ones. A block that this disk cannot read is taken from `others`. */
  snapshotsWith(others: readonly StoppedScribe[]): readonly SnapshotSource[] {
    return this.#sources(this.#objects, others);
  }

  /** Reads the bundles, as far as this disk or `others` have each of their blocks. */
  async bundles(others: readonly StoppedScribe[] = []): Promise<{ meta: Uint8Array; bytes: Uint8Array }[]> {
    const bundles = [];
    for (const object of this.#objects.filter(({ snapshot }) => snapshot === null)) {
      const blocks: Uint8Array[] = [];
      try {
        for await (const block of this.#blocks(object, others)) blocks.push(block);
        bundles.push({ meta: object.descriptor.meta, bytes: Buffer.concat(blocks) });
      } catch (error) {
        if (!isScriptoriumError(error) || error.code !== 'CORRUPT') throw error;
      }
    }
    return bundles;
  }

  /** Reads whole batches, of which the first holds the entry `index`. Rejects with RANGE_GONE, BEYOND_TAIL, CORRUPT or IO_ERROR. */
  read(index: number, maxBytes: number): Promise<Uint8Array> {
    return this.#opened.journal.read(CLUSTER_SUBLOG, index, maxBytes);
  }

  #sources(objects: readonly StoredObject[], others: readonly StoppedScribe[]): readonly SnapshotSource[] {
    return objects
      .flatMap((object) => {
        const { snapshot, proof } = object;
        return snapshot === null || proof === null ? [] : [{ snapshot, blocks: () => this.#blocks(object, others) }];
      })
      .sort((one, other) => other.snapshot.id.index - one.snapshot.id.index);
  }

  #blocks({ id, descriptor, log }: StoredObject, others: readonly StoppedScribe[]): AsyncGenerator<Uint8Array, void> {
    const copies = others.flatMap((other) => other.#objects.filter((object) => object.id === id));
    async function* read(): AsyncGenerator<Uint8Array, void> {
      for (let block = 0; block < descriptor.blocks; block++) {
        let reading = log.readPart(block);
        for (const copy of copies) reading = reading.catch(() => copy.log.readPart(block));
        yield await reading;
      }
    }
    return checkedBlocks(descriptor, this.directory, read());
  }
}

/** Term of the entry at `index`, or undefined if the log neither holds this entry nor begins after it. */
export function termAt({ logStart, termRuns, tail }: SublogState, index: number): number | undefined {
  if (index === logStart.index) return logStart.term;
  return index > tail.index ? undefined : termRuns.findLast(({ firstIndex }) => firstIndex <= index)?.term;
}

const holds = (log: SublogState, id: EntryId): boolean => termAt(log, id.index) === id.term;

/** A scribe that was stopped between storing a snapshot and dropping a log that ends before it, drops it at its start. */
function logAfter(log: SublogState, newest: Snapshot | undefined): SublogState {
  if (newest === undefined || newest.id.index <= log.logStart.index || holds(log, newest.id)) return log;
  const { id } = newest;
  return { ...log, logStart: id, tail: id, commitHint: id, termRuns: [], configurations: [], batches: 0, bytes: 0 };
}
