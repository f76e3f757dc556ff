/**
 * The leader looks after what is archived: it scrubs at a bounded cost, has a snapshot cover what cannot be repaired, and moves
 * data blobs. It keeps nothing that matters: the next leader finds the same faults again.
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
/** For each of the passes. A request counts for at least `minBytes`, which bounds the number of requests too. */
const BUDGET = { bytesPerMilli: (512 * KIBIBYTE) / 1000, minBytes: 256 * KIBIBYTE, burstMillis: 30_000 };
/** Faults come together. So a pass is followed by a rest of this share of the time since the last one, or since the election. */
const REST = { share: 0.1, minMillis: 5000, maxMillis: 6 * 3_600_000 };
/** How often the scribes are asked about their space with tiering, and how often all else is looked at. */
const POLL_MILLIS = { tiering: 250, other: 5000 };
/** A snapshot is costly, so one is ordered only so often. */
const ORDER_MILLIS = 30_000;
/** Fewer missing data blobs are read when they are back, before their fault ends. */
const MANY_DATA_BLOBS = 16;
const VERIFICATION = { tries: 8, pauseMillis: 1000 };

export interface MaintenanceParts extends Omit<TieringParts, 'scrubber'> {
  archivedIndex(): Index;
  snapshotIndex(): Index;
  /** The data blobs that this worker's readers have lately failed on. */
  suspects(): readonly number[];
}

/** Runs until the signal is aborted. */
export class ArchiveMaintenance {
  readonly #parts: MaintenanceParts;
  readonly #attempts: Attempts;
  readonly #scrubber: Scrubber;
  /** The live data blobs that the archive should have, with their sizes. */
  #archived = new Map<number, number | undefined>();
  /** The closed data blobs of an earlier catalog. They are archived once the log is, up to `index`. */
  #awaited: { readonly index: Index; readonly ids: ReadonlySet<number> } | null = null;
  /** Of the faulty data blobs, those that no scribe has either. */
  #lost: readonly number[] = [];
  #repaired = 0;
  #calmSince = systemClock.now();
  #orderAt = 0;
  #listAt = 0;

  constructor(parts: MaintenanceParts) {
    const { worker } = parts;
    this.#parts = parts;
    this.#attempts = new Attempts(worker.alarms.until(parts.signal), 'the maintenance of the archive fails');
    this.#scrubber = new Scrubber({
      ...parts,
      liveDataBlobs: () => this.#archived,
      nowMillis: worker.loggedMillis,
      repaired: (was) => {
        this.#repaired++;
        this.#calmSince = systemClock.now();
        worker.logger.warn({ was }, 'an object of the archive was written again from the scribes');
      },
    });
    // Side by side, so that what a restore needs today does not wait for years of history.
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

  /** Whether the newest snapshot is known to be of no use, for a fault of its own, of a data blob or of its code. */
  get isSnapshotFaulty(): boolean {
    if (this.#scrubber.isNewestCodeFaulty) return true;
    const index = this.#parts.snapshotIndex();
    return [...this.#scrubber.faults.values()].some(({ kind, dataBlob = Infinity, neededAt }) =>
      kind === 'snapshot' ? neededAt === index : dataBlob <= index && neededAt >= index,
    );
  }

  /** Rejects with RANGE_GONE if one of these data blobs is absent, short or known to be damaged, and cannot be repaired. */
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

  /** A snapshot whose code is lost is still put, since a worker can bring the code. Until then it does not count as archived. */
  examineCode(snapshot: Snapshot): Promise<void> {
    return this.#scrubber.codeOf(snapshot);
  }

  /**
   * Writes a lost segment again, if the one before it is there. Resolves with whether it is back. To go back and upload all since
   * would leave a gap, once the scribes have deleted dead data blobs of that time.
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

  /** See `ColdTier.verify`. It tries for a while: data blobs move meanwhile, and a new leader must first hear from store and workers. */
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

  /** A listing cannot show that data blobs are good, but it shows a thousand at a time that are not. */
  async #absentOrShort(ids: readonly number[]): Promise<readonly number[]> {
    if (ids.length === 0) return [];
    const sizes = (await this.#readCatalog())?.sizes;
    const listed = await this.#parts.archive.lister(this.#parts.signal).dataBlobsAmong(ids);
    return ids.filter((id) => (listed.get(id) ?? 0) < (sizes?.get(id) ?? 1));
  }

  /** It begins at another data blob each time, so that all are read even if no leader lasts for a whole pass. */
  async #scrubDataBlobs(effort: Effort): Promise<void> {
    await this.#readCatalog();
    const ids = [...this.#archived.keys()];
    const first = systemClock.wallMillis() % Math.max(1, ids.length);
    // These are not throttled: each is repaired once, and until then it has a copy too few.
    for (const id of await effort.retry(() => this.#absentOrShort(ids))) await this.#examineNew(id);
    for (const id of [...ids.slice(first), ...ids.slice(0, first)])
      if (this.#archived.has(id)) await this.#scrubber.dataBlob(id, effort);
  }

  async #scrubNewest(effort: Effort): Promise<void> {
    const { archive, signal } = this.#parts;
    for await (const _ of this.#scrubber.pass(await effort.retry(() => archive.lister(signal).startFor()), effort));
  }

  /** Like the data blobs, it begins anywhere, and goes round. */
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

  async #examineNew(id: number): Promise<void> {
    if (!this.#archived.has(id) || this.#scrubber.faults.has(dataBlobKey(id))) return;
    if ((await this.#scrubber.dataBlob(id)) === null) this.#calmSince = systemClock.now();
  }

  /** Looks at what readers have failed on, and tries known faults again: a scribe or an object may be back. */
  async #followUp(effort: Effort): Promise<void> {
    const { worker, scribes, suspects, snapshotIndex } = this.#parts;
    const scrubber = this.#scrubber;
    await this.#readCatalog();
    const learners = this.#hasCold ? await worker.learners() : [];
    const told = learners.flatMap(({ status }) => archiveStats(status)?.suspects ?? []);
    for (const id of new Set([...suspects(), ...told])) await this.#examineNew(id);
    await this.#forgetReturned(effort);
    const end = systemClock.now() + POLL_MILLIS.other;
    for (const fault of [...scrubber.faults.values()])
      if (systemClock.now() < end) await scrubber.examine(fault, effort);

    const faults = [...scrubber.faults.values()];
    const live = faults.filter((fault) => scrubber.isLive(fault)).map(({ dataBlob }) => dataBlob!);
    const holders = live.length === 0 ? [] : await scribes.dataBlobHolders();
    this.#lost = live.filter((id) => wholeCopies(holders, id, this.#archived.get(id)) === 0);
    // A new snapshot would need the same live data blobs and the same code.
    const helps =
      live.length === 0 &&
      faults.some(
        ({ kind, neededAt }) => kind !== 'bundle' && this.#parts.archivedIndex() > 0 && neededAt >= snapshotIndex(),
      );
    if (!helps || !worker.takesSnapshots() || systemClock.now() < this.#orderAt) return;
    this.#orderAt = systemClock.now() + ORDER_MILLIS;
    await worker.takeSnapshot();
  }

  /** A share that was not mounted brings all data blobs back at once. Reading them would take weeks, and is left to the pass. */
  async #forgetReturned({ spend }: Effort): Promise<void> {
    const { faults } = this.#scrubber;
    const ids = [...faults.values()]
      .filter((one) => one.isMissing && this.#scrubber.isLive(one))
      .map(({ dataBlob }) => dataBlob!);
    if (ids.length < MANY_DATA_BLOBS) return;
    const absent = new Set(await this.#absentOrShort(ids));
    for (const id of ids) if (!absent.has(id)) faults.delete(dataBlobKey(id));
    await spend((BUDGET.minBytes * ids.length) / 1000);
  }

  /** Statuses are small and lists of data blobs are not, so those are asked for only if there may be something to do. */
  async #moveDataBlobs(): Promise<void> {
    const { worker, scribes } = this.#parts;
    const disks = (await worker.scribeStatuses()).map(({ dataBlobs }) => dataBlobs);
    const mayReturn = this.#hasCold || disks.some(({ missing, damaged }) => missing + damaged > 0);
    const isCrowded = disks.some(({ excessBytes }) => excessBytes);
    if (!isCrowded && !(mayReturn && systemClock.now() >= this.#listAt)) return;
    // A new leader's state may be older than the mark, and lack data blobs that are cold.
    const catalog = await this.#readCatalog(worker.tailIndex());
    if (catalog === null) return;
    if (isCrowded && (await this.#parts.holdsWriterLock())) await this.#noteUploaded(catalog);
    const parts = { ...this.#parts, scrubber: this.#scrubber };
    const hasMoved = await new TieringRound(parts, catalog, this.#archived, await scribes.dataBlobHolders()).run();
    this.#listAt = systemClock.now() + (hasMoved ? 0 : POLL_MILLIS.other);
  }

  /** Data blobs reach the store before their log does, and that may wait for a snapshot, for which they must make room. */
  async #noteUploaded({ live, open, sizes }: LiveDataBlobs): Promise<void> {
    const { archive, signal } = this.#parts;
    for (const id of live.filter((one) => !this.#archived.has(one) && !open.includes(one))) {
      if (!(await archive.has(dataBlobKey(id), signal))) return;
      this.#archived.set(id, sizes?.get(id));
    }
  }

  async #readCatalog(index = this.#parts.archivedIndex()): Promise<LiveDataBlobs | null> {
    const { worker, archivedIndex } = this.#parts;
    const catalog = await worker.liveDataBlobs(index);
    if (catalog === null) return null;
    const { live, open, sizes } = catalog;
    const { coldThrough = 0 } = worker.configuration();
    const now = { index: worker.commitIndex(), ids: new Set(live.filter((id) => !open.includes(id))) };
    const reached = [now, this.#awaited].find((one) => one !== null && one.index <= archivedIndex());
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

  #repeat(job: Job, restMillis: () => number, work: () => Promise<void>): void {
    const attempts = this.#attempts;
    const { signal } = this.#parts;
    const loop = async (): Promise<never> => {
      for (let failures = 0; ; ) {
        // A long rest is cut short when it comes to be shorter.
        const since = systemClock.now();
        do await sleep(Math.min(restMillis() * 2 ** failures, POLL_MILLIS.other), signal);
        while (failures === 0 && systemClock.now() - since < restMillis() - POLL_MILLIS.other);
        failures = await attempts.once(job, signal, work).then(
          () => 0,
          () => failures + 1,
        );
      }
    };
    loop().catch(() => {}); // only the signal ends it
  }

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
