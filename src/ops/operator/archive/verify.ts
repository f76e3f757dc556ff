/** Reads and checks everything that a restore from an archive could need, and says what can be restored. */

import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import type { MachineCode } from '../../../core/types.ts';
import { deadBy } from '../../../wire/pack.ts';
import type { Archive } from '../../archive/archive.ts';
import type { SnapshotPacks } from '../../archive/format/contents.ts';
import { type SegmentName, type SnapshotName, segmentKey, snapshotKey } from '../../archive/format/names.ts';
import { type Hole, holesOf, type Listing, type Span, spansOf } from '../../archive/plan/spans.ts';
import { checkedBundle, hasBundle, orFault, readAhead } from './reading.ts';
import { lastListed } from './route.ts';

export interface Verified {
  readonly clusterId: string;
  readonly url: string;
  /** True if something can be restored, and there is no hole and no fault. */
  readonly isWhole: boolean;
  /** By the objects that have passed. */
  readonly spans: readonly Span[];
  readonly holes: readonly Hole[];
  /** Each names a damaged or missing object. */
  readonly faults: readonly string[];
  readonly checked: Readonly<Record<'segments' | 'snapshots' | 'packs' | 'bundles', number>>;
}

export interface VerifyOptions {
  readonly progress?: (step: string, share: number) => void;
}

/** The archive may grow meanwhile, and retention may run. Rejects with WRONG_KEY and STORE_FAILED. */
export async function verifyArchive(archive: Archive, { progress }: VerifyOptions = {}): Promise<Verified> {
  const listing = await archive.list();
  await archive.checkKey(listing);
  const check = new Check(archive);
  for (const name of listing.incompleteSnapshots)
    check.failed.set(
      name,
      new ScriptoriumError('CORRUPT', `a part of ${snapshotKey(name)} is missing from the archive`),
    );
  for (const [position, name] of listing.snapshots.entries()) {
    await check.note(name, check.snapshot(name));
    progress?.('checking snapshots', (position + 1) / listing.snapshots.length);
  }
  let done = 0;
  for await (const _ of readAhead(listing.segments, (name) => check.note(name, check.segment(name))))
    progress?.('checking the log', ++done / listing.segments.length);
  return await check.result(listing);
}

class Check {
  /** The objects that cannot be used, for a fault of their own or of one of their packs. */
  readonly failed = new Map<SegmentName | SnapshotName, ScriptoriumError>();
  readonly #archive: Archive;
  readonly #packs = new Map<number, Promise<void>>();
  readonly #bundles = new Map<string, Promise<unknown>>();
  /** The oldest snapshot that has passed. */
  #oldest: ({ readonly index: number } & SnapshotPacks) | null = null;
  #hasFirstEntry = false;

  constructor(archive: Archive) {
    this.#archive = archive;
  }

  async note(name: SegmentName | SnapshotName, checking: Promise<undefined>): Promise<void> {
    const fault = await orFault(checking);
    if (fault !== undefined) this.failed.set(name, fault);
  }

  async snapshot(name: SnapshotName): Promise<undefined> {
    const { snapshot, packs, blocks } = await this.#archive.getSnapshot(name);
    for await (const _ of blocks());
    for (const id of packs.live) await this.#pack(id);
    await this.#bundle(snapshot.code);
    this.#oldest ??= { index: name.index, ...packs };
  }

  async segment(name: SegmentName): Promise<undefined> {
    this.#hasFirstEntry ||= name.firstIndex === 1;
    const { batches, packs } = await this.#archive.getSegment(name);
    // Retention leaves the segment that holds the oldest snapshot's last entry, but not the packs that were dead by then.
    const isDead = this.#oldest === null || this.#hasFirstEntry ? () => false : deadBy(this.#oldest);
    for (const id of packs) if (!isDead(id)) await this.#pack(id);
    for (const { swap } of batches) await this.#bundle(swap?.to);
  }

  async result(listing: Listing): Promise<Verified> {
    const { clusterId, url } = this.#archive;
    const retired = await this.#retired();
    const passed = {
      segments: listing.segments.filter((name) => !this.failed.has(name)),
      snapshots: listing.snapshots.filter((name) => !this.failed.has(name)),
    };
    const spans = spansOf(passed);
    const holes = holesOf(passed);
    const end = Math.max(passed.segments.at(-1)?.lastIndex ?? 0, passed.snapshots.at(-1)?.index ?? 0);
    if (end < lastListed(listing)) holes.push({ firstIndex: end + 1, lastIndex: lastListed(listing) });
    const errors = [...this.failed].flatMap(([name, error]) => (retired(name) ? [] : [error]));
    const bundles = await Promise.all(this.#bundles.values());
    const faults = [...new Set([...errors, ...bundles.filter(isScriptoriumError)].map(({ message }) => message))];
    const checked = {
      segments: listing.segments.length,
      snapshots: listing.snapshots.length,
      packs: this.#packs.size,
      bundles: this.#bundles.size,
    };
    const isWhole = spans.length > 0 && holes.length === 0 && faults.length === 0;
    return { clusterId, url, isWhole, spans, holes, faults, checked };
  }

  /** Tells the objects that retention has deleted since they were listed: they are gone, and so is all before them. */
  async #retired(): Promise<(name: SegmentName | SnapshotName) => boolean> {
    if (this.failed.size === 0) return () => false;
    const now = await this.#archive.list();
    const keys = new Set([
      ...now.segments.map(segmentKey),
      ...[...now.snapshots, ...now.incompleteSnapshots].map(snapshotKey),
    ]);
    const start = spansOf(now)[0]?.first.index ?? 0;
    return (name) =>
      'tag' in name
        ? name.index < start && !keys.has(snapshotKey(name))
        : name.lastIndex <= start && !keys.has(segmentKey(name));
  }

  #pack(id: number): Promise<void> {
    const checking = this.#packs.get(id) ?? this.#archive.getPack(id).then(() => {});
    this.#packs.set(id, checking);
    return checking;
  }

  /** A restore does without a bundle, so its fault shortens no span. */
  async #bundle(code: MachineCode | null | undefined): Promise<void> {
    if (!hasBundle(code) || this.#bundles.has(code.hash)) return;
    const checking = orFault(checkedBundle(this.#archive, code.hash).then(() => null));
    this.#bundles.set(code.hash, checking);
    await checking;
  }
}
