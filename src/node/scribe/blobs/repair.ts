/**
 * Keeps a scribe's blobs complete, without the help of a leader. It has two jobs:
 * - Repair runs in rounds (repair-rounds.ts). Each round lists the blobs of the other scribes, and fetches those that
 *   are missing or damaged here: first the objects (snapshots and bundles of code), and then the data blobs.
 *   Of a snapshot's chunks, only those are fetched that this disk lacks.
 *   Data blobs of which this disk has no complete copy are fetched several at a time, and as fast as possible. A scribe
 *   that was slower than the writers would never catch up. All other repairs have a rate limit.
 * - Scrubbing slowly reads all local blobs, over and over, to find damage while another scribe still has a good copy.
 */

import type { Alarms } from '../../../base/alarms/alarms.ts';
import { FAILING_JOB } from '../../../base/alarms/kinds.ts';
import { systemClock } from '../../../base/clock.ts';
import { allEnded, type Semaphore } from '../../../base/concurrency.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import {
  type BlobHolder,
  type BlobSource,
  isCorrupt,
  ownDisk,
  readBlob,
  sharedReadAhead,
} from '../../../net/rpc/blobs.ts';
import {
  type DataBlobList,
  type FoundDataBlob,
  findDataBlobs,
  listDataBlobs,
  newestCatalog,
} from '../../../net/rpc/data-blobs.ts';
import { describeObject, listObjects, piecesOfObject } from '../../../net/rpc/objects.ts';
import { Peers } from '../../../net/rpc/peers.ts';
import type { Access } from '../../../net/security.ts';
import type { BlobFiles } from '../../../storage/blobs/blob-files.ts';
import type { ObjectStore } from '../../../storage/blobs/object-store.ts';
import { codeOf } from '../../../storage/file-errors.ts';
import type { BlobId, Piece } from '../../../wire/blob.ts';
import type { ListedObject } from '../../../wire/blob-protocol.ts';
import { WrongHash } from '../../../wire/checked-blocks.ts';
import {
  chunksOf,
  manifestOf,
  type ObjectId,
  type Totals,
  totalsOf,
  type Verification,
} from '../../../wire/objects.ts';
import type { Chunk } from '../../../wire/snapshot.ts';
import { REPAIRING_SCRIBE } from '../retention/holds.ts';
import type { BulkScanner } from './bulk-scanner.ts';
import type { DataBlobRetention } from './data-blob-retention.ts';
import type { BlobKeeper, KeeperOptions } from './keeper.ts';
import { RepairRounds } from './repair-rounds.ts';

const SCRUB_BYTES_PER_MILLI = (8 * 1024 * 1024) / 1000;
/**
 * A pass of the scrubber reads every blob once. The pause after a pass is a base plus 100 times the duration of the
 * pass, but at most MAX_SCRUB_PAUSE_MILLIS. The base is `min`, and doubles up to `idle` while the log stands still.
 */
const BASE_SCRUB_PAUSE_MILLIS = { min: 2000, idle: 60_000 };
const MAX_SCRUB_PAUSE_MILLIS = 6 * 3600_000;
/**
 * The time allowed for one read of the scrubber, on top of the time for its bytes. Only the allowed time counts towards
 * the pause after the pass. One stall of the disk would otherwise postpone the next pass for minutes.
 */
const MAX_SCRUB_STEP_MILLIS = 50;
/** A round stops fetching data blobs after this time, so that the next round can fetch an urgently needed snapshot. */
const ROUND_MILLIS = 5000;
/** If a round fetches data blobs for no longer than this, the other scribes cannot have got far ahead meanwhile. */
const SHORT_ROUND_MILLIS = 1000;
/**
 * How many missing data blobs are fetched at once, so that the link is busy while a file is being synced. Each takes up
 * to 7 MiB of memory. Node.js has four threads for file I/O, so a larger number would gain little.
 */
const DATA_BLOBS_AT_ONCE = 4;

/** The last log index that a verified snapshot covers; 0 for a bundle. */
const indexOf = ({ verified }: ListedObject): number => verified?.snapshot.id.index ?? 0;

/**
 * True if `error` means that no scribe has a readable copy of a blob. `WrongHash` does not mean that: the content that
 * was read is wrong, but another copy may still be good.
 */
const isLost = (error: unknown): boolean => isCorrupt(error) && !(error instanceof WrongHash);

/** Returns all items, beginning at an arbitrary one and wrapping around. */
function rotated<Item>(items: readonly Item[]): readonly Item[] {
  const first = systemClock.wallMillis() % Math.max(1, items.length);
  return [...items.slice(first), ...items.slice(0, first)];
}

export interface RepairOptions extends Pick<KeeperOptions, 'acceptsSnapshot'> {
  readonly access: Access;
  readonly log: Logger;
  readonly alarms: Alarms;
  /** The addresses of the other scribes; null while this scribe's membership state forbids it to store anything. */
  peers(): readonly string[] | null;
  /** How many other scribes must answer, so that they and this scribe include at least one member of every quorum. */
  answersNeeded(): number;
  /** True while this scribe is catching up to become a voter. Then no fetch of a data blob has a rate limit. */
  isJoining(): boolean;
  /** The index of the last entry that was dropped from the start of the log; 0 if none was. */
  logStart(): number;
  /** The index of the last entry of the log. */
  tail(): number;
}

interface RepairParts {
  readonly options: RepairOptions;
  readonly files: BlobFiles;
  readonly labels: ObjectStore;
  readonly keeper: BlobKeeper;
  readonly dataBlobs: DataBlobRetention;
  readonly scanner: BulkScanner;
}

export class BlobRepair {
  readonly rounds: RepairRounds;
  /** The objects and data blobs that the last round found to be missing here. */
  missingObjects: readonly ListedObject[] = [];
  missingDataBlobs: readonly Pick<FoundDataBlob, 'id' | 'size'>[] = [];
  readonly repaired = { objects: 0, dataBlobs: 0 };
  /** The bytes of all blobs that were fetched since the scribe started, including those that are still arriving. */
  fetchedBytes = 0;
  /**
   * A joining scribe becomes a voter only once this is true. The last round must have left nothing to fetch. It must
   * also have been short, or have had at most one new data blob to fetch. After a longer round, the other scribes may
   * be far ahead.
   */
  hasCaughtUp = false;
  readonly #store: RepairParts;
  readonly #links: Peers;
  #cancelScrub = (): void => {};
  /** How far the log had been scanned after the scrubber's last pass, and the base of the pause that followed. */
  #lastScrub: { readonly scanned: number; readonly baseMillis: number } | null = null;
  /** The holder of the pins on the chunks of `missingObjects`. */
  #pinHolder = {};

  constructor(store: RepairParts) {
    const { access, alarms } = store.options;
    this.#store = store;
    let scanned = 0;
    const isIdle = (): boolean => {
      const hasGrown = store.scanner.scanned > scanned;
      scanned = store.scanner.scanned;
      return store.files.folder.shard !== 0 && !hasGrown && this.hasCaughtUp;
    };
    this.rounds = new RepairRounds(alarms, (isNextSoon) => this.#round(isNextSoon), isIdle);
    this.#links = new Peers({ ...access, callerId: REPAIRING_SCRIBE }, this.rounds.signal);
    void this.#scrub();
  }

  stop(): void {
    this.rounds.stop();
    this.#cancelScrub();
  }

  /**
   * True if this scribe needs the data blob, and its copy is absent or incomplete. False for a damaged copy, which
   * the status lists as damaged and not as missing.
   */
  isShortOf({ id, size }: Pick<FoundDataBlob, 'id' | 'size'>): boolean {
    const { files, dataBlobs } = this.#store;
    const copy = files.find(id);
    if (!dataBlobs.wants(id)) return false;
    return copy === undefined || (!copy.isDamaged && (!copy.isWhole || copy.bytes < size));
  }

  /**
   * Runs one round. Most rounds find nothing to do, and new TLS handshakes would be nearly all of their cost. So the links
   * stay open after such a round. After any other round they are closed, which ends the calls that nobody waits for.
   */
  async #round(isNextSoon: boolean): Promise<readonly unknown[]> {
    const { peers, isJoining } = this.#store.options;
    const addresses = peers();
    const fetchedBefore = this.fetchedBytes;
    let kept: readonly string[] = [];
    try {
      if (addresses === null) return [];
      const { failures, haveAllAnswered } = await this.#repairFrom(this.#links.at(addresses));
      if (isNextSoon && haveAllAnswered && failures.length === 0 && this.fetchedBytes === fetchedBefore)
        kept = addresses;
      return failures;
    } finally {
      this.#links.keepOnly(kept);
      if (addresses !== null && isJoining()) this.rounds.soon();
    }
  }

  /**
   * Fetches what is missing from the other scribes, and returns the errors. A scribe that does not answer is not an error
   * here, because the cluster's status already reports that scribe as unreachable.
   */
  async #repairFrom(links: readonly BlobHolder[]): Promise<{ failures: unknown[]; haveAllAnswered: boolean }> {
    const { files, labels, keeper, options } = this.#store;
    const errors: unknown[] = [];
    const attempt = (work: Promise<void>) => work.catch((error: unknown) => void errors.push(error));
    const enough = options.answersNeeded();
    const [described, { answers }] = await Promise.all([listObjects(links, enough), listDataBlobs(links, enough)]);
    const listed = described.answers
      .flatMap((list) => list.objects)
      .filter(({ verified }) => verified === null || options.acceptsSnapshot(verified.snapshot));
    for (const { id, verified } of listed)
      if (verified !== null && labels.find(id) !== undefined)
        await attempt(keeper.markVerified(id, verified.verification));
    const wanted = this.#wantedObjects(listed);
    if (described.answers.length > 0) {
      this.missingObjects = wanted;
      this.#pinOnly(wanted.flatMap(({ verified }) => chunksOf(verified?.snapshot ?? null)));
    }
    for (const object of labels.all)
      if (!labels.isWhole(object)) await attempt(this.#fetchObject(links, object.id, object.verification, 0));
    for (const object of wanted)
      await attempt(this.#fetchObject(links, object.id, object.verified?.verification ?? null, indexOf(object)));
    // The chunks of a snapshot that does not fit must not keep the space from a smaller snapshot.
    if (errors.some((error) => codeOf(error) === 'NO_SPACE')) this.#pinOnly([]);
    else
      this.#pinOnly(
        this.missingObjects.flatMap(({ id, verified }) =>
          labels.find(id) ? [] : chunksOf(verified?.snapshot ?? null),
        ),
      );
    const hasDataBlobs = await this.#repairDataBlobs(answers, Math.max(0, ...listed.map(indexOf)), errors);
    // RANGE_GONE is not a failure: the other scribes have deleted that blob since they listed it.
    const failures = errors.filter((error) => codeOf(error) !== 'RANGE_GONE');
    const answered = Math.min(answers.length, described.answers.length);
    const haveAllAnswered = answered === links.length;
    // With a commit quorum below a majority, half of the scribes may all lack a blob that a quorum has stored.
    const hasHeardEnough = answered >= Math.min(links.length, Math.max(enough, links.length / 2));
    this.hasCaughtUp = hasHeardEnough && hasDataBlobs && failures.every(isLost);
    // A file is "unknown" if its metadata is damaged, so that the scribe cannot tell what it holds. Delete unknown
    // files only when they cannot be needed: all scribes have answered, and no blob is missing here.
    if (answered > 0 && haveAllAnswered && hasDataBlobs && errors.length === 0 && !this.#isStartMissing) {
      for (const id of labels.unknown) labels.drop(id);
      files.kept.forgetUnknown();
    }
    return { failures, haveAllAnswered };
  }

  /**
   * Replaces the pins of repair. They last from one round to the next, because a large snapshot may be superseded
   * before it is fetched. The next round then needs only the chunks that the newer snapshot does not share with it.
   */
  #pinOnly(chunks: readonly Chunk[]): void {
    const { labels } = this.#store;
    const before = this.#pinHolder;
    this.#pinHolder = {};
    labels.pin(this.#pinHolder, chunks);
    labels.unpin(before);
  }

  /** True if the start of the log was dropped, and this disk does not have the snapshot that replaces it. */
  get #isStartMissing(): boolean {
    const logStart = this.#store.options.logStart();
    return logStart > 0 && this.#store.labels.atStart(logStart) === null;
  }

  /**
   * Selects the objects to fetch from those that the other scribes have listed. This scribe needs all bundles, the
   * snapshot that replaces the dropped start of its log, and the newest snapshot. Objects that it already has are left
   * out. Other snapshots are not fetched, because this scribe may have deleted them on purpose.
   */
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

  /**
   * Fetches what this disk lacks of one object: first its chunks, and then its own blob.
   * @param covers For a snapshot that is new to this scribe, the last log index that it covers; otherwise 0. While the
   * local log ends before that index, the fetch has no rate limit, so that the scribe can catch up.
   */
  async #fetchObject(
    holders: readonly BlobHolder[],
    id: ObjectId,
    verification: Verification | null,
    covers: number,
  ): Promise<void> {
    const { labels, keeper, options } = this.#store;
    const damaged = labels.find(id);
    const descriptor = damaged?.descriptor ?? (await describeObject(holders, id));
    const { kind, bytes } = descriptor;
    const piecesOf = (blob: string, totals: Totals) =>
      this.#fetched(piecesOfObject(this.#withOwn(blob, holders), blob, totals), () => covers > options.tail());
    const lacking = chunksOf(manifestOf(descriptor)).filter((chunk) => !labels.hasChunk(chunk));
    const lacksOwn = damaged === undefined || !labels.hasBlob(id, bytes);
    let neededBytes = lacking.reduce((sum, chunk) => sum + chunk.bytes, lacksOwn ? bytes : 0);
    const labelOf = () => ({ descriptor, verification });
    const lost: unknown[] = [];
    try {
      for (const chunk of lacking) {
        // Go on after a chunk that cannot be read, because each of the other chunks also has one copy too few.
        const known = { bytes: neededBytes, covers };
        await keeper
          .store({ kind: 'chunk', chunk, writer: this, known }, piecesOf(chunk.digest, totalsOf(chunk)))
          .catch((error: unknown) =>
            isCorrupt(error) || codeOf(error) === 'RANGE_GONE' ? lost.push(error) : Promise.reject(error),
          );
        neededBytes -= chunk.bytes;
      }
      if (lacksOwn && (damaged !== undefined || lost.length === 0))
        await keeper.store({ kind, labelOf, known: { bytes, covers } }, piecesOf(id, descriptor));
    } finally {
      keeper.endChunks(this);
    }
    if (lost.length > 0) throw lost[0];
    if (damaged !== undefined) this.repaired.objects++;
    options.log.info(
      { id, kind, bytes, ...(lacking.length > 0 && { chunks: lacking.length }) },
      damaged ? 'a damaged object was repaired from the other scribes' : 'an object was copied to this disk',
    );
  }

  /**
   * Fetches missing and damaged data blobs, and adds any failures to `errors`. Resolves with true if the round had
   * time to try every fetch, and either was short or found at most one data blob absent.
   * @param lists The data blobs that each of the other scribes has listed.
   * @param covered The last log index that the newest snapshot of the other scribes covers.
   */
  async #repairDataBlobs(lists: readonly DataBlobList[], covered: number, errors: unknown[]): Promise<boolean> {
    const { files, keeper, dataBlobs, scanner, options } = this.#store;
    await scanner.scan();
    dataBlobs.hear(newestCatalog(lists));
    const { found } = findDataBlobs(
      // Ignore incomplete copies of cold data blobs, because the leader can get a complete copy from the archive.
      lists.map((list) => ({
        ...list,
        dataBlobs: list.dataBlobs.filter(({ id, isWhole }) => isWhole || !dataBlobs.isCold(id)),
      })),
      dataBlobs.catalog,
    );
    // This scribe normally finds out-of-line values in its own log, when the scanner (bulk-scanner.ts) reaches their
    // entries. So a fetch is due only once the scanner has passed those entries. But a joining scribe may
    // never receive the entries up to `covered`, because a snapshot replaces them. So it also fetches the data blobs
    // that began in those entries. (A data blob's id is the index of the entry in which it began.)
    const due = found.filter(
      ({ id, lastIndex }) => lastIndex <= scanner.scanned || (options.isJoining() && id <= covered),
    );
    const elsewhere = new Set(found.map(({ id }) => id));
    // Find the needed data blobs that no other scribe has. Use `receivedCatalog` for this, because `catalog` may stay
    // out of date forever: `catalog` waits for the archive, and a lost data blob stalls the archive.
    const { live, open } = dataBlobs.receivedCatalog;
    const nowhere = [
      ...live.filter((id) => !open.includes(id)).map((id) => ({ id, size: 0 })),
      ...files.dataBlobs,
    ].filter(({ id }) => !elsewhere.has(id) && !dataBlobs.isCold(id));
    const isWanted = (dataBlob: Pick<FoundDataBlob, 'id' | 'size'>): boolean =>
      !keeper.isArriving(dataBlob.id) &&
      (this.isShortOf(dataBlob) || (dataBlobs.wants(dataBlob.id) && files.find(dataBlob.id)?.isDamaged === true));
    this.missingDataBlobs = [...due, ...nowhere].filter(isWanted);
    const gone = nowhere.find(isWanted);
    if (gone !== undefined)
      errors.push(new ScriptoriumError('CORRUPT', `none of the other reachable scribes has data blob ${gone.id}`));
    const absent = due.filter((dataBlob) => isWanted(dataBlob) && files.find(dataBlob.id) === undefined);
    // Several absent data blobs from before the newest snapshot mean that this scribe has skipped a part of the log.
    this.hasCaughtUp &&= absent.filter(({ id }) => id <= covered).length <= 1;
    const since = systemClock.now();
    const isLittle = (): boolean => absent.length <= 1 || systemClock.now() - since <= SHORT_ROUND_MILLIS;
    const shared = sharedReadAhead();
    // Only a successful fetch uses up the round's time. Otherwise a few data blobs that fail slowly would keep every
    // round from reaching the data blobs after them.
    let spentMillis = 0;
    let isOutOfTime = false;
    let { spareBytes } = dataBlobs;
    const fetchAll = async (queue: Iterable<FoundDataBlob>, areMissing: boolean): Promise<void> => {
      for (const dataBlob of queue) {
        this.rounds.signal.throwIfAborted();
        const comesBack =
          dataBlobs.isCold(dataBlob.id) && !dataBlobs.wants(dataBlob.id) && !keeper.isArriving(dataBlob.id);
        if (comesBack ? dataBlob.size > spareBytes : !isWanted(dataBlob)) continue;
        spareBytes -= dataBlob.size;
        this.hasCaughtUp &&= isLittle();
        isOutOfTime ||= spentMillis > ROUND_MILLIS;
        if (isOutOfTime) return;
        const begun = systemClock.now();
        await this.#fetchDataBlob(dataBlob, shared, areMissing).then(
          () => (spentMillis += (systemClock.now() - begun) / (areMissing ? DATA_BLOBS_AT_ONCE : 1)),
          (error: unknown) => errors.push(error),
        );
      }
    };
    // First fetch the missing data blobs; the concurrent loops take them from one iterator. Then repair the damaged
    // copies. Then, while there is room, fetch the cold data blobs that are absent here, newest first.
    const missing = due.filter((dataBlob) => this.isShortOf(dataBlob)).values();
    const damaged = due.filter((dataBlob) => isWanted(dataBlob) && !this.isShortOf(dataBlob));
    await allEnded(Array.from({ length: DATA_BLOBS_AT_ONCE }, () => fetchAll(missing, true)));
    await fetchAll([...damaged, ...due.filter(({ id }) => !dataBlobs.wants(id)).reverse()], false);
    if (isOutOfTime) this.rounds.soon();
    return !isOutOfTime && isLittle();
  }

  /**
   * Fetches one data blob. If some of its blocks are lost on all scribes, the result depends on the local copy:
   * - If it is absent or only incomplete, the remaining blocks are stored.
   * - If it is damaged, the fetch fails, because only a complete copy may replace it.
   */
  async #fetchDataBlob({ id, size, sources }: FoundDataBlob, shared: Semaphore, isMissing: boolean): Promise<void> {
    const { files, keeper, options } = this.#store;
    const { bytes: heldBytes = 0, isDamaged = false } = files.find(id) ?? {};
    const bytes = Math.max(size, heldBytes);
    if (bytes === 0) throw new ScriptoriumError('CORRUPT', `every copy of data blob ${id} is truncated`);
    let isWhole = true;
    const onLost = isDamaged ? undefined : () => (isWhole = false);
    const pieces = readBlob(this.#withOwn(id, sources), id, bytes, { onLost, shared });
    const isUrgent = (): boolean => isMissing || options.isJoining();
    await keeper.store({ kind: 'dataBlob', id, size: bytes, isExact: true }, this.#fetched(pieces, isUrgent));
    if (!isWhole) await files.verify(id); // reading the lost blocks marks the new copy as damaged
    if (!isDamaged) return;
    this.repaired.dataBlobs++;
    options.log.info({ id }, 'a damaged data blob was repaired from the other scribes');
  }

  /** Yields the pieces of a fetch, and counts them. The rate limit applies except while `isUrgent` returns true. */
  async *#fetched(pieces: AsyncIterable<Piece>, isUrgent: () => boolean): AsyncGenerator<Piece, void> {
    for await (const piece of this.rounds.throttled(pieces, isUrgent)) {
      yield piece;
      this.fetchedBytes += piece.data.length;
    }
  }

  /** Returns the sources of a blob. A local copy comes first, so that only its bad blocks are fetched from `peers`. */
  #withOwn(id: BlobId, peers: readonly BlobSource[]): readonly BlobSource[] {
    const { files } = this.#store;
    return files.find(id) === undefined ? peers : [ownDisk('this disk', files), ...peers];
  }

  /**
   * Runs one pass of the scrubber, and schedules the next. A pass reads the objects, the chunks and the data blobs. It
   * begins at an arbitrary chunk and data blob, so that a scribe that is often restarted still reads all over time.
   */
  async #scrub(): Promise<void> {
    const { files, labels, options } = this.#store;
    const logStart = options.logStart();
    // Skip data blobs whose out-of-line values are still in the log, because the journal scrubs those.
    const dataBlobs = files.dataBlobs.filter(({ lastIndex }) => lastIndex <= logStart);
    const blobs: readonly { readonly id: BlobId; readonly totals?: Totals }[] = [
      ...labels.all.map(({ id, descriptor }) => ({ id, totals: descriptor })),
      ...rotated(labels.chunks).map((chunk) => ({ id: chunk.digest, totals: totalsOf(chunk) })),
      ...rotated(dataBlobs),
    ];
    const since = systemClock.now();
    let maxMillis = MAX_SCRUB_STEP_MILLIS;
    const throttle = (bytes: number) => {
      maxMillis += MAX_SCRUB_STEP_MILLIS + bytes / SCRUB_BYTES_PER_MILLI;
      return this.rounds.throttle(systemClock.now(), bytes, SCRUB_BYTES_PER_MILLI);
    };
    const key = 'the scribe cannot scrub its blobs';
    let hasFailed = false;
    const failed = (cause: unknown): void => {
      // These errors are not failures of the scrubber. Damage is reported separately, and a blob may be deleted or
      // closed at any time.
      if (['CORRUPT', 'RANGE_GONE', 'CLOSED'].includes(codeOf(cause))) return;
      hasFailed = true;
      options.alarms.raise(FAILING_JOB, key, { key, cause });
    };
    for (const { id, totals } of blobs) {
      await files.verify(id, throttle, totals).catch(failed);
      if (this.rounds.signal.aborted) return;
    }
    await files.folder.scrub(this.rounds.signal).catch(failed);
    if (!hasFailed) options.alarms.clear(FAILING_JOB, key);
    if (this.rounds.signal.aborted) return;
    const passMillis = Math.min(maxMillis, systemClock.now() - since);
    const { scanned } = this.#store.scanner;
    const { min, idle } = BASE_SCRUB_PAUSE_MILLIS;
    const baseMillis = scanned === this.#lastScrub?.scanned ? Math.min(idle, 2 * this.#lastScrub.baseMillis) : min;
    this.#lastScrub = { scanned, baseMillis };
    const pause = Math.min(MAX_SCRUB_PAUSE_MILLIS, baseMillis + 100 * passMillis);
    this.#cancelScrub = systemClock.setTimer(pause, () => void this.#scrub());
  }
}
