/**
 * How snapshots are laid out in their log. Each snapshot is a run of entries with a term of its own: first its blocks,
 * then its manifest. So the terms of the log tell where snapshots begin, and a run that ends with a manifest is complete.
 */
import { isScriptoriumError, ScriptoriumError } from '../errors.ts';
import { BatchCursor } from '../wire/batch/batch-cursor.ts';
import { decodeSnapshot, type Snapshot } from '../wire/snapshot.ts';
import type { Journal } from './journal.ts';
import { SNAPSHOT_GROUP } from './journal-types.ts';

/** The first byte of each entry. */
export const BLOCK = 0;
export const MANIFEST = 1;

interface IndexRange {
  readonly from: number;
  readonly to: number;
}

/** Where a snapshot is in the log. `to` is the index of its manifest. */
export interface SnapshotRun extends IndexRange {
  readonly term: number;
  readonly snapshot: Snapshot;
}

/** True if this disk cannot read some of these entries now. */
export const isDamaged = (journal: Journal, { from, to }: IndexRange): boolean =>
  journal.damage().some((damage) => damage.group === SNAPSHOT_GROUP && damage.from <= to && from <= damage.to);

/** Reads the entry at `index` without its first byte, which must be `kind`. Returns null if it is of the other kind. */
export async function readPart(journal: Journal, index: number, kind: number): Promise<Uint8Array | null> {
  const entry = new BatchCursor(await journal.read(SNAPSHOT_GROUP, index, 1)).next();
  return entry?.[0] === kind ? entry.subarray(1) : null;
}

/**
 * Finds the complete snapshots of a journal whose manifests can be read, oldest first. Their blocks may be damaged. `end` is
 * the index after which there is only an incomplete upload, if anything. A damaged run may be a snapshot, so it is not
 * counted as incomplete.
 */
export async function findSnapshots(journal: Journal): Promise<{ runs: SnapshotRun[]; end: number }> {
  const { logStart, tail, termRuns } = journal.group(SNAPSHOT_GROUP);
  const runs: SnapshotRun[] = [];
  let end = logStart.index;
  for (const [position, { term, firstIndex: from }] of termRuns.entries()) {
    const range = { from, to: (termRuns[position + 1]?.firstIndex ?? tail.index + 1) - 1 };
    let snapshot: Snapshot | null = null;
    try {
      snapshot = await readManifest(journal, range);
    } catch (error) {
      if (!isDamaged(journal, range)) throw error;
    }
    if (snapshot !== null) runs.push({ ...range, term, snapshot });
    if (snapshot !== null || isDamaged(journal, range)) end = range.to;
  }
  return { runs, end };
}

async function readManifest(journal: Journal, { from, to }: IndexRange): Promise<Snapshot | null> {
  const manifest = await readPart(journal, to, MANIFEST);
  if (manifest === null) return null;
  try {
    const snapshot = decodeSnapshot(manifest);
    return snapshot.blocks === to - from ? snapshot : null;
  } catch (error) {
    if (!isScriptoriumError(error)) throw error;
    // The journal has verified the checksum. So these bytes are what was written, and must not be dropped as incomplete.
    throw new ScriptoriumError('UNSUPPORTED_FORMAT', 'another version has written a snapshot here', { cause: error });
  }
}
