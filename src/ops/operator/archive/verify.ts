/**
 * Implements `archive verify`: reads and checks every object that a restore could need, and reports which moments can
 * be restored. It changes nothing. In this file a segment is an archive object that holds consecutive log entries.
 */

import { isScriptoriumError, type ScriptoriumError } from '../../../base/errors.ts';
import { shardsOf } from '../../../core/shards.ts';
import type { Configuration, MachineCode } from '../../../core/types.ts';
import { deadBy } from '../../../wire/data-blob.ts';
import type { Archive } from '../../archive/archive.ts';
import type { SnapshotDataBlobs } from '../../archive/format/contents.ts';
import { chunkKey, keyOf, type SegmentName, type SnapshotName } from '../../archive/format/names.ts';
import { firstOf } from '../../archive/lister.ts';
import { type Generation, type Hole, holesOf, type Restorable, type Span, spansOf } from '../../archive/plan/spans.ts';
import { checkedBundle, hasBundle, orFault, readAhead } from '../../archive/reading.ts';
import { disagreementsIn } from './overlaps.ts';
import { lastListed, missingPart } from './route.ts';

export interface Verified {
  readonly clusterId: string;
  readonly url: string;
  /** True if something can be restored, and there is no hole and no fault, in this shard and in all of `shards`. */
  readonly isWhole: boolean;
  /** The ranges of entries that can be restored using only objects that passed their checks. */
  readonly spans: readonly Span[];
  /** The ranges of entries that are missing or unusable. */
  readonly holes: readonly Hole[];
  /** Messages that each name a damaged or missing object, or two objects that disagree. */
  readonly faults: readonly string[];
  readonly checked: Readonly<Record<'segments' | 'snapshots' | 'dataBlobs' | 'bundles', number>>;
  /** The result for each shard of a named machine that the newest archived configuration lists. Absent if none. */
  readonly shards?: readonly (Verified & { readonly label: string })[];
}

export interface VerifyOptions {
  readonly progress?: (step: string, share: number) => void;
}

/**
 * Verifies an archive, with all shards that it lists. The cluster may keep uploading objects and deleting expired ones during the check. Rejects with
 * WRONG_KEY or STORE_FAILED.
 */
export async function verifyArchive(archive: Archive, { progress }: VerifyOptions = {}): Promise<Verified> {
  const newest = await archive.lister().generationAt();
  await archive.checkKey(newest);
  const check = new ArchiveCheck(archive);
  const endMillis = newest.segments.at(-1)?.lastMillis ?? newest.start?.millis ?? 0;
  let startMillis: number | undefined;
  // Progress is measured by the entries' timestamps. Indexes would mislead, because they may jump after a restore.
  const reached = (millis: number): void => {
    startMillis ??= millis - 1;
    progress?.('checking the archive', Math.min(1, (millis - startMillis) / Math.max(1, endMillis - startMillis)));
  };
  for await (const generation of archive.lister().generations(null)) await check.generation(generation, reached);
  const own = await check.result();
  const shards = [];
  for (const { shard, label } of shardsOf(check.newest.configuration)) {
    const options = { progress: (step: string, share: number) => progress?.(`${label}: ${step}`, share) };
    shards.push({ label, ...(await verifyArchive(archive.forShard(shard), options)) });
  }
  return shards.length === 0 ? own : { ...own, isWhole: own.isWhole && shards.every(({ isWhole }) => isWhole), shards };
}

/**
 * Shrinks a list of objects to save memory, without changing its holes or its spans (the restorable ranges of entries).
 * Adjacent or overlapping segments are merged, and only the snapshots that begin a span are kept.
 */
function condensed(names: Restorable): Restorable {
  const segments: SegmentName[] = [];
  for (const name of names.segments.toSorted((one, other) => one.firstIndex - other.firstIndex)) {
    const last = segments.at(-1);
    if (last === undefined || name.firstIndex > last.lastIndex + 1) segments.push(name);
    else if (name.lastIndex > last.lastIndex)
      segments[segments.length - 1] = { ...last, lastIndex: name.lastIndex, lastMillis: name.lastMillis };
  }
  const starts = new Set(spansOf(names).map(({ first }) => first.index));
  return { segments, snapshots: names.snapshots.filter(({ index }) => starts.has(index)) };
}

/** Checks an archive one generation at a time, so that memory use depends on the faults, not on the archive's size. */
class ArchiveCheck {
  /** The objects that cannot be used, because they or their data blobs are faulty, each with its error. */
  readonly failed = new Map<SegmentName | SnapshotName, ScriptoriumError>();
  /** The newest configuration that has been read, and its index. */
  newest: { readonly index: number; readonly configuration: Configuration } = {
    index: 0,
    configuration: { scribes: [] },
  };
  readonly #archive: Archive;
  readonly #dataBlobs = new Map<number, Promise<void>>();
  readonly #bundles = new Map<string, Promise<unknown>>();
  /** The keys of the last chunks that passed their check. The next snapshot shares most of them. */
  #intactChunks = new Set<string>();
  /** The index and the data blobs of the oldest snapshot that passed its check. */
  #oldest: ({ readonly index: number } & SnapshotDataBlobs) | null = null;
  #hasFirstEntry = false;
  /** The data blobs of the newest snapshot that has passed its check so far. */
  #newest: SnapshotDataBlobs = { through: 0, live: [] };
  #passed: Restorable = { segments: [], snapshots: [] };
  /**
   * The objects of the previous generation, which need no second check. Successive generations have objects in common,
   * such as the snapshot between them.
   */
  #seen = new Set<SegmentName | SnapshotName>();
  #lastListed = 0;
  readonly #checked = { segments: 0, snapshots: 0, dataBlobs: 0 };

  constructor(archive: Archive) {
    this.#archive = archive;
  }

  async generation(generation: Generation, reached: (millis: number) => void): Promise<void> {
    const segments = generation.segments.filter((name) => !this.#seen.has(name));
    const snapshots = generation.snapshots.filter((name) => !this.#seen.has(name));
    this.#seen = new Set([...generation.segments, ...generation.snapshots]);
    const isDead = deadBy(this.#newest);
    for (const name of generation.incompleteSnapshots) this.failed.set(name, missingPart(name));
    for (const name of snapshots) await this.note(name, this.snapshot(name));
    for await (const [{ lastMillis }] of readAhead(segments, (name) => this.note(name, this.segment(name))))
      reached(lastMillis);
    for (const { names, error } of await disagreementsIn(this.#archive, generation))
      for (const name of names) this.failed.set(name, error);
    for (const id of this.#dataBlobs.keys()) if (isDead(id)) this.#dataBlobs.delete(id);
    this.#passed = condensed({
      segments: [...this.#passed.segments, ...segments.filter((name) => !this.failed.has(name))],
      snapshots: [...this.#passed.snapshots, ...snapshots.filter((name) => !this.failed.has(name))],
    });
    this.#checked.segments += segments.length;
    this.#checked.snapshots += snapshots.length;
    this.#lastListed = lastListed(generation);
  }

  async note(name: SegmentName | SnapshotName, checking: Promise<undefined>): Promise<void> {
    const fault = await orFault(checking);
    if (fault !== undefined) this.failed.set(name, fault);
  }

  async snapshot(name: SnapshotName): Promise<undefined> {
    const { snapshot, dataBlobs, chunks, ownBlocks } = await this.#archive.getSnapshot(name);
    this.#noteConfiguration(snapshot.configuration.id.index, snapshot.configuration.configuration);
    for await (const _ of ownBlocks());
    for (const chunk of chunks)
      if (!this.#intactChunks.has(chunkKey(chunk, 0))) for await (const _ of this.#archive.chunkBlocks(chunk));
    this.#intactChunks = new Set(chunks.map((chunk) => chunkKey(chunk, 0)));
    for (const id of dataBlobs.live) await this.#dataBlob(id);
    await this.#bundle(snapshot.code);
    this.#oldest ??= { index: name.index, ...dataBlobs };
    this.#newest = dataBlobs;
  }

  async segment(name: SegmentName): Promise<undefined> {
    this.#hasFirstEntry ||= name.firstIndex === 1;
    const { batches, dataBlobs } = await this.#archive.getSegment(name);
    for (const { firstIndex, configuration } of batches) this.#noteConfiguration(firstIndex, configuration);
    // Skip the data blobs that were already dead at the oldest snapshot, because retention may have deleted them.
    // But if the archive still has entry 1, skip nothing: a restore from entry 1 needs those data blobs too.
    const isDead = this.#oldest === null || this.#hasFirstEntry ? () => false : deadBy(this.#oldest);
    for (const id of dataBlobs) if (!isDead(id)) await this.#dataBlob(id);
    for (const { codeUpgrade } of batches) await this.#bundle(codeUpgrade?.to);
  }

  async result(): Promise<Verified> {
    const { clusterId, url } = this.#archive;
    const passed = this.#passed;
    const spans = spansOf(passed);
    const holes = holesOf(passed);
    const end = Math.max(passed.segments.at(-1)?.lastIndex ?? 0, passed.snapshots.at(-1)?.index ?? 0);
    if (end < this.#lastListed) holes.push({ firstIndex: end + 1, lastIndex: this.#lastListed });
    const errors = await this.#errors();
    for (const index of await this.#archive.lister().strayPointers()) {
      const fault = await orFault(this.#archive.checkStart(index));
      if (isScriptoriumError(fault)) errors.push(fault);
    }
    const bundles = await Promise.all(this.#bundles.values());
    const faults = [...new Set([...errors, ...bundles.filter(isScriptoriumError)].map(({ message }) => message))];
    const checked = { ...this.#checked, bundles: this.#bundles.size };
    const isWhole = spans.length > 0 && holes.length === 0 && faults.length === 0;
    return { clusterId, url, isWhole, spans, holes, faults, checked };
  }

  /** Returns the errors of the failed objects, except for objects that retention has deleted since they were listed. */
  async #errors(): Promise<ScriptoriumError[]> {
    if (this.failed.size === 0) return [];
    const lister = this.#archive.lister();
    const hasFirstEntry = (await firstOf(lister.segments()))?.firstIndex === 1;
    const start = hasFirstEntry ? 0 : ((await firstOf(lister.snapshots()))?.index ?? 0);
    const errors: ScriptoriumError[] = [];
    for (const [name, error] of this.failed) {
      const isReplaced = 'index' in name ? name.index < start : name.lastIndex <= start;
      if (!isReplaced || (await this.#archive.has(keyOf(name)))) errors.push(error);
    }
    return errors;
  }

  #noteConfiguration(index: number, configuration: Configuration | undefined): void {
    if (configuration !== undefined && index > this.newest.index) this.newest = { index, configuration };
  }

  #dataBlob(id: number): Promise<void> {
    if (!this.#dataBlobs.has(id)) this.#checked.dataBlobs++;
    const checking = this.#dataBlobs.get(id) ?? this.#archive.getDataBlob(id).then(() => {});
    this.#dataBlobs.set(id, checking);
    return checking;
  }

  /** Checks a bundle. A faulty bundle is reported, but causes no hole, because a restore can work without it. */
  async #bundle(code: MachineCode | null | undefined): Promise<void> {
    if (!hasBundle(code) || this.#bundles.has(code.hash)) return;
    const checking = orFault(checkedBundle(this.#archive, code.hash).then(() => null));
    this.#bundles.set(code.hash, checking);
    await checking;
  }
}
