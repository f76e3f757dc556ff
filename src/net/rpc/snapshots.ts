/**
 * Stores, lists and reads snapshots of the state machine, which the scribes keep as objects (see objects.ts).
 *
 * A worker first stores a snapshot, then checks that it restores the state, and then marks it as verified. Only after
 * that do the scribes list the snapshot, copy it to each other, and drop the log that it replaces.
 *
 * `storeSnapshot` stores a snapshot as one blob. snapshot-writer.ts stores only what has changed since the previous
 * snapshot, as chunks. All other functions here work for both kinds.
 */
import { systemClock } from '../../base/clock.ts';
import type { Blocks } from '../../wire/checked-blocks.ts';
import { joinChunks } from '../../wire/chunked-snapshot.ts';
import { idOfSnapshot, type ObjectId, type Retention, type Totals, totalsOf } from '../../wire/objects.ts';
import { type Chunk, MANIFEST, type Snapshot } from '../../wire/snapshot.ts';
import type { Access } from '../security.ts';
import type { BlobHolder } from './blobs.ts';
import { chunksOn, loadIndex } from './chunks.ts';
import type { Connection } from './connection.ts';
import { blocksOf, describeObject, searchObjects, storageOf, streamFrom, writeObjectTo } from './objects.ts';
import { ask, askQuorum, failure, withPeers } from './peers.ts';

/** A snapshot's manifest without what is known only after the last block: its size, its hash and its chunks. */
export type Described = Omit<Snapshot, keyof Totals | 'chunked'>;

/** Completes a manifest. `described` may be the manifest of another snapshot, whose chunks must not be taken over. */
export const manifestFor = (
  { id, timestampMillis, configuration, machine, code }: Described,
  totals: Totals,
): Snapshot => ({ id, timestampMillis, configuration, machine, code, ...totals });

/**
 * Stores a snapshot as one blob, and resolves with its manifest when a quorum has it. `check` is called after the last
 * block, and may throw to abandon the snapshot. Rejects with TOO_LARGE or the scribes' errors, such as NO_SPACE or
 * UNREACHABLE.
 */
export function storeSnapshot(
  access: Access,
  scribes: readonly string[],
  quorum: number,
  described: Described,
  blocks: Blocks,
  check: () => void = () => {},
  signal?: AbortSignal,
): Promise<Snapshot> {
  const describe = (): Described => {
    check();
    return described;
  };
  return withPeers(access, scribes, signal, (links) => storeSnapshotOn(links, quorum, blocks, describe));
}

/** Like `storeSnapshot`, over links that the caller has opened. `describe` is called after the last block. */
export async function storeSnapshotOn(
  links: readonly BlobHolder[],
  quorum: number,
  blocks: Blocks,
  describe: () => Described,
): Promise<Snapshot> {
  let snapshot!: Snapshot;
  await writeObjectTo(links, quorum, 'snapshot', blocks, (totals) => {
    snapshot = manifestFor(describe(), totals);
    return MANIFEST.encode(snapshot);
  });
  return snapshot;
}

/**
 * Marks a stored snapshot as verified, and resolves when a quorum has recorded that durably. After an error, the
 * snapshot may still become verified: if even one scribe has recorded the verification, the others learn it from there.
 *
 * The `Retention` says how long the scribes keep the entries that the snapshot covers. A later call can change it.
 */
export function markVerified(
  access: Access,
  scribes: readonly string[],
  quorum: number,
  snapshot: Snapshot,
  retention: Retention,
  signal?: AbortSignal,
): Promise<void> {
  return withPeers(access, scribes, signal, (links) => markVerifiedOn(links, quorum, snapshot, retention));
}

/** Like `markVerified`, over links that the caller has opened. */
export async function markVerifiedOn(
  links: readonly BlobHolder[],
  quorum: number,
  snapshot: Snapshot,
  { bytes, millis }: Retention,
): Promise<void> {
  const verification = {
    verifiedMillis: systemClock.wallMillis(),
    retention: { bytes: whole(bytes), millis: whole(millis) },
  };
  const call = { kind: 'markObjectVerified', id: idOfSnapshot(snapshot), verification } as const;
  const { answers, failed } = await askQuorum(links, quorum, (link) => ask(link, call, 'noted'));
  if (answers.length < quorum)
    throw failure(`${quorum} of ${links.length} scribes must record that the snapshot is verified`, failed, 'unknown');
}

/**
 * Makes the scribes drop the log before a verified snapshot now, even entries that log readers still need. To do so, it
 * marks the snapshot as verified again, with a retention of zero. Rejects with the scribes' errors, and the outcome is
 * then unknown.
 */
export function compactLog(access: Access, snapshot: Snapshot): Promise<void> {
  const { scribes, quorum } = storageOf(snapshot.configuration.configuration);
  return markVerified(access, scribes, quorum, snapshot, { bytes: 0, millis: 0 });
}

const whole = (number: number): number => Math.min(Math.floor(number), Number.MAX_SAFE_INTEGER);

/** Asks the scribes to drop an unverified snapshot. Never rejects: a scribe that misses the request drops it later. */
export async function discardSnapshot(access: Access, scribes: readonly string[], snapshot: Snapshot): Promise<void> {
  const call = { kind: 'discardObject', id: idOfSnapshot(snapshot) } as const;
  await withPeers(access, scribes, undefined, (links) => askQuorum(links, 1, (link) => link.call(call)));
}

export interface ListedSnapshot {
  readonly snapshot: Snapshot;
  /** Addresses of the scribes that have it. */
  readonly holders: readonly string[];
  /** False if every holder has found damage in its copy. The copies together may still have every block. */
  readonly isWhole: boolean;
}

/**
 * Returns the verified snapshots of the scribes that answer, newest first. If none is found and too few scribes have
 * answered, rejects with the errors of the other scribes, because those may still have a snapshot.
 * @param minAnswers See `searchObjects`.
 */
export function listSnapshots(
  access: Access,
  scribes: readonly string[],
  signal?: AbortSignal,
  minAnswers?: number,
): Promise<readonly ListedSnapshot[]> {
  return withPeers(access, scribes, signal, (links) => listSnapshotsOn(links, minAnswers));
}

/** Like `listSnapshots`, over links that the caller has opened. */
export async function listSnapshotsOn(
  links: readonly BlobHolder[],
  minAnswers?: number,
): Promise<readonly ListedSnapshot[]> {
  const found = new Map<ObjectId, ListedSnapshot>();
  const listings = await searchObjects(links, ({ verified }) => verified !== null, minAnswers);
  for (const { address, objects } of listings.answers)
    for (const { id, isWhole, verified } of objects) {
      if (verified === null) continue;
      const known = found.get(id);
      const holders = [...(known?.holders ?? []), address];
      found.set(id, { snapshot: verified.snapshot, holders, isWhole: isWhole || known?.isWhole === true });
    }
  return [...found.values()].sort(
    (one, other) => other.snapshot.id.index - one.snapshot.id.index || Number(other.isWhole) - Number(one.isWhole),
  );
}

/**
 * Yields the blocks of a snapshot, after checking their hashes. The snapshot need not be marked as verified. Throws
 * RANGE_GONE if no scribe has it, CORRUPT if no copy is good, or a scribe's error.
 */
export const readSnapshot = (
  access: Access,
  scribes: readonly string[],
  snapshot: Snapshot,
  signal?: AbortSignal,
): AsyncGenerator<Uint8Array, void> =>
  streamFrom(access, scribes, signal, async function* (links) {
    const id = idOfSnapshot(snapshot);
    const descriptor = await describeObject(links, id);
    if (snapshot.chunked === undefined) yield* blocksOf(links, id, descriptor);
    else yield* joinChunks(snapshot, await loadIndex(links, snapshot), chunksOn(links));
  });

/**
 * Reads a snapshot as it is stored, in order to copy it. Yields the blocks of each of `chunks`, and then those of the
 * snapshot's own blob. The scribes keep the snapshot meanwhile, as for any reader. Throws as `readSnapshot` does.
 */
export const readSnapshotBlobs = (
  access: Access,
  scribes: readonly string[],
  snapshot: Snapshot,
  chunks: readonly Chunk[],
  signal?: AbortSignal,
): AsyncGenerator<Uint8Array, void> =>
  streamFrom(access, scribes, signal, async function* (links) {
    const id = idOfSnapshot(snapshot);
    const descriptor = await describeObject(links, id);
    for (const chunk of chunks) yield* blocksOf(links, chunk.digest, totalsOf(chunk));
    yield* blocksOf(links, id, descriptor);
  });

/** Yields the blocks of a chunk, whichever snapshot names it. Throws as `readSnapshot` does. */
export const readChunk = (
  access: Access,
  scribes: readonly string[],
  chunk: Chunk,
  signal?: AbortSignal,
): AsyncGenerator<Uint8Array, void> =>
  streamFrom(access, scribes, signal, (links) => blocksOf(links, chunk.digest, totalsOf(chunk)));

/**
 * Asks a worker to take a snapshot. Resolves when the snapshot is verified. Rejects with the worker's refusal.
 *
 * @param queries Recent queries with which to verify the snapshot. A leader passes them when it asks a learner to take
 * the snapshot.
 */
export async function requestSnapshot(connection: Connection, queries?: readonly Uint8Array[]): Promise<Snapshot> {
  return (await ask(connection, { kind: 'takeSnapshot', ...(queries && { queries }) }, 'snapshotDescription')).snapshot;
}
