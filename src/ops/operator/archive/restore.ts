/**
 * Makes the first scribes of a new cluster from an archive. Their log is the old one up to the chosen moment, with the new members
 * wherever it named members. Then the indexes jump.
 */

import { stat } from 'node:fs/promises';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { formatBytes } from '../../../base/format.ts';
import {
  type ArchiveSetting,
  type Batch,
  type EntryId,
  type Index,
  lastIndex,
  type MachineCode,
  ORIGIN,
} from '../../../core/types.ts';
import { withSignature } from '../../../node/machine/programs/stored-bundle.ts';
import { freeBytes } from '../../../storage/device.ts';
import { encodeConfigurationBatch, encodeSkipBatch, STUB_BYTES } from '../../../wire/batch/batch.ts';
import { piecesOf } from '../../../wire/blob.ts';
import { deadBy } from '../../../wire/data-blob.ts';
import type { Archive } from '../../archive/archive.ts';
import type { SnapshotDataBlobs } from '../../archive/format/contents.ts';
import type { SnapshotName } from '../../archive/format/names.ts';
import { firstOf } from '../../archive/lister.ts';
import type { Until } from '../../archive/plan/restore.ts';
import { coverAfter, endOf, type Generation, type Point } from '../../archive/plan/spans.ts';
import { checkedBundle, hasBundle, isFault, orFault, readAhead } from '../../archive/reading.ts';
import {
  type ClusterFile,
  type FormatOptions,
  firstEntry,
  firstMembers,
  type RestoredFrom,
} from '../files/cluster-file.ts';
import { indexJump, jumpBatches, MIN_JUMP } from '../offline/index-jump.ts';
import { NewScribes, type ScribeLocation } from '../offline/new-scribes.ts';
import { Route } from './route.ts';

export interface RestoreOptions {
  /** Default: the end of the archive. If the cluster file says where its history ends, that holds. */
  readonly until?: Until | undefined;
  /** Nothing expires and no timer fires in the new cluster until it is released. Only for the first host. */
  readonly hold?: boolean | undefined;
  /** Goes on if data blobs are damaged or missing. Reads of their records may fail in the new cluster. */
  readonly withoutLostDataBlobs?: boolean | undefined;
  readonly format?: FormatOptions;
  /** The archive that the new cluster begins with. With tiering, it takes the data blobs if the disks are too small. Only for the first host. */
  readonly own?: { readonly setting: ArchiveSetting; readonly archive: Archive } | undefined;
  /**
   * Signs the bytes of a bundle for the new cluster, whose workers trust no signature of the old one. Only for the first host:
   * the others find the signatures in the cluster file.
   */
  readonly vouch?: ((code: Uint8Array) => Promise<string>) | undefined;
  /** Told what is being done, and which share of that is done. */
  readonly progress?: (step: string, share: number) => void;
  readonly signal?: AbortSignal;
}

export interface Restored {
  /** With a note of where its history ends, from which other hosts restore the very same log. */
  readonly cluster: ClusterFile;
  readonly reached: Point;
  /** The last entry in the snapshot that the log begins with; 0 if it has entry 1. */
  readonly snapshotIndex: number;
  /** The code in the restored history, oldest first. */
  readonly codes: readonly MachineCode[];
  /** The ids of the data blobs that `withoutLostDataBlobs` has left out. */
  readonly lostDataBlobs: readonly number[];
  /** Damaged or missing objects that the restore did without. */
  readonly warnings: readonly string[];
}

/**
 * After any error the directories are blank. If the moment cannot be had, it rejects with BAD_OPTION (outside the
 * archive), RANGE_GONE, CORRUPT or WRONG_KEY, and the message says which one can. Also rejects with STORE_FAILED,
 * NOT_EMPTY, NO_DIRECT_IO, READ_ONLY, NO_SPACE or IO_ERROR.
 */
export async function restoreFromArchive(
  archive: Archive,
  cluster: ClusterFile,
  homes: readonly ScribeLocation[],
  options: RestoreOptions = {},
): Promise<Restored> {
  const { format = {}, signal } = options;
  const route = await Route.to(archive, cluster.restored?.id ?? options.until, signal);
  for (;;) {
    const { snapshot } = route.plan();
    const outcome = await NewScribes.make(cluster, homes, format, (scribes) =>
      new Copy({ archive, route, cluster, homes, scribes, options }).run(snapshot),
    ).catch((error: unknown) => (error instanceof BadStart ? error : Promise.reject(error)));
    if (!(outcome instanceof BadStart)) return outcome;
    await route.avoidStart(snapshot!, outcome.fault);
  }
}

/** The snapshot or one of its data blobs cannot be read. An older one may do. */
class BadStart extends Error {
  readonly fault: ScriptoriumError;

  constructor(fault: ScriptoriumError) {
    super(fault.message);
    this.fault = fault;
  }
}

interface Parts {
  readonly archive: Archive;
  readonly route: Route;
  readonly cluster: ClusterFile;
  readonly homes: readonly ScribeLocation[];
  readonly scribes: NewScribes;
  readonly options: RestoreOptions;
}

/**
 * Finds the orders to skip an entry that stand after the end of a restored log. Without them it would end the state
 * machines again. The entries up to `index` that later ones skip. Nobody gets past such an entry before the order, so
 * the search ends at the next snapshot. An order that cannot be read does no harm: the new cluster stops before the
 * entry, and asks for `skip`.
 */
async function lateSkips(
  archive: Archive,
  { segments, snapshots }: Generation,
  index: Index,
  progress: (share: number) => void,
  signal?: AbortSignal,
): Promise<Index[]> {
  const end = snapshots.find((name) => name.index >= index)?.index ?? Number.POSITIVE_INFINITY;
  // The segment after a snapshot is read too: an entry is skipped from its order on, which may follow the snapshot.
  const names = coverAfter(segments, index).filter(({ firstIndex }) => firstIndex <= end + 1);
  const skipped = new Set<Index>();
  let done = 0;
  for await (const [, segment] of readAhead(names, (name) => orFault(archive.getSegment(name, signal)))) {
    progress(++done / names.length);
    if (isScriptoriumError(segment)) continue;
    for (const batch of segment.batches)
      if (batch.skipped !== undefined && batch.skipped <= index && batch.firstIndex > index) skipped.add(batch.skipped);
  }
  return [...skipped];
}

/** Points by which a jump clears the end of the archive. Of the last generation, only what follows a jump needs to be listed. */
async function endsOf(
  archive: Archive,
  { segments, snapshots, next }: Generation,
  signal?: AbortSignal,
): Promise<Point[]> {
  if (next === null) return [...segments.slice(-1).map(endOf), ...snapshots.slice(-1)];
  const lister = archive.lister(signal);
  const newest = (await firstOf(lister.snapshotsUntil())) ?? next;
  let last: Point = newest;
  for await (const name of lister.segments(newest.index + MIN_JUMP)) last = endOf(name);
  return [newest, last];
}

/** The bytes of a snapshot's data blobs, and of the later ones up to the id `end`. Years of dead ones may lie between the former. */
async function dataBlobBytes(archive: Archive, { live, through }: SnapshotDataBlobs, end: Index, signal?: AbortSignal) {
  let sum = 0;
  const early = live.filter((id) => id <= through);
  for await (const [, bytes] of readAhead(early, (id) => archive.dataBlobSize(id, signal))) sum += bytes ?? 0;
  for await (const { id, bytes } of archive.lister(signal).dataBlobs(through + 1)) {
    if (id > end) break;
    sum += bytes;
  }
  return sum;
}

/** More would be evicted as soon as the cluster runs. */
const WARM_SHARE = 0.5;

/**
 * Decides where a restore puts the data blobs of named logs, which may be more than the new disks hold. True if the data blobs go
 * to the new cluster's archive in place of its scribes. Rejects with NO_SPACE if they fit nowhere.
 */
export async function shouldRestoreCold(
  dataBlobBytes: number,
  homes: readonly ScribeLocation[],
  hasTiering: boolean,
): Promise<boolean> {
  if (dataBlobBytes === 0) return false;
  const spaceBytes = await spaceOfEach(homes);
  if (hasTiering) return dataBlobBytes > WARM_SHARE * spaceBytes;
  if (dataBlobBytes <= spaceBytes) return false;
  throw new ScriptoriumError(
    'NO_SPACE',
    `the named logs need ${formatBytes(dataBlobBytes)}, and a scribe has ${formatBytes(spaceBytes)}; make the cluster with --archive URL --archive-tiering on, and they go to its own archive`,
  );
}

/** Directories on one file system share it. */
async function spaceOfEach(homes: readonly ScribeLocation[]): Promise<number> {
  const disks = await Promise.all(
    homes.map(async ({ directory }) => ({ device: (await stat(directory)).dev, free: await freeBytes(directory) })),
  );
  const sharing = (device: number): number => disks.filter((disk) => disk.device === device).length;
  return Math.floor(Math.min(...disks.map(({ device, free }) => (free ?? Number.POSITIVE_INFINITY) / sharing(device))));
}

/** One attempt, from one start. */
class Copy {
  readonly #parts: Parts;
  readonly #dataBlobs = new Set<number>();
  readonly #lostDataBlobs = new Set<number>();
  readonly #codes = new Map<string, MachineCode>();
  readonly #signatures = new Map<string, string>();
  readonly #warnings: string[] = [];
  #isDead = (_id: number): boolean => false;
  #isCold = false;
  /** The out-of-line values of the data blob that is open at this point of the log. */
  #open: { readonly id: number; readonly parts: Uint8Array[] } | null = null;
  #last: EntryId = ORIGIN;
  #millis = 0;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  async run(start: SnapshotName | null): Promise<Restored> {
    const { route, scribes } = this.#parts;
    if (start === null) await this.#placeDataBlobs({ through: 0, live: [] });
    else
      await this.#copySnapshot(start).catch((error: unknown) => {
        // With a wrong key, older snapshots would only hide the reason.
        throw isFault(error) && error.code !== 'WRONG_KEY' ? new BadStart(error) : error;
      });
    await this.#copyLog(start);
    const cluster = { ...this.#parts.cluster, restored: await this.#ending() };
    scribes.enterTerm(firstEntry(cluster).term);
    await scribes.append(opening(cluster, this.#millis));
    return {
      cluster,
      reached: { index: this.#last.index, millis: this.#millis },
      snapshotIndex: start?.index ?? 0,
      lostDataBlobs: [...this.#lostDataBlobs],
      codes: [...this.#codes.values()],
      warnings: [...route.faults.map(({ message }) => `${message}; other objects had the same`), ...this.#warnings],
    };
  }

  async #copySnapshot(name: SnapshotName): Promise<void> {
    const { archive, cluster, scribes, options } = this.#parts;
    const { snapshot, dataBlobs, blocks } = await archive.getSnapshot(name, options.signal);
    this.#isDead = deadBy({ index: name.index, ...dataBlobs });
    await this.#placeDataBlobs(dataBlobs);
    async function* counted(): AsyncGenerator<Uint8Array, void> {
      let done = 0;
      for await (const block of blocks()) {
        yield block;
        options.progress?.(`restoring the snapshot up to entry ${name.index}`, ++done / snapshot.blocks);
      }
    }
    const configuration = { id: snapshot.configuration.id, configuration: firstMembers(cluster) };
    scribes.enterTerm(snapshot.id.term);
    await scribes.beginWith({ snapshot: { ...snapshot, configuration }, blocks: counted });
    for (const [position, id] of dataBlobs.live.entries()) {
      await this.#copyDataBlob(id);
      options.progress?.('restoring the data blobs of named logs', (position + 1) / dataBlobs.live.length);
    }
    await this.#copyBundle(snapshot.code);
    this.#last = snapshot.id;
    this.#millis = snapshot.timestampMillis;
  }

  async #copyLog(start: SnapshotName | null): Promise<void> {
    const { route, cluster, scribes, options } = this.#parts;
    const total = route.plan().segments.length;
    let done = 0;
    for await (const batches of route.log(start, this.#last, (ids) => this.#copyDataBlobs(ids))) {
      for (const { codeUpgrade } of batches) await this.#copyBundle(codeUpgrade?.to);
      if (this.#isCold) for (const batch of batches) await this.#gatherOutOfLineValue(batch);
      const last = batches.at(-1)!;
      if (last.term > this.#last.term) scribes.enterTerm(last.term);
      await scribes.append(batches.map((batch) => withMembers(batch, cluster)));
      this.#last = { index: lastIndex(last), term: last.term };
      this.#millis = last.timestampMillis;
      options.progress?.('restoring the log', Math.min(1, ++done / total));
    }
    await this.#putOpenDataBlob();
  }

  /** Scribes ignore the out-of-line values of cold data blobs, and the old archive has those of its last data blobs only in the log. */
  async #gatherOutOfLineValue({ kind, place, bytes }: Batch): Promise<void> {
    if (kind !== 'outOfLineValue' || place === undefined || place.length === 0) return;
    if (place.dataBlob !== this.#open?.id) await this.#putOpenDataBlob();
    // If the snapshot needs any out-of-line values before this one, the data blob has come with it.
    this.#open ??= { id: place.dataBlob, parts: [Buffer.alloc(place.offset)] };
    this.#open.parts.push(Buffer.from(bytes.subarray(STUB_BYTES, STUB_BYTES + place.length)));
  }

  async #putOpenDataBlob(): Promise<void> {
    const open = this.#open;
    const { own, signal } = this.#parts.options;
    this.#open = null;
    if (open === null || this.#dataBlobs.has(open.id)) return;
    // Zeros must not stand in for out-of-line values that were lost.
    if (this.#lostDataBlobs.has(open.id) && open.parts[0]!.length > 0) return;
    await own?.archive.putOnlyCopy(open.id, open.parts, signal);
    this.#dataBlobs.add(open.id);
  }

  /** The first host decides for all. A data blob's id is the index of the entry that opened it. */
  async #placeDataBlobs(dataBlobs: SnapshotDataBlobs): Promise<void> {
    const { archive, route, cluster, homes, options } = this.#parts;
    const { snapshot, segments } = route.plan();
    const end = segments.at(-1)?.lastIndex ?? snapshot?.index ?? 0;
    const bytes = await dataBlobBytes(archive, dataBlobs, end, options.signal);
    this.#isCold =
      cluster.restored?.coldThrough !== undefined ||
      (await shouldRestoreCold(bytes, homes, options.own?.setting.tiering === true));
  }

  async #copyDataBlobs(ids: readonly number[]): Promise<ScriptoriumError | null> {
    for (const id of ids) {
      const fault = await orFault(this.#copyDataBlob(id));
      if (fault !== undefined) return fault;
    }
    return null;
  }

  async #copyDataBlob(id: number): Promise<undefined> {
    if (this.#dataBlobs.has(id) || this.#lostDataBlobs.has(id) || this.#isDead(id)) return;
    const { archive, scribes, options } = this.#parts;
    if (this.#isCold && options.own === undefined) return; // the first host has done it
    const bytes = await orFault(archive.getDataBlob(id, options.signal));
    if (isFault(bytes)) {
      if (bytes.code !== 'CORRUPT' && bytes.code !== 'RANGE_GONE') throw bytes;
      if (options.withoutLostDataBlobs !== true)
        throw new ScriptoriumError(bytes.code, `${bytes.message} (--without-lost-data-blobs restores all the rest)`);
      this.#lostDataBlobs.add(id);
      this.#warnings.push(bytes.message);
      return;
    }
    if (this.#isCold) await options.own?.archive.putOnlyCopy(id, [bytes], options.signal);
    else await scribes.storeDataBlob({ id, size: bytes.length, pieces: () => piecesOf(bytes) });
    this.#dataBlobs.add(id);
  }

  /** Without its bundle the history is still whole, and a worker can bring the code. */
  async #copyBundle(code: MachineCode | null | undefined): Promise<void> {
    if (!hasBundle(code) || this.#codes.has(code.hash)) return;
    const { archive, cluster, scribes, options } = this.#parts;
    this.#codes.set(code.hash, { file: code.file, hash: code.hash });
    const bundle = await orFault(checkedBundle(archive, code.hash, options.signal));
    if (isScriptoriumError(bundle)) {
      this.#warnings.push(`${bundle.message}; start a worker with that version of ${code.file}`);
      return;
    }
    const signature = cluster.restored?.signatures?.[code.hash] ?? (await options.vouch?.(bundle.bytes));
    if (signature !== undefined) this.#signatures.set(code.hash, signature);
    await scribes.storeBundle(signature === undefined ? bundle : withSignature(bundle, signature));
  }

  /** The first host decides where the history ends. The others check that they have come to the same. */
  async #ending(): Promise<RestoredFrom> {
    const { archive, route, cluster, options } = this.#parts;
    const id = this.#last;
    if (cluster.restored !== undefined) {
      if (cluster.restored.id.index === id.index && cluster.restored.id.term === id.term) return cluster.restored;
      throw new ScriptoriumError(
        'WRONG_CLUSTER',
        `${archive.url} has another entry ${id.index} than the cluster began with`,
      );
    }
    const progress = (share: number): void => options.progress?.('checking what came after it', share);
    const skipped = await lateSkips(archive, route.generation, id.index, progress, options.signal);
    // The old cluster may have jumped itself after this entry, so the jump must also clear the end of its archive.
    const known = [
      { index: id.index, millis: this.#millis },
      ...(await endsOf(archive, route.generation, options.signal)),
    ];
    const jumped = known.map(({ index, millis }) => index + indexJump(millis, cluster.createdMillis));
    const firstIndex = Math.max(...jumped) + 1;
    const own = {
      ...(options.hold === true && { holds: true }),
      ...(options.own && { archive: options.own.setting }),
      ...(this.#isCold && { coldThrough: id.index }),
      ...(this.#signatures.size > 0 && { signatures: Object.fromEntries(this.#signatures) }),
    };
    return { clusterId: archive.clusterId, id, ...(skipped.length > 0 && { skipped }), ...own, firstIndex };
  }
}

/** An old configuration would send servers to the old members, and the new cluster's writes to the old archive. */
const withMembers = (batch: Batch, cluster: ClusterFile): Batch =>
  batch.kind === 'configuration' ? encodeConfigurationBatch(batch, firstMembers(cluster)) : batch;

/** The entries that the new cluster adds before it starts. They depend on nothing but its file and the old log. */
function* opening(cluster: ClusterFile & { restored: RestoredFrom }, lastMillis: number): Generator<Batch, void> {
  const { id, skipped = [], archive, coldThrough } = cluster.restored;
  const { index, term } = firstEntry(cluster);
  let firstIndex = id.index + 1;
  // It is for the new scribes to move the log's time: this machine's clock may be wrong.
  const next = () => ({ term, firstIndex: firstIndex++, timestampMillis: lastMillis });
  const own = archive ? { archive, ...(coldThrough && { coldThrough }) } : ({ wasRestored: true } as const);
  yield encodeConfigurationBatch(next(), { ...firstMembers(cluster), ...own });
  for (const entry of skipped) yield encodeSkipBatch(next(), entry);
  yield* jumpBatches(next(), index, { lastIndex: id.index, holds: cluster.restored.holds === true });
}
