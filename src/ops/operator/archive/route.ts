/**
 * A route is the sequence of objects that a restore reads from the archive: a snapshot, and then the segments (objects
 * with log entries) after it. It ends at the "moment" (`until`), which is the log index or time to restore to.
 *
 * If an object turns out to be damaged, the route is planned again without that object. If no other objects have the
 * same data, the route fails. A route never silently stops short of the moment.
 */

import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { type Batch, type Configuration, type EntryId, lastIndex, ORIGIN } from '../../../core/types.ts';
import { cutBatch } from '../../../wire/batch/batch.ts';
import type { Archive } from '../../archive/archive.ts';
import type { Segment } from '../../archive/format/contents.ts';
import { keyOf, type SegmentName, type SnapshotName } from '../../archive/format/names.ts';
import { isUntil, type NoPlan, planRestore, type RestorePlan, type Until } from '../../archive/plan/restore.ts';
import type { Generation, Restorable } from '../../archive/plan/spans.ts';
import { orFault, readAhead } from '../../archive/reading.ts';
import { notRestorable } from './error-messages.ts';
import { disagreementsIn } from './overlaps.ts';

/** Copies the data blobs that some entries need. Resolves with null, or with the error of an unreadable data blob. */
type TakeDataBlobs = (ids: readonly number[]) => Promise<ScriptoriumError | null>;

export class Route {
  readonly until: Until;
  /** The listing of the generation (the part of the archive from one snapshot to the next) that contains the moment. */
  readonly generation: Generation;
  /** The errors of the damaged or missing objects that the route has had to avoid. */
  readonly faults: ScriptoriumError[] = [];
  readonly #archive: Archive;
  readonly #signal: AbortSignal | undefined;
  /** The snapshots and segments that the route may use: those listed so far, without those found to be unreadable. */
  #usable: Restorable;
  /** The snapshot at which the listing in `#usable` begins. Null if it begins at the start of the archive. */
  #earliest: SnapshotName | null;

  /**
   * Lists the archive and returns the route to `until`. By default, `until` is the last entry in the listing. If the
   * objects with that entry turn out to be damaged, the route fails instead of restoring an older state.
   */
  static async to(archive: Archive, until: Until | undefined, signal?: AbortSignal): Promise<Route> {
    return new Route(archive, await archive.lister(signal).generationAt(until), until, signal);
  }

  constructor(archive: Archive, generation: Generation, until: Until | undefined, signal?: AbortSignal) {
    this.#archive = archive;
    this.#signal = signal;
    this.generation = generation;
    this.#usable = generation;
    this.#earliest = generation.start;
    const index = lastListed(generation);
    if (index === 0) throw new ScriptoriumError('BAD_OPTION', `${archive.url} holds nothing to restore`);
    this.until = until ?? { index };
    for (const name of generation.incompleteSnapshots)
      if (name.index !== generation.start?.index && isUntil(name, this.until)) this.faults.push(missingPart(name));
  }

  /** Returns the objects to read. If the moment is unreachable, throws an error that suggests a reachable one. */
  plan(snapshots = this.#usable.snapshots): RestorePlan {
    const plan = planRestore({ segments: this.#usable.segments, snapshots }, this.until);
    if (plan.kind === 'plan') return plan;
    throw notRestorable(this.#archive, this.until, plan, this.faults);
  }

  /** Why the moment is unreachable; null if there is a plan. */
  get obstacle(): NoPlan | null {
    const plan = planRestore(this.#usable, this.until);
    return plan.kind === 'plan' ? null : plan;
  }

  /** Returns the route to the end of the archive if the archive ends before the moment, and otherwise this route. */
  orToEnd(): Route {
    return this.obstacle?.kind === 'tooLate'
      ? new Route(this.#archive, this.generation, undefined, this.#signal)
      : this;
  }

  /** Reads the route, and returns the configuration that is in force at the moment. */
  async configuration(): Promise<Configuration | undefined> {
    const start = this.plan().snapshot;
    const head = start === null ? undefined : (await this.#archive.getSnapshot(start, this.#signal)).snapshot;
    let newest = head?.configuration.configuration;
    for await (const batches of this.log(start, head?.id ?? ORIGIN))
      for (const { configuration } of batches) newest = configuration ?? newest;
    return newest;
  }

  /** Excludes an unreadable snapshot. If no listed snapshot can replace it, also lists the previous generation. */
  async avoidStart(name: SnapshotName, fault: ScriptoriumError): Promise<void> {
    this.#avoid(name, fault);
    const { segments, snapshots } = this.#usable;
    const index = this.#earliest?.index;
    if (index === undefined || snapshots.some((other) => isUntil(other, this.until))) return;
    const earlier = await this.#archive.lister(this.#signal).generationAt({ index: index - 1 });
    this.#earliest = earlier.start;
    this.#usable = {
      segments: [...earlier.segments.filter((other) => other.lastIndex < index), ...segments],
      snapshots: [...earlier.snapshots.filter((other) => other.index < index), ...snapshots],
    };
  }

  #avoid(name: SnapshotName | SegmentName, fault: ScriptoriumError): void {
    const { segments, snapshots } = this.#usable;
    this.#usable = {
      segments: segments.filter((other) => other !== name),
      snapshots: snapshots.filter((other) => other !== name),
    };
    if (!this.faults.some(({ message }) => message === fault.message)) this.faults.push(fault);
  }

  /**
   * Yields the batches up to the moment, one segment at a time. If entries are missing or damaged, or if two objects
   * disagree about an entry, throws an error that suggests another moment.
   * @param start - The snapshot that the caller began with, or null if it began without one.
   * @param after - The last entry that the caller already has.
   */
  async *log(
    start: SnapshotName | null,
    after: EntryId,
    takeDataBlobs?: TakeDataBlobs,
  ): AsyncGenerator<readonly Batch[], void> {
    for (const found of await disagreementsIn(this.#archive, this.#usable, this.#signal))
      if (isUntil(found, this.until)) throw found.error;
    let last = after;
    for (let isWhole = false; !isWhole; ) {
      isWhole = true;
      const names = this.plan(start === null ? [] : [start]).segments.filter((name) => name.lastIndex > last.index);
      const get = (name: SegmentName) => orFault(this.#archive.getSegment(name, this.#signal));
      for await (const [name, segment] of readAhead(names, get)) {
        const batches = isScriptoriumError(segment) ? segment : await this.#take(segment, last, takeDataBlobs);
        if (isScriptoriumError(batches)) {
          this.#avoid(name, batches);
          isWhole = false;
          break;
        }
        const end = batches.at(-1);
        if (end === undefined) continue;
        last = { index: lastIndex(end), term: end.term };
        yield batches;
      }
    }
  }

  /** Returns a segment's batches between `last` and the moment, or the error that makes the segment unusable. */
  async #take(segment: Segment, last: EntryId, takeDataBlobs?: TakeDataBlobs): Promise<Batch[] | ScriptoriumError> {
    const { until } = this;
    const batches = segment.batches
      .filter((batch) => lastIndex(batch) > last.index && this.#isWanted(batch.firstIndex, batch.timestampMillis))
      .map((batch) => ('index' in until ? cutBatch(batch, until.index) : batch));
    const [first] = batches;
    if (first === undefined) return batches;
    if (first.firstIndex !== last.index + 1 || first.term < last.term)
      return new ScriptoriumError('CORRUPT', `the batch at ${first.firstIndex} does not follow entry ${last.index}`);
    // Skip the data blobs that were created after these batches. A data blob's id is the log index of its creation.
    const end = lastIndex(batches.at(-1)!);
    return (await takeDataBlobs?.(segment.dataBlobs.filter((id) => id <= end))) ?? batches;
  }

  #isWanted(index: number, millis: number): boolean {
    return isUntil({ index, millis }, this.until);
  }
}

export const missingPart = (name: SnapshotName): ScriptoriumError =>
  new ScriptoriumError('CORRUPT', `a part of ${keyOf(name)} is missing from the archive`);

/** Returns the highest log index in the names of a generation's objects, including its incomplete snapshots. */
export const lastListed = ({ segments, snapshots, incompleteSnapshots }: Generation): number =>
  Math.max(segments.at(-1)?.lastIndex ?? 0, snapshots.at(-1)?.index ?? 0, incompleteSnapshots.at(-1)?.index ?? 0);
