/**
 * Fetches the blobs that a scribe lacks, and new copies of damaged ones, from the other scribes; and reads all of its own now
 * and then, to find damage before the last good copy has some too. It needs no leader.
 */

import type { Alarms } from '../../../base/alarms/alarms.ts';
import { FAILING_JOB } from '../../../base/alarms/kinds.ts';
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { type BlobHolder, type BlobSource, isCorrupt, ownDisk, readBlob } from '../../../net/rpc/blobs.ts';
import {
  type DataBlobList,
  type FoundDataBlob,
  findDataBlobs,
  listDataBlobs,
  newestCatalog,
} from '../../../net/rpc/data-blobs.ts';
import { describeObject, listObjects, piecesOfObject } from '../../../net/rpc/objects.ts';
import { withPeers } from '../../../net/rpc/peers.ts';
import type { Access } from '../../../net/security.ts';
import type { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import type { ObjectStore } from '../../../storage/blobs/object-store.ts';
import { codeOf } from '../../../storage/file-errors.ts';
import { BLOB_BLOCK_BYTES, type BlobId } from '../../../wire/blob.ts';
import type { ListedObject } from '../../../wire/blob-protocol.ts';
import { WrongHash } from '../../../wire/checked-blocks.ts';
import type { ObjectId, Verification } from '../../../wire/objects.ts';
import type { DataBlobAssembler } from './assembler.ts';
import type { BulkScanner } from './bulk-scanner.ts';
import type { DataBlobKeeper } from './data-blob-keeper.ts';
import type { ObjectKeeper, ObjectKeeperOptions } from './object-keeper.ts';
import { RepairRounds } from './repair-rounds.ts';

const SCRUB_BYTES_PER_MILLI = (8 * 1024 * 1024) / 1000;
/** Within these bounds, the scrubber rests a hundred times as long as its pass took. */
const MIN_SCRUB_PAUSE_MILLIS = 2000;
const MAX_SCRUB_PAUSE_MILLIS = 6 * 3600_000;
/** A read adds at most this to the time of a pass, besides that for its bytes: a stall must not put the next pass off for minutes. */
const MAX_SCRUB_STEP_MILLIS = 50;
/** A round ends after so long, lest a snapshot that the log waits for stand behind all data blobs. */
const ROUND_MILLIS = 5000;

const indexOf = ({ verified }: ListedObject): number => verified?.snapshot.id.index ?? 0;

/** After a wrong hash, another copy may still be right. */
const isLost = (error: unknown): boolean => isCorrupt(error) && !(error instanceof WrongHash);

export interface RepairOptions extends Pick<ObjectKeeperOptions, 'takes'> {
  readonly access: Access;
  readonly log: Logger;
  readonly alarms: Alarms;
  /** Addresses of the other scribes; null while this disk may store nothing. */
  peers(): readonly string[] | null;
  /** So many of them, with this scribe if it votes, include one of each quorum. */
  enough(): number;
  /** A scribe that is to become a voter is not throttled, or it might never catch up with the writers. */
  isJoining(): boolean;
  /** The entry after which the log starts, and its last one. */
  logStart(): number;
  tail(): number;
}

interface RepairParts {
  readonly options: RepairOptions;
  readonly files: BlobFiles;
  readonly labels: ObjectStore;
  readonly objects: ObjectKeeper;
  readonly dataBlobs: DataBlobKeeper;
  readonly assembler: DataBlobAssembler;
  readonly scanner: BulkScanner;
}

export class BlobRepair {
  readonly rounds: RepairRounds;
  /** As of the last round. */
  missingObjects: readonly ListedObject[] = [];
  missingDataBlobs: readonly Pick<FoundDataBlob, 'id' | 'size'>[] = [];
  readonly repaired = { objects: 0, dataBlobs: 0 };
  /** True if the last round has left this scribe with the code and the data blobs of its peers, and they cannot have got much more. */
  hasCaughtUp = false;
  readonly #store: RepairParts;
  #cancelScrub = (): void => {};

  constructor(store: RepairParts) {
    const { access, alarms, peers, isJoining } = store.options;
    this.#store = store;
    this.rounds = new RepairRounds(alarms, async () => {
      const addresses = peers();
      if (addresses === null) return [];
      const repairing = withPeers(access, addresses, this.rounds.signal, (links) => this.#repairFrom(links));
      return await repairing.finally(() => isJoining() && this.rounds.soon());
    });
    void this.#scrub();
  }

  stop(): void {
    this.rounds.stop();
    this.#cancelScrub();
  }

  /** Whether this disk should have more of a data blob than it has, damaged or not. */
  isShortOf({ id, size }: Pick<FoundDataBlob, 'id' | 'size'>): boolean {
    const { files, dataBlobs, assembler } = this.#store;
    const copy = files.find(id);
    if (!dataBlobs.wants(id) || assembler.isPlanned(id)) return false;
    return copy === undefined || (!copy.isDamaged && (!copy.isWhole || copy.blocks * BLOB_BLOCK_BYTES < size));
  }

  /** A peer that does not answer is no error here: its own status tells that. */
  async #repairFrom(links: readonly BlobHolder[]): Promise<readonly unknown[]> {
    const { files, labels, objects, options } = this.#store;
    const errors: unknown[] = [];
    const attempt = (work: Promise<void>) => work.catch((error: unknown) => void errors.push(error));
    const enough = options.enough();
    const [described, { answers }] = await Promise.all([listObjects(links, enough), listDataBlobs(links, enough)]);
    const listed = described.answers
      .flatMap((list) => list.objects)
      .filter(({ verified }) => verified === null || options.takes(verified.snapshot));
    for (const { id, verified } of listed)
      if (verified !== null && labels.find(id) !== undefined)
        await attempt(objects.markVerified(id, verified.verification));
    const wanted = this.#wantedObjects(listed);
    if (described.answers.length > 0) this.missingObjects = wanted;
    for (const object of labels.all)
      if (!labels.isWhole(object)) await attempt(this.#fetchObject(links, object.id, object.verification, 0));
    for (const object of wanted)
      await attempt(this.#fetchObject(links, object.id, object.verified?.verification ?? null, indexOf(object)));
    const hasDataBlobs = await this.#repairDataBlobs(answers, Math.max(0, ...listed.map(indexOf)), errors);
    // What its holders no longer have was deleted meanwhile.
    const failures = errors.filter((error) => codeOf(error) !== 'RANGE_GONE');
    const heard = Math.min(answers.length, described.answers.length);
    this.hasCaughtUp = 2 * heard >= links.length && hasDataBlobs && failures.every(isLost);
    if (heard > 0 && heard === links.length && hasDataBlobs && errors.length === 0 && !this.#isStartMissing) {
      for (const id of labels.unknown) labels.drop(id);
      files.kept.forgetUnknown();
    }
    return failures;
  }

  get #isStartMissing(): boolean {
    const logStart = this.#store.options.logStart();
    return logStart > 0 && this.#store.labels.atStart(logStart) === null;
  }

  /** Of the objects that this scribe lacks: all bundles, the snapshot that the log starts after, and the newest one. Older ones may have been dropped on purpose. */
  #wantedObjects(listed: readonly ListedObject[]): readonly ListedObject[] {
    const { labels, options } = this.#store;
    const newestFirst = listed.toSorted(
      (one, other) => indexOf(other) - indexOf(one) || Number(other.isWhole) - Number(one.isWhole),
    );
    const wanted = [
      ...listed.filter(({ verified }) => verified === null),
      newestFirst.find((object) => this.#isStartMissing && indexOf(object) === options.logStart()),
      newestFirst.find((object) => indexOf(object) > (labels.newest?.id.index ?? 0)),
    ].filter((object) => object !== undefined);
    const absent = wanted.filter(({ id }) => labels.find(id) === undefined);
    return [...new Map(absent.map((object) => [object.id, object])).values()];
  }

  /** `covers`: for a snapshot, its last entry. A scribe whose log ends before that is not throttled, or it might never catch up. */
  async #fetchObject(
    holders: readonly BlobHolder[],
    id: ObjectId,
    verification: Verification | null,
    covers: number,
  ): Promise<void> {
    const { labels, objects, options } = this.#store;
    const damaged = labels.find(id);
    const descriptor = damaged?.descriptor ?? (await describeObject(holders, id));
    const { kind, bytes } = descriptor;
    const pieces = this.rounds.throttled(
      piecesOfObject(this.#withOwn(id, holders), id, descriptor),
      () => covers > options.tail(),
    );
    await objects.store(kind, pieces, () => ({ descriptor, verification }), { bytes, covers });
    if (damaged !== undefined) this.repaired.objects++;
    options.log.info(
      { id, kind, bytes },
      damaged ? 'a damaged object was repaired from the other scribes' : 'an object was copied to this disk',
    );
  }

  /** Resolves with whether there was little to do, and all of it was tried. `covered`: the last entry of the peers' snapshots. */
  async #repairDataBlobs(lists: readonly DataBlobList[], covered: number, errors: unknown[]): Promise<boolean> {
    const { files, dataBlobs, scanner, options } = this.#store;
    await scanner.scan();
    dataBlobs.hear(newestCatalog(lists));
    const { found } = findDataBlobs(
      // Of a cold data blob, only a whole copy is worth fetching: the leader brings one from the archive.
      lists.map((list) => ({
        ...list,
        dataBlobs: list.dataBlobs.filter(({ id, isWhole }) => isWhole || !dataBlobs.isCold(id)),
      })),
      dataBlobs.catalog,
    );
    // What this scribe's own log is going to bring is not fetched. A new scribe may never get the log before a snapshot.
    const due = found.filter(
      ({ id, lastIndex }) => lastIndex <= scanner.scanned || (options.isJoining() && id <= covered),
    );
    const elsewhere = new Set(found.map(({ id }) => id));
    // A lost data blob holds up the archive, so a catalog that names it may never take effect.
    const { live, open } = dataBlobs.heard;
    const nowhere = [
      ...live.filter((id) => !open.includes(id)).map((id) => ({ id, size: 0 })),
      ...files.dataBlobs,
    ].filter(({ id }) => !elsewhere.has(id) && !dataBlobs.isCold(id));
    const isWanted = (dataBlob: Pick<FoundDataBlob, 'id' | 'size'>): boolean =>
      !dataBlobs.isArriving(dataBlob.id) &&
      (this.isShortOf(dataBlob) || (dataBlobs.wants(dataBlob.id) && files.find(dataBlob.id)?.isDamaged === true));
    this.missingDataBlobs = [...due, ...nowhere].filter(isWanted);
    const gone = nowhere.find(isWanted);
    if (gone !== undefined)
      errors.push(new ScriptoriumError('CORRUPT', `no other scribe that answers has data blob ${gone.id}`));
    const isLittle = due.filter((dataBlob) => isWanted(dataBlob) && files.find(dataBlob.id) === undefined).length <= 1;
    this.hasCaughtUp &&= isLittle;
    let spentMillis = 0;
    let { spareBytes } = dataBlobs;
    for (const dataBlob of [...due.filter(isWanted), ...due.filter(({ id }) => !dataBlobs.wants(id)).reverse()]) {
      this.rounds.signal.throwIfAborted();
      const comesBack =
        dataBlobs.isCold(dataBlob.id) && !dataBlobs.wants(dataBlob.id) && !dataBlobs.isArriving(dataBlob.id);
      if (comesBack ? dataBlob.size > spareBytes : !isWanted(dataBlob)) continue;
      spareBytes -= dataBlob.size;
      if (spentMillis > ROUND_MILLIS) {
        this.rounds.soon();
        return false;
      }
      const since = systemClock.now();
      await this.#fetchDataBlob(dataBlob).then(
        () => (spentMillis += systemClock.now() - since),
        (error: unknown) => errors.push(error),
      );
    }
    return isLittle;
  }

  /** A first copy is worth having even with blocks that are lost everywhere. A damaged one is replaced only by a whole one. */
  async #fetchDataBlob({ id, size, sources }: FoundDataBlob): Promise<void> {
    const { files, dataBlobs, options } = this.#store;
    const { blocks = 0, isDamaged = false } = files.find(id) ?? {};
    const bytes = Math.max(size, blocks * BLOB_BLOCK_BYTES);
    if (bytes === 0) throw new ScriptoriumError('CORRUPT', `every copy of data blob ${id} is cut short`);
    let isWhole = true;
    const onLost = isDamaged ? undefined : () => (isWhole = false);
    const pieces = readBlob(this.#withOwn(id, sources), id, bytes, { onLost });
    await dataBlobs.store(id, bytes, this.rounds.throttled(pieces, options.isJoining));
    if (!isWhole) await files.verify(id); // notes the damage
    if (!isDamaged) return;
    this.repaired.dataBlobs++;
    options.log.info({ id }, 'a damaged data blob was repaired from the other scribes');
  }

  #withOwn(id: BlobId, peers: readonly BlobSource[]): readonly BlobSource[] {
    const { files } = this.#store;
    return files.find(id) === undefined ? peers : [ownDisk('this disk', files), ...peers];
  }

  /** Begins with the objects, and then at another data blob each time, so that a scribe which is often restarted still reads them all. */
  async #scrub(): Promise<void> {
    const { files, labels, options } = this.#store;
    const logStart = options.logStart();
    // The journal scrubs the out-of-line values that are still in the log.
    const dataBlobs = files.dataBlobs.filter(({ lastIndex }) => lastIndex <= logStart);
    const first = systemClock.wallMillis() % Math.max(1, dataBlobs.length);
    const since = systemClock.now();
    let maxMillis = MAX_SCRUB_STEP_MILLIS;
    const throttle = (bytes: number) => {
      maxMillis += MAX_SCRUB_STEP_MILLIS + bytes / SCRUB_BYTES_PER_MILLI;
      return this.rounds.throttle(systemClock.now(), bytes, SCRUB_BYTES_PER_MILLI);
    };
    const key = 'it cannot scrub its blobs';
    let hasFailed = false;
    const failed = (cause: unknown): void => {
      // Damage is reported through `onDamage`, and a blob may be deleted at any time.
      if (['CORRUPT', 'RANGE_GONE', 'CLOSED'].includes(codeOf(cause))) return;
      hasFailed = true;
      options.alarms.raise(FAILING_JOB, key, { key, cause });
    };
    for (const { id } of [...labels.all, ...dataBlobs.slice(first), ...dataBlobs.slice(0, first)]) {
      await files.verify(id, throttle, labels.find(String(id))?.descriptor).catch(failed);
      if (this.rounds.signal.aborted) return;
    }
    await files.folder.scrub(this.rounds.signal).catch(failed);
    if (!hasFailed) options.alarms.clear(FAILING_JOB, key);
    if (this.rounds.signal.aborted) return;
    const passMillis = Math.min(maxMillis, systemClock.now() - since);
    const pause = Math.min(MAX_SCRUB_PAUSE_MILLIS, MIN_SCRUB_PAUSE_MILLIS + 100 * passMillis);
    this.#cancelScrub = systemClock.setTimer(pause, () => void this.#scrub());
  }
}
