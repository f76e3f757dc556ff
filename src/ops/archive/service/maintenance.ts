/**
 * The leader's background work on objects that are already archived:
 * - It scrubs the archive at a limited rate: it reads objects back, and repairs them from the scribes (../scrub).
 * - If an object cannot be repaired, it requests a new snapshot, so that a restore of the latest state no longer needs
 *   that object.
 * - It moves cold data blobs between the scribes and the archive (tiering.ts).
 *
 * Terms used in this file:
 * - A fault is a damaged or missing object that could not be repaired. Faults are kept only in memory, so the next
 *   leader has to find them again.
 * - A data blob is live while the state needs it. The catalog is the list of live data blobs.
 */

import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { Index } from '../../../core/types.ts';
import type { LiveDataBlobs } from '../../../node/worker/built-in-service.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import { dataBlobKey, parseSegmentKey } from '../format/names.ts';
import { firstOf } from '../lister.ts';
import { AT_ONCE, type Effort, Scrubber } from '../scrub/scrubber.ts';
import { Attempts, type Job, sleep } from './attempts.ts';
import { archiveStats, type ScrubStats } from './status.ts';
import { type TieringParts, TieringRound, wholeCopies } from './tiering.ts';

const KIBIBYTE = 1024;
/**
 * Limits the reads of each scrubbing job:
 * - `bytesPerMilli`: the read rate.
 * - `minBytes`: a request counts as at least this many bytes, so that the rate of requests is limited too.
 * - `burstMillis`: an idle job saves up its budget for at most this long, and may then spend it in a burst.
 */
const BUDGET = { bytesPerMilli: (512 * KIBIBYTE) / 1000, minBytes: 256 * KIBIBYTE, burstMillis: 30_000 };
/**
 * The pause between two scrubbing passes: `minMillis + share * calm`, up to `maxMillis`. `calm` is the time since the
 * last repair, new fault or election. Faults tend to come in groups, so scrubbing is most frequent just after a fault.
 */
const REST = { share: 0.1, minMillis: 5000, maxMillis: 6 * 3_600_000 };
/** The pauses between polls. `tiering` is for `#moveDataBlobs` while tiering is in use. `other` is the default. */
const POLL_MILLIS = { tiering: 250, other: 5000 };
/** The minimum time between two snapshots that are requested because of faults. Snapshots are expensive. */
const ORDER_MILLIS = 30_000;
/**
 * If at least this many live data blobs are missing from the archive, one listing of the store checks whether they are
 * back (`#forgetReturned`). If fewer are missing, each is checked by reading it.
 */
const MANY_DATA_BLOBS = 16;
const VERIFICATION = { tries: 8, pauseMillis: 1000 };

export interface MaintenanceParts extends Omit<TieringParts, 'scrubber'> {
  /** The last entry that the archive can restore, or 0 while that is unknown. */
  archivedIndex(): Index;
  /** The index of the newest archived snapshot, or 0. */
  snapshotIndex(): Index;
  /** The ids of the data blobs that this worker has recently failed to read from the archive. */
  suspects(): readonly number[];
}

/** Starts its jobs in the constructor, and runs them until the signal is aborted. */
export class ArchiveMaintenance {
  readonly #parts: MaintenanceParts;
  readonly #attempts: Attempts;
  readonly #scrubber: Scrubber;
  /** The live data blobs that the archive should have, by id, each with its size in bytes if known. */
  #archived = new Map<number, number | undefined>();
  /**
   * Data blobs that wait to be added to `#archived` until the log is archived up to `index`. A data blob is uploaded
   * before the entries that need it, so all of `ids` should be in the archive by then.
   */
  #awaited: { readonly index: Index; readonly ids: ReadonlySet<number> } | null = null;
  /** The ids of the live data blobs of which neither the archive nor any scribe has a good copy. */
  #lost: readonly number[] = [];
  #repaired = 0;
  /** The clock time of the last repair or of the last new fault of a data blob. Initially the time of construction. */
  #calmSince = systemClock.now();
  /** The earliest clock time at which another snapshot may be requested. */
  #orderAt = 0;
  /** The earliest clock time at which the scribes' data blobs are listed again, unless a scribe is short of space. */
  #listAt = 0;

  constructor(parts: MaintenanceParts) {
    const { worker } = parts;
    this.#parts = parts;
    this.#attempts = new Attempts(worker.alarms.until(parts.signal), 'the maintenance of the archive is failing');
    this.#scrubber = new Scrubber({
      ...parts,
      liveDataBlobs: () => this.#archived,
      nowMillis: worker.loggedMillis,
      repaired: (was) => {
        this.#repaired++;
        this.#calmSince = systemClock.now();
        worker.logger.warn({ was }, 'repaired an object of the archive with data from the scribes');
      },
    });
    // The three jobs run concurrently, so that checking the newest objects never waits behind years of history.
    this.#keepScrubbing('scrubbing data blobs', (effort) => this.#scrubDataBlobs(effort));
    this.#keepScrubbing('scrubbing the newest', (effort) => this.#scrubNewest(effort));
    this.#keepScrubbing('scrubbing the history', (effort) => this.#scrubHistory(effort));
    const effort = this.#effortOf('repairing');
    this.#repeat(
      'repairing',
      () => POLL_MILLIS.other,
      () => this.#followUp(effort),
    );
    const hasTiers = (): boolean => worker.configuration().archive?.tiering === true || this.#hasCold;
    this.#repeat(
      'moving data blobs',
      () => (hasTiers() ? POLL_MILLIS.tiering : POLL_MILLIS.other),
      () => this.#moveDataBlobs(),
    );
  }

  get stats(): ScrubStats {
    const { faults, passed } = this.#scrubber;
    const all = [...faults.values()];
    const missing = all.filter(({ isMissing }) => isMissing).length;
    const lost = this.#lost.flatMap((id) => (this.#archived.has(id) && faults.get(dataBlobKey(id))) || []);
    const fault = (lost[0] ?? all.at(-1))?.message ?? null;
    return {
      passed,
      repaired: this.#repaired,
      damaged: all.length - missing,
      missing,
      lostDataBlobs: lost.length,
      fault,
    };
  }

  /** Whether the newest archived snapshot, one of its data blobs, or its bundle is known to be damaged or missing. */
  get isSnapshotFaulty(): boolean {
    if (this.#scrubber.isNewestCodeFaulty) return true;
    const index = this.#parts.snapshotIndex();
    return [...this.#scrubber.faults.values()].some(({ kind, dataBlob = Infinity, neededAt }) =>
      kind === 'snapshot' ? neededAt === index : dataBlob <= index && neededAt >= index,
    );
  }

  /**
   * Makes sure that the archive has the data blobs that the snapshot at `neededAt` needs. Rejects with RANGE_GONE if a
   * data blob is missing, too short or known to be damaged, and cannot be repaired.
   */
  async demandDataBlobs(ids: readonly number[], neededAt: Index): Promise<void> {
    const { faults } = this.#scrubber;
    const doubtful = [...(await this.#absentOrShort(ids)), ...ids.filter((id) => faults.has(dataBlobKey(id)))];
    for (const id of new Set(doubtful))
      if ((await this.#scrubber.dataBlob(id, AT_ONCE, neededAt)) === null)
        throw new ScriptoriumError(
          'RANGE_GONE',
          `the snapshot needs data blob ${id}: ${faults.get(dataBlobKey(id))?.message ?? 'it is lost'}`,
        );
  }

  /**
   * Checks the archive's copy of a snapshot's bundle, and repairs it if possible. A lost bundle does not stop the
   * upload of the snapshot, because a worker can supply the code for a restore. But the snapshot does not count as
   * archived until the bundle is back.
   */
  examineCode(snapshot: Snapshot): Promise<void> {
    return this.#scrubber.codeOf(snapshot);
  }

  /**
   * Tries to repair only the lost archive segment `key`. Resolves with true if the segment is back. The repair is tried
   * only if the preceding segment still exists.
   *
   * If the repair fails, the caller must also upload all later entries again. That upload leaves a gap if the scribes
   * have deleted data blobs that those entries need.
   */
  async repairAlone(key: string): Promise<boolean> {
    const { archive, signal } = this.#parts;
    const name = parseSegmentKey(key);
    if (name === null) return false;
    const before = await firstOf(archive.lister(signal).segments(name.firstIndex - 1));
    if (before?.lastIndex !== name.firstIndex - 1) return false;
    await this.#scrubber.segment(name, AT_ONCE);
    return await archive.has(key, signal);
  }

  /**
   * Implements `ColdTier.verify`: verifies that the archive has good copies of these data blobs. Retries for a few
   * seconds, because a failure may be temporary:
   * - Tiering may be moving the data blobs.
   * - A new leader may not yet know that it is the archive's writer, and that every worker can read the archive.
   */
  async verify(ids: readonly number[]): Promise<void> {
    const { worker, scribes, signal } = this.#parts;
    const parts = { ...this.#parts, scrubber: this.#scrubber };
    const left = new Set(ids);
    for (let tries = 1; ; tries++) {
      try {
        const catalog = await this.#readCatalog(worker.tailIndex());
        if (catalog === null) return;
        return await new TieringRound(parts, catalog, this.#archived, await scribes.dataBlobHolders()).verifyAll(left);
      } catch (error) {
        if (tries === VERIFICATION.tries) throw error;
      }
      await sleep(VERIFICATION.pauseMillis, signal);
    }
  }

  get #hasCold(): boolean {
    return this.#parts.worker.configuration().coldThrough !== undefined;
  }

  /** Returns the ids that a listing shows to be missing or too short. This is much cheaper than reading the objects. */
  async #absentOrShort(ids: readonly number[]): Promise<readonly number[]> {
    if (ids.length === 0) return [];
    const sizes = (await this.#readCatalog())?.sizes;
    const listed = await this.#parts.archive.lister(this.#parts.signal).dataBlobsAmong(ids);
    return ids.filter((id) => (listed.get(id) ?? 0) < (sizes?.get(id) ?? 1));
  }

  /**
   * Reads all live data blobs. Each pass starts at an arbitrary data blob and wraps around, so that every data blob is
   * eventually read even if no leader lasts for a whole pass.
   */
  async #scrubDataBlobs(effort: Effort): Promise<void> {
    await this.#readCatalog();
    const ids = [...this.#archived.keys()];
    const first = systemClock.wallMillis() % Math.max(1, ids.length);
    // Missing data blobs are repaired without throttling, because each has one copy too few until it is repaired.
    for (const id of await effort.retry(() => this.#absentOrShort(ids))) await this.#examineNew(id);
    for (const id of [...ids.slice(first), ...ids.slice(0, first)])
      if (this.#archived.has(id)) await this.#scrubber.dataBlob(id, effort);
  }

  async #scrubNewest(effort: Effort): Promise<void> {
    const { archive, signal } = this.#parts;
    for await (const _ of this.#scrubber.pass(await effort.retry(() => archive.lister(signal).startFor()), effort));
  }

  /** Scrubs the history before the newest snapshot. Like `#scrubDataBlobs`, it starts anywhere and wraps around. */
  async #scrubHistory(effort: Effort): Promise<void> {
    await this.#scrubber.starts(effort);
    const lister = this.#parts.archive.lister(this.#parts.signal);
    const [oldest, newest] = await effort.retry(async () => [
      await firstOf(lister.snapshots()),
      await lister.startFor(),
    ]);
    if (oldest == null || newest == null) return;
    const millis = oldest.millis + ((newest.millis - oldest.millis) * (systemClock.wallMillis() % 1000)) / 1000;
    const middle = await effort.retry(() => lister.startFor({ millis }));
    for await (const _ of this.#scrubber.pass(middle, effort, newest.index));
    for await (const _ of this.#scrubber.pass(null, effort, middle?.index ?? 0));
  }

  /** Reads, and if necessary repairs, a data blob that the archive should have, unless it is a known fault already. */
  async #examineNew(id: number): Promise<void> {
    if (!this.#archived.has(id) || this.#scrubber.faults.has(dataBlobKey(id))) return;
    if ((await this.#scrubber.dataBlob(id)) === null) this.#calmSince = systemClock.now();
  }

  /** Examines data blobs that workers failed to read, retries known faults, and requests a snapshot if that helps. */
  async #followUp(effort: Effort): Promise<void> {
    const { worker, scribes, suspects, snapshotIndex } = this.#parts;
    const scrubber = this.#scrubber;
    await this.#readCatalog();
    const learners = this.#hasCold ? await worker.learners() : [];
    const reported = learners.flatMap(({ status }) => archiveStats(status)?.suspects ?? []);
    for (const id of new Set([...suspects(), ...reported])) await this.#examineNew(id);
    await this.#forgetReturned(effort);
    const end = systemClock.now() + POLL_MILLIS.other;
    for (const fault of [...scrubber.faults.values()])
      if (systemClock.now() < end) await scrubber.examine(fault, effort);

    const faults = [...scrubber.faults.values()];
    const live = faults.filter((fault) => scrubber.isLive(fault)).map(({ dataBlob }) => dataBlob!);
    const holders = live.length === 0 ? [] : await scribes.dataBlobHolders();
    this.#lost = live.filter((id) => wholeCopies(holders, id, this.#archived.get(id)) === 0);
    // A new snapshot does not help against a faulty live data blob or bundle, because it would need the same object.
    const snapshotHelps =
      live.length === 0 &&
      faults.some(
        ({ kind, neededAt }) => kind !== 'bundle' && this.#parts.archivedIndex() > 0 && neededAt >= snapshotIndex(),
      );
    if (!snapshotHelps || !worker.takesSnapshots() || systemClock.now() < this.#orderAt) return;
    this.#orderAt = systemClock.now() + ORDER_MILLIS;
    await worker.takeSnapshot();
  }

  /**
   * Clears the faults of missing data blobs that the store lists again, without reading them. This matters when the
   * archive is on a network share that was unmounted: once it is mounted again, all data blobs return together. Reading
   * them all could take weeks, and is left to the regular scrubbing pass.
   */
  async #forgetReturned({ spend }: Effort): Promise<void> {
    const { faults } = this.#scrubber;
    const ids = [...faults.values()]
      .filter((fault) => fault.isMissing && this.#scrubber.isLive(fault))
      .map(({ dataBlob }) => dataBlob!);
    if (ids.length < MANY_DATA_BLOBS) return;
    const absent = new Set(await this.#absentOrShort(ids));
    for (const id of ids) if (!absent.has(id)) faults.delete(dataBlobKey(id));
    // Charge the listing to the read budget, as one request for every 1000 data blobs.
    await spend((BUDGET.minBytes * ids.length) / 1000);
  }

  /**
   * Runs a round of tiering, but only if the scribes' statuses suggest that one is needed. A round is expensive,
   * because it fetches a long list of data blobs from every scribe.
   */
  async #moveDataBlobs(): Promise<void> {
    const { worker, scribes } = this.#parts;
    const disks = (await worker.scribeStatuses()).map(({ dataBlobs }) => dataBlobs);
    const mayReturn = this.#hasCold || disks.some(({ missing, damaged }) => missing + damaged > 0);
    const isCrowded = disks.some(({ excessBytes }) => excessBytes);
    if (!isCrowded && !(mayReturn && systemClock.now() >= this.#listAt)) return;
    // Ask for the catalog as of the log's end. A new leader may not have applied the whole log yet, and its catalog
    // could then lack some cold data blobs.
    const catalog = await this.#readCatalog(worker.tailIndex());
    if (catalog === null) return;
    if (isCrowded && (await this.#parts.holdsWriterLock())) await this.#noteUploaded(catalog);
    const parts = { ...this.#parts, scrubber: this.#scrubber };
    const hasMoved = await new TieringRound(parts, catalog, this.#archived, await scribes.dataBlobHolders()).run();
    this.#listAt = systemClock.now() + (hasMoved ? 0 : POLL_MILLIS.other);
  }

  /**
   * Adds the data blobs that are already in the store to `#archived`, even if their log entries are not archived yet.
   * Waiting for those entries could deadlock on a full disk:
   * 1. Archiving the entries may have to wait for a snapshot.
   * 2. The snapshot needs disk space.
   * 3. The scribes can free that space only by deleting data blobs that are in `#archived`.
   */
  async #noteUploaded({ live, open, sizes }: LiveDataBlobs): Promise<void> {
    const { archive, signal } = this.#parts;
    for (const id of live.filter((id) => !this.#archived.has(id) && !open.includes(id))) {
      if (!(await archive.has(dataBlobKey(id), signal))) return;
      this.#archived.set(id, sizes?.get(id));
    }
  }

  /**
   * Fetches the catalog from a state that has reached `index`, and updates `#archived`. Resolves with null if the
   * worker has no catalog.
   */
  async #readCatalog(index = this.#parts.archivedIndex()): Promise<LiveDataBlobs | null> {
    const { worker, archivedIndex } = this.#parts;
    const catalog = await worker.liveDataBlobs(index);
    if (catalog === null) return null;
    const { live, open, sizes } = catalog;
    const { coldThrough = 0 } = worker.configuration();
    const now = { index: worker.commitIndex(), ids: new Set(live.filter((id) => !open.includes(id))) };
    const reached = [now, this.#awaited].find((closed) => closed !== null && closed.index <= archivedIndex());
    if (reached !== undefined || this.#awaited === null) this.#awaited = now;
    const ids = live.filter((id) => id <= coldThrough || this.#archived.has(id) || reached?.ids.has(id));
    this.#archived = new Map(ids.map((id) => [id, sizes?.get(id)]));
    return catalog;
  }

  #keepScrubbing(job: Job, pass: (effort: Effort) => Promise<void>): void {
    const effort = this.#effortOf(job);
    const rest = (): number =>
      Math.min(REST.minMillis + REST.share * (systemClock.now() - this.#calmSince), REST.maxMillis);
    this.#repeat(job, rest, () => pass(effort));
  }

  /** Runs `work` repeatedly, with a pause of `restMillis` before each run, until the signal is aborted. */
  #repeat(job: Job, restMillis: () => number, work: () => Promise<void>): void {
    const attempts = this.#attempts;
    const { signal } = this.#parts;
    const loop = async (): Promise<never> => {
      for (let failures = 0; ; ) {
        // Sleep in short steps, because `restMillis` shrinks when a fault is found.
        const since = systemClock.now();
        do await sleep(Math.min(restMillis() * 2 ** failures, POLL_MILLIS.other), signal);
        while (failures === 0 && systemClock.now() - since < restMillis() - POLL_MILLIS.other);
        failures = await attempts.once(job, signal, work).then(
          () => 0,
          () => failures + 1,
        );
      }
    };
    loop().catch(() => {}); // The loop rejects only when the signal is aborted.
  }

  /** Returns the policy for one job: requests are retried until they succeed, and reads are throttled to `BUDGET`. */
  #effortOf(job: Job): Effort {
    const attempts = this.#attempts;
    const { signal } = this.#parts;
    let paidAt = Number.NEGATIVE_INFINITY;
    return {
      retry: (work) => attempts.repeat(job, signal, work),
      async spend(bytes) {
        const now = systemClock.now();
        paidAt = Math.max(paidAt, now - BUDGET.burstMillis) + Math.max(bytes, BUDGET.minBytes) / BUDGET.bytesPerMilli;
        if (paidAt > now) await sleep(paidAt - now, signal);
      },
    };
  }
}
