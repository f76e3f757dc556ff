/**
 * Restores a cluster: fills the directories of a new cluster's first scribes from an archive, before any server runs.
 *
 * The operator chooses the moment to restore. The new log is a copy of the old one up to that moment, except that every
 * configuration names the new members. After that moment, the indexes jump ahead, so that no index of the old cluster
 * is reused (../offline/index-jump.ts).
 *
 * If the scribes are on several hosts, the first host makes all decisions and records them in the cluster file. The
 * other hosts restore with that file, and so produce an identical log.
 *
 * Shard 0 is restored first. Its configuration then lists the named machines, and each of their shards is restored to
 * the same time. The shards were archived independently, so the result is no atomic cut across shards.
 *
 * Data blobs normally go to the new scribes. In a "cold restore", they go to the new cluster's own archive instead.
 * This happens if they are too large for the disks and the new cluster has tiering on.
 *
 * This folder holds the operator's tools for archives, built on src/ops/archive. route.ts chooses and reads the objects
 * that lead to a moment, and overlaps.ts detects conflicting histories. verify.ts implements `archive verify`,
 * repair.ts its option `--repair`, and export.ts `snapshot export`. history.ts and restored-state.ts read an archive
 * without making a cluster.
 */

import { stat } from 'node:fs/promises';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { formatBytes } from '../../../base/format.ts';
import { machineFieldsOf, type Shard, shardsOf } from '../../../core/shards.ts';
import {
  type ArchiveSetting,
  type Batch,
  type Configuration,
  type EntryId,
  type Index,
  lastIndex,
  type MachineCode,
  ORIGIN,
} from '../../../core/types.ts';
import { withSignature } from '../../../node/machine/programs/stored-bundle.ts';
import { freeBytes } from '../../../storage/device.ts';
import { contentOf, encodeConfigurationBatch, encodeSkipBatch } from '../../../wire/batch/batch.ts';
import { piecesOf, sizeOf } from '../../../wire/blob.ts';
import { deadBy } from '../../../wire/data-blob.ts';
import type { Archive } from '../../archive/archive.ts';
import type { SnapshotDataBlobs } from '../../archive/format/contents.ts';
import type { SegmentName, SnapshotName } from '../../archive/format/names.ts';
import { firstOf } from '../../archive/lister.ts';
import type { Until } from '../../archive/plan/restore.ts';
import { endOf, type Generation, type Point } from '../../archive/plan/spans.ts';
import { checkedBundle, hasBundle, isFault, orFault, readAhead } from '../../archive/reading.ts';
import {
  type ClusterFile,
  type FormatOptions,
  firstEntry,
  firstMembers,
  type RestoredFrom,
} from '../files/cluster-file.ts';
import { indexJump, jumpBatches, MIN_JUMP } from '../offline/index-jump.ts';
import { blaming, shardsLeftOut } from '../offline/left-out-shards.ts';
import { NewScribes, type ScribeLocation } from '../offline/new-scribes.ts';
import { describePoint, describeTime } from './error-messages.ts';
import { lastListed, Route } from './route.ts';

export interface RestoreOptions {
  /** The moment to restore. Default: the end of the archive. Ignored if the cluster file already records a restore. */
  readonly until?: Until | undefined;
  /** If true, nothing expires and no timer fires until an operator runs `release`. Used only on the first host. */
  readonly hold?: boolean | undefined;
  /** If true, continues when data blobs are damaged or missing. Reads of their records may fail in the new cluster. */
  readonly withoutLostDataBlobs?: boolean | undefined;
  /** Shards or machines, by name, that begin empty instead of being restored. Used only on the first host. */
  readonly withoutShards?: readonly string[] | undefined;
  readonly format?: FormatOptions;
  /**
   * The new cluster's own archive, which receives the data blobs in a cold restore. Used only on the first host.
   */
  readonly own?: { readonly setting: ArchiveSetting; readonly archive: Archive } | undefined;
  /**
   * Signs a bundle for the new cluster, whose workers do not trust the old cluster's signatures. Used only on the first
   * host. The other hosts find the signatures in the cluster file.
   */
  readonly vouch?: ((code: Uint8Array) => Promise<string>) | undefined;
  /** Called with a description of the current step, and the fraction of that step that is done, from 0 to 1. */
  readonly progress?: (step: string, share: number) => void;
  readonly signal?: AbortSignal;
}

export interface Restored {
  /** The cluster file, which now records where the restored history ends. Other hosts restore with this file. */
  readonly cluster: ClusterFile;
  readonly reached: Point;
  /** The index of the snapshot that the restored log starts from, or 0 if the log starts at entry 1. */
  readonly snapshotIndex: number;
  /** The versions of the state machine's code that the restored history uses, oldest first. */
  readonly codes: readonly MachineCode[];
  /** The ids of the data blobs that `withoutLostDataBlobs` has left out. */
  readonly lostDataBlobs: readonly number[];
  /** Messages about damaged or missing objects that did not prevent the restore. */
  readonly warnings: readonly string[];
  /** The shards of the named machines, if there are any. The other fields describe shard 0, except for `warnings`. */
  readonly shards?: readonly RestoredShard[];
}

/** A shard of a named machine. `cluster.restored` is this shard's record. `reached.index` is 0 if it begins empty. */
export interface RestoredShard extends Restored {
  readonly shard: number;
  readonly label: string;
}

/**
 * Restores the scribes in `locations` from the archive. If a snapshot turns out to be unreadable, starts again from an
 * older one. After any error, the directories are left blank.
 *
 * If the moment cannot be restored, rejects with BAD_OPTION (it is outside the archive), RANGE_GONE, CORRUPT or
 * WRONG_KEY, and the message suggests another moment. May also reject with STORE_FAILED, NOT_EMPTY, NO_DIRECT_IO,
 * READ_ONLY, NO_SPACE or IO_ERROR.
 */
export async function restoreFromArchive(
  archive: Archive,
  cluster: ClusterFile,
  locations: readonly ScribeLocation[],
  options: RestoreOptions = {},
): Promise<Restored> {
  const restore = new ClusterRestore({ archive, cluster, locations, options });
  await restore.findFirstRoute();
  for (;;) {
    const outcome = await NewScribes.make(cluster, locations, options.format ?? {}, (scribes) =>
      restore.fill(scribes),
    ).catch((error: unknown) => (error instanceof UnreadableStart ? error : Promise.reject(error)));
    if (!(outcome instanceof UnreadableStart)) return outcome;
    await outcome.route.avoidStart(outcome.start, outcome.fault);
  }
}

/** Thrown if the starting snapshot or one of its data blobs cannot be read. An older snapshot may still work. */
class UnreadableStart extends Error {
  readonly route: Route;
  readonly start: SnapshotName;
  readonly fault: ScriptoriumError;

  constructor(route: Route, start: SnapshotName, fault: ScriptoriumError) {
    super(fault.message);
    this.route = route;
    this.start = start;
    this.fault = fault;
  }
}

/** Restores all shards. It keeps their routes from one attempt to the next. */
class ClusterRestore {
  readonly #parts: Omit<Parts, 'route' | 'scribes'>;
  /** The route of each shard. Null for a shard that begins empty. */
  readonly #routes = new Map<number, Route | null>();
  /** The shards whose archive ends before the moment. */
  readonly #ended = new Set<number>();

  constructor(parts: Omit<Parts, 'route' | 'scribes'>) {
    this.#parts = parts;
  }

  /**
   * A quiet shard writes nothing, so its archive ends before the moment, and that end is its state at the moment. Shard
   * 0 is often such a shard. A cluster without named machines is still refused a moment beyond its archive.
   */
  async findFirstRoute(): Promise<void> {
    const { archive, cluster, options } = this.#parts;
    const exact = await Route.to(archive, cluster.restored?.id ?? options.until, options.signal);
    const toEnd = 'millis' in exact.until ? exact.orToEnd() : exact;
    const listed = toEnd === exact ? undefined : await orFault(toEnd.configuration());
    const route = !isScriptoriumError(listed) && listed?.machines !== undefined ? toEnd : exact;
    route.plan();
    if (route !== exact) this.#ended.add(0);
    this.#routes.set(0, route);
  }

  async fill(scribes: NewScribes): Promise<Restored> {
    const { cluster, options } = this.#parts;
    const attempt = new RestoreAttempt({ ...this.#parts, route: this.#routes.get(0)!, scribes });
    const first = await attempt.run();
    const listed = shardsOf(attempt.configuration);
    const leftOut = shardsLeftOut(attempt.configuration, options.withoutShards);
    const warnings = [...first.warnings, ...(await this.#unlistedShards(attempt.configuration))];
    if (listed.length === 0) return { ...first, warnings };
    const until = options.until && { millis: 'millis' in options.until ? options.until.millis : first.reached.millis };
    // Find all routes first, so that a missing shard is reported before hours of copying.
    for (const shard of listed)
      if (!this.#routes.has(shard.shard))
        this.#routes.set(
          shard.shard,
          leftOut.has(shard.shard) ? null : await this.#routeOf(shard, until).catch(blaming(shard)),
        );
    if (this.#ended.has(0) && listed.every(({ shard }) => this.#ended.has(shard) || this.#routes.get(shard) === null))
      throw this.#tooLate(until!.millis);
    const shards: RestoredShard[] = [];
    for (const shard of listed) {
      const restored = await scribes
        .inShard(shard.shard, (own) => this.#fillShard(shard, own, first.cluster.restored!))
        .catch(blaming(shard));
      shards.push({ ...restored, shard: shard.shard, label: shard.label });
      warnings.push(...restored.warnings.map((warning) => `shard ${shard.label}: ${warning}`));
    }
    for (const { shard, label, reached } of [{ ...first, shard: 0, label: '0' }, ...shards])
      if (this.#ended.has(shard))
        warnings.push(
          `the archive of shard ${label} ends before the chosen moment, with ${describePoint(reached)}; ` +
            'either the shard wrote nothing after that, or its later entries were never archived',
        );
    const records = Object.fromEntries(shards.map((shard) => [shard.shard, shard.cluster.restored!]));
    return {
      ...first,
      cluster: { ...cluster, restored: { ...first.cluster.restored!, shards: records } },
      warnings,
      shards,
    };
  }

  /** Returns null if the shard begins empty. Rejects if the shard's history does not lead to the moment. */
  async #routeOf({ shard }: Shard, until: Until | undefined): Promise<Route | null> {
    const { archive, cluster, options } = this.#parts;
    const recorded = cluster.restored?.shards?.[shard]?.id;
    if (cluster.restored !== undefined && recorded === undefined)
      throw new ScriptoriumError(
        'WRONG_CLUSTER',
        'the cluster file does not say where the first host has restored it to',
      );
    if (recorded?.index === 0) return null;
    const exact = await Route.to(archive.forShard(shard), recorded ?? until, options.signal);
    if (recorded !== undefined) return exact;
    // The machine existed at the moment, but this shard got its first leader only later.
    if (exact.obstacle?.kind === 'tooEarly' && exact.generation.segments[0]?.firstIndex === 1) return null;
    const route = exact.orToEnd();
    route.plan();
    if (route !== exact) this.#ended.add(shard);
    return route;
  }

  async #fillShard({ shard, label }: Shard, scribes: NewScribes, first: RestoredFrom): Promise<Restored> {
    const { archive, locations, options } = this.#parts;
    const { restored: given, ...blank } = this.#parts.cluster;
    const recorded = given?.shards?.[shard];
    const route = this.#routes.get(shard);
    const followedIndex = first.id.index + 1;
    if (route == null)
      return await beginEmpty(scribes, { ...blank, restored: recorded ?? emptyRecordBeside(first) }, followedIndex);
    const own = options.own && { ...options.own, archive: options.own.archive.forShard(shard) };
    const progress = (step: string, share: number): void => options.progress?.(`${label}: ${step}`, share);
    return await new RestoreAttempt({
      archive: archive.forShard(shard),
      route,
      cluster: { ...blank, ...(recorded && { restored: recorded }) },
      locations,
      scribes,
      options: { ...options, own, progress },
      followedIndex,
    }).run();
  }

  #tooLate(millis: number): ScriptoriumError {
    const why = `${describeTime(millis)} cannot be restored: the archives of all shards end before it`;
    return new ScriptoriumError('BAD_OPTION', `${why}; to restore all that is archived, leave out --until`);
  }

  /** Warns if a machine was archived, but the entry of shard 0 that creates the machine was not. */
  async #unlistedShards({ nextShard = 1 }: Configuration): Promise<string[]> {
    const { archive, cluster, options } = this.#parts;
    if (cluster.restored !== undefined || (options.until !== undefined && !this.#ended.has(0))) return [];
    const next = archive.forShard(nextShard);
    if (lastListed(await next.lister(options.signal).generationAt()) === 0) return [];
    return [`${next.url} belongs to a machine that the archive of shard 0 does not list yet, so it is not restored`];
  }
}

/** Returns the record of a shard that begins empty. Its old indexes are unknown, so it jumps further than shard 0. */
const emptyRecordBeside = ({ clusterId, holds, archive, firstIndex }: RestoredFrom): RestoredFrom => ({
  clusterId,
  id: ORIGIN,
  ...(holds && { holds }),
  ...(archive && { archive }),
  firstIndex: firstIndex + indexJump(0, 0),
});

async function beginEmpty(
  scribes: NewScribes,
  cluster: ClusterFile & { restored: RestoredFrom },
  followedIndex: Index,
): Promise<Restored> {
  scribes.enterTerm(firstEntry(cluster).term);
  await scribes.append(openingEntries(cluster, 0, { followedIndex }));
  return { cluster, reached: { index: 0, millis: 0 }, snapshotIndex: 0, codes: [], lostDataBlobs: [], warnings: [] };
}

interface Parts {
  readonly archive: Archive;
  readonly route: Route;
  readonly cluster: ClusterFile;
  readonly locations: readonly ScribeLocation[];
  readonly scribes: NewScribes;
  readonly options: RestoreOptions;
  /** For a shard other than 0: the entry with the new configuration of shard 0. The shard must follow no older entry. */
  readonly followedIndex?: Index;
}

/**
 * How far `lateSkips` reads beyond a snapshot: until either limit is reached. The bytes are twice what a worker holds
 * of entries that it has not applied.
 */
const SKIP_SEARCH = { segments: 1000, bytes: 128 * 1024 * 1024 };

/**
 * Returns the indexes of the poison entries that lie at or before `index`, but whose skip entries lie after `index`.
 *
 * `scriptorium skip` appends a skip entry, which tells workers to ignore an earlier poison entry. If the restored log
 * had the poison entry without its skip entry, the new state machines would crash again.
 *
 * No entry can be skipped once a snapshot covers it. So the skip entries were logged before the next snapshot was made.
 * But they may lie after that snapshot's index, because a worker obeys a skip entry before it has applied the entries
 * in between. For example, the worker may be stuck at a second poison entry. So the search goes on for
 * SKIP_SEARCH beyond the snapshot, also across holes.
 *
 * Unreadable archive segments are ignored. If a skip entry is missed, the new cluster stops before the poison entry,
 * and the operator must run `scriptorium skip` again.
 */
async function lateSkips(
  archive: Archive,
  { snapshots }: Generation,
  index: Index,
  progress: (share: number) => void,
  signal?: AbortSignal,
): Promise<Index[]> {
  const end = snapshots.find((name) => name.index >= index)?.index ?? Number.POSITIVE_INFINITY;
  const names: SegmentName[] = [];
  let segmentsBeyond = 0;
  for await (const name of archive.lister(signal).segments(index + 1)) {
    if (name.lastIndex > end && ++segmentsBeyond > SKIP_SEARCH.segments) break;
    names.push(name);
  }
  const skipped = new Set<Index>();
  let done = 0;
  let bytesBeyond = 0;
  for await (const [name, segment] of readAhead(names, (each) => orFault(archive.getSegment(each, signal)))) {
    progress(++done / names.length);
    if (isScriptoriumError(segment)) continue;
    for (const batch of segment.batches)
      if (batch.skipped !== undefined && batch.skipped <= index && batch.firstIndex > index) skipped.add(batch.skipped);
    if (name.lastIndex > end) bytesBeyond += sizeOf(segment.batches.map(({ bytes }) => bytes));
    if (bytesBeyond >= SKIP_SEARCH.bytes) break;
  }
  return [...skipped];
}

/**
 * Returns the index and time of entries at or near the end of the old archive. The caller computes an index jump from
 * each of these entries, and uses the jump that reaches furthest.
 *
 * The exact end is not needed, because every jump skips at least MIN_JUMP indexes. So the newest snapshot can stand in
 * for the end, unless the archive continues for MIN_JUMP indexes after that snapshot.
 */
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

/**
 * Returns the total size of the data blobs that a restore from a snapshot needs. They form two groups:
 * - Ids up to `through`: only the data blobs in `live`. They are looked up one by one, because a listing could include
 *   years of dead data blobs.
 * - Higher ids, up to `end`: all data blobs.
 */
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

/**
 * With tiering, data blobs are restored to the scribes only if they fill at most this fraction of a disk. If they took
 * more, the running cluster would immediately evict them to the archive.
 */
const WARM_SHARE = 0.5;

/**
 * Decides where a restore puts the data blobs of named logs, which may not fit on the new disks. Returns true if they
 * go to the new cluster's archive, and false if they go to its scribes. Rejects with NO_SPACE if they do not fit on the
 * disks and tiering is off.
 */
export async function shouldRestoreCold(
  dataBlobBytes: number,
  locations: readonly ScribeLocation[],
  hasTiering: boolean,
): Promise<boolean> {
  if (dataBlobBytes === 0) return false;
  const spaceBytes = await spaceOfEach(locations);
  if (hasTiering) return dataBlobBytes > WARM_SHARE * spaceBytes;
  if (dataBlobBytes <= spaceBytes) return false;
  throw new ScriptoriumError(
    'NO_SPACE',
    `the named logs need ${formatBytes(dataBlobBytes)}, but a scribe has only ${formatBytes(spaceBytes)} free; ` +
      "add `--archive URL --archive-tiering on` to restore them into the new cluster's own archive",
  );
}

/** Returns the free bytes of the scribe with the least space. Directories on one file system split its space evenly. */
async function spaceOfEach(locations: readonly ScribeLocation[]): Promise<number> {
  const disks = await Promise.all(
    locations.map(async ({ directory }) => ({ device: (await stat(directory)).dev, free: await freeBytes(directory) })),
  );
  const sharing = (device: number): number => disks.filter((disk) => disk.device === device).length;
  return Math.floor(Math.min(...disks.map(({ device, free }) => (free ?? Number.POSITIVE_INFINITY) / sharing(device))));
}

/** One attempt to copy a shard's history into the new scribes, starting from one snapshot or from entry 1. */
class RestoreAttempt {
  /** The newest configuration of the old cluster that has been copied. */
  configuration: Configuration = { scribes: [] };
  readonly #parts: Parts;
  readonly #dataBlobs = new Set<number>();
  readonly #lostDataBlobs = new Set<number>();
  readonly #codes = new Map<string, MachineCode>();
  readonly #signatures = new Map<string, string>();
  readonly #warnings: string[] = [];
  #isDead = (_id: number): boolean => false;
  #isCold = false;
  /** In a cold restore, the data blob that `#gatherOutOfLineValue` is rebuilding from the values in the log. */
  #open: { readonly id: number; readonly parts: Uint8Array[] } | null = null;
  #last: EntryId = ORIGIN;
  #millis = 0;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  async run(): Promise<Restored> {
    const { route, scribes } = this.#parts;
    const start = route.plan().snapshot;
    if (start === null) await this.#placeDataBlobs({ through: 0, live: [] });
    else
      await this.#copySnapshot(start).catch((error: unknown) => {
        // Do not try older snapshots after WRONG_KEY. They would fail too, and would obscure the cause.
        throw isFault(error) && error.code !== 'WRONG_KEY' ? new UnreadableStart(route, start, error) : error;
      });
    await this.#copyLog(start);
    const cluster = { ...this.#parts.cluster, restored: await this.#restoredFrom() };
    scribes.enterTerm(firstEntry(cluster).term);
    const { followedIndex } = this.#parts;
    const ofShards = followedIndex === undefined ? machineFieldsOf(this.configuration) : { followedIndex };
    await scribes.append(openingEntries(cluster, this.#millis, ofShards));
    return {
      cluster,
      reached: { index: this.#last.index, millis: this.#millis },
      snapshotIndex: start?.index ?? 0,
      lostDataBlobs: [...this.#lostDataBlobs],
      codes: [...this.#codes.values()],
      warnings: [
        ...route.faults.map(({ message }) => `${message}; the same data was read from other objects`),
        ...this.#warnings,
      ],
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
    const configuration = {
      id: snapshot.configuration.id,
      configuration: withNewMembers(snapshot.configuration.configuration, cluster),
    };
    scribes.enterTerm(snapshot.id.term);
    await scribes.beginWith({ snapshot: { ...snapshot, configuration }, blocks: counted });
    for (const [position, id] of dataBlobs.live.entries()) {
      await this.#copyDataBlob(id);
      options.progress?.('restoring the data blobs of named logs', (position + 1) / dataBlobs.live.length);
    }
    await this.#copyBundle(snapshot.code);
    this.configuration = snapshot.configuration.configuration;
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
      for (const { configuration } of batches) this.configuration = configuration ?? this.configuration;
      const last = batches.at(-1)!;
      if (last.term > this.#last.term) scribes.enterTerm(last.term);
      await scribes.append(batches.map((batch) => withMembers(batch, cluster)));
      this.#last = { index: lastIndex(last), term: last.term };
      this.#millis = last.timestampMillis;
      options.progress?.('restoring the log', Math.min(1, ++done / total));
    }
    await this.#putOpenDataBlob();
  }

  /**
   * In a cold restore, adds a batch's out-of-line value to the data blob that is being rebuilt for the new archive.
   *
   * The new archive needs these values, because the new scribes will ignore them: a cold restore marks every restored
   * data blob as cold. Copying the old archive's data blobs is not enough, because the newest values may be only in the
   * log.
   */
  async #gatherOutOfLineValue(batch: Batch): Promise<void> {
    const { place } = batch;
    if (place === undefined || place.length === 0) return;
    if (place.dataBlob !== this.#open?.id) await this.#putOpenDataBlob();
    // The restored log may lack the first values of this data blob. Pad with zeros, so that later values keep their
    // offsets. If the missing values are needed, `#putOpenDataBlob` discards the padded blob.
    this.#open ??= { id: place.dataBlob, parts: [Buffer.alloc(place.offset)] };
    this.#open.parts.push(Buffer.from(contentOf(batch)));
  }

  async #putOpenDataBlob(): Promise<void> {
    const open = this.#open;
    const { own, signal } = this.#parts.options;
    this.#open = null;
    if (open === null || this.#dataBlobs.has(open.id)) return;
    // `parts[0]` is the zero padding. If the data blob is lost and the log lacks its first values, store nothing.
    // Otherwise readers would get the zeros in place of those values.
    if (this.#lostDataBlobs.has(open.id) && open.parts[0]!.length > 0) return;
    await own?.archive.putOnlyCopy(open.id, open.parts, signal);
    this.#dataBlobs.add(open.id);
  }

  /**
   * Decides whether this is a cold restore, which puts the data blobs in the new archive instead of on the scribes.
   * Other hosts follow the first host's decision.
   */
  async #placeDataBlobs(dataBlobs: SnapshotDataBlobs): Promise<void> {
    const { archive, route, cluster, locations, options } = this.#parts;
    const { snapshot, segments } = route.plan();
    // A data blob's id is a log index, so no restored data blob has an id above `end`.
    const end = segments.at(-1)?.lastIndex ?? snapshot?.index ?? 0;
    const bytes = await dataBlobBytes(archive, dataBlobs, end, options.signal);
    this.#isCold =
      cluster.restored?.coldThrough !== undefined ||
      (await shouldRestoreCold(bytes, locations, options.own?.setting.tiering === true));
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
    if (this.#isCold && options.own === undefined) return; // The first host has copied it to the new archive.
    const bytes = await orFault(archive.getDataBlob(id, options.signal));
    if (isFault(bytes)) {
      if (bytes.code !== 'CORRUPT' && bytes.code !== 'RANGE_GONE') throw bytes;
      if (options.withoutLostDataBlobs !== true)
        throw new ScriptoriumError(
          bytes.code,
          `${bytes.message} (add --without-lost-data-blobs to restore everything else)`,
        );
      this.#lostDataBlobs.add(id);
      this.#warnings.push(bytes.message);
      return;
    }
    if (this.#isCold) await options.own?.archive.putOnlyCopy(id, [bytes], options.signal);
    else await scribes.storeDataBlob({ id, size: bytes.length, pieces: () => piecesOf(bytes) });
    this.#dataBlobs.add(id);
  }

  /** Copies a bundle. An unreadable bundle only causes a warning: the operator can start a worker with that code. */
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

  /**
   * Returns the cluster file's record of where the restored history ends. The first host creates the record. The other
   * hosts check that they have reached the same entry.
   */
  async #restoredFrom(): Promise<RestoredFrom> {
    const { archive, route, cluster, options } = this.#parts;
    const id = this.#last;
    if (cluster.restored !== undefined) {
      if (cluster.restored.id.index === id.index && cluster.restored.id.term === id.term) return cluster.restored;
      throw new ScriptoriumError(
        'WRONG_CLUSTER',
        `entry ${id.index} in ${archive.url} differs from the entry to which the first host restored the cluster`,
      );
    }
    const progress = (share: number): void => options.progress?.('checking the log after the restored moment', share);
    const skipped = await lateSkips(archive, route.generation, id.index, progress, options.signal);
    // The old cluster may have made an index jump of its own after this entry. So the new jump must pass the end of the
    // old archive, and not only this entry.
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

/**
 * Rewrites a configuration entry to name the new members, and returns any other batch unchanged. The original entry
 * would point servers at the old members and at the old archive.
 */
const withMembers = (batch: Batch, cluster: ClusterFile): Batch =>
  batch.configuration === undefined
    ? batch
    : encodeConfigurationBatch(batch, withNewMembers(batch.configuration, cluster));

/** The named machines stay listed, so that the new cluster's archive can be restored to a moment before this restore. */
const withNewMembers = (old: Configuration, cluster: ClusterFile): Configuration => ({
  ...firstMembers(cluster),
  ...machineFieldsOf(old),
});

/**
 * Yields the entries that follow the restored history: the new configuration, the skip entries that `lateSkips` has
 * found, and the index jump. They depend only on the cluster file and the old log, so every host produces the same
 * entries.
 * @param ofShards The named machines in shard 0, and `followedIndex` in other shards. The machines' `firstVoters` stay those of the old cluster. No disk of the new
 * cluster is among them, so no scribe can ever begin a restored shard afresh as a voter.
 */
function* openingEntries(
  cluster: ClusterFile & { restored: RestoredFrom },
  lastMillis: number,
  ofShards: Partial<Configuration>,
): Generator<Batch, void> {
  const { id, skipped = [], archive, coldThrough } = cluster.restored;
  const { index, term } = firstEntry(cluster);
  let firstIndex = id.index + 1;
  // Reuse the old log's last timestamp. This host's clock may be wrong, so only the running cluster advances the time.
  const next = () => ({ term, firstIndex: firstIndex++, timestampMillis: lastMillis });
  const own = archive ? { archive, ...(coldThrough && { coldThrough }) } : ({ wasRestored: true } as const);
  yield encodeConfigurationBatch(next(), { ...firstMembers(cluster), ...own, ...ofShards });
  for (const entry of skipped) yield encodeSkipBatch(next(), entry);
  yield* jumpBatches(next(), index, { lastIndex: id.index, holds: cluster.restored.holds === true });
}
