/**
 * Keeps the log on the scribes short while this worker leads. When the log has grown enough, has another worker take a
 * snapshot, or takes one here if there is no other. Copies the newest snapshot to scribes that do not have it, such as
 * new ones.
 */
import { systemClock } from '../../base/clock.ts';
import type { Log } from '../../base/log.ts';
import { connectTo, isScribe } from '../../rpc/status-queries.ts';
import { describeSnapshot, orderSnapshot, readSnapshot, SnapshotUpload } from '../../rpc/snapshots.ts';
import type { ScribeStatus } from '../../status/status.ts';
import { StatusLinks } from '../../rpc/status-links.ts';
import type { Access } from '../../net/security.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import type { Pace } from '../proposals/write-throttle.ts';
import { RepeatedLook, warnIn } from '../../base/periodic-task.ts';

const LOOK_MILLIS = 1000;
/** The scribes are asked every so many looks. A scribe that lacks a snapshot may be the one that a commit needs. */
const LOOKS_BETWEEN = 10;
/** They are asked at once when this part of the allowed log has been committed since the last time. */
const PART = 1 / 8;
/** While a snapshot is taken, the log may grow freely by this many times the size at which one is taken. */
const FREE_GROWTH = 2;
const PACE_MILLIS = 100;
/** Writes never get slower than this part of their free rate: clients must not take a slow leader for a dead one. */
const SLOWEST = 1 / 32;

export interface Leading {
  /** Addresses of the scribes, as `host:port`. */
  readonly scribes: readonly string[];
  /** Addresses of the other workers. */
  readonly workers: readonly string[];
  /** Bytes that were committed since this worker started. */
  readonly committedBytes: number;
  readonly pace: Pick<Pace, 'limit'>;
}

export interface SnapshotKeeperOptions {
  readonly access: Access;
  /** Size of the log on a scribe at which a snapshot is taken. Infinite: none is taken, only copied. */
  readonly logBytes: number;
  /** Null while this worker does not lead. */
  leading(): Leading | null;
  /** Takes a snapshot on this worker. */
  take(): Promise<Snapshot>;
  readonly log: Log;
}

export class SnapshotKeeper {
  readonly #options: SnapshotKeeperOptions;
  /** Committed bytes and scribes when these were last asked. */
  #asked: { readonly committedBytes: number; readonly scribes: string } | null = null;
  #looks = 0;
  readonly #repeated: RepeatedLook;
  readonly #scribes: StatusLinks;

  constructor(options: SnapshotKeeperOptions) {
    this.#options = options;
    this.#scribes = new StatusLinks(options.access);
    this.#repeated = new RepeatedLook(LOOK_MILLIS, () => this.#look(), warnIn(options.log));
  }

  stop(): void {
    this.#repeated.stop();
    this.#scribes.keepOnly([]);
  }

  async #look(): Promise<void> {
    const leading = this.#options.leading();
    this.#scribes.keepOnly(leading?.scribes ?? []);
    if (leading === null) this.#asked = null;
    if (leading === null || !this.#isTime(leading)) return;
    try {
      await this.#keep(leading);
    } catch (error) {
      this.#options.log.warn({ error: String(error) }, 'no snapshot was stored; the log keeps growing');
    }
  }

  #isTime({ committedBytes, scribes }: Leading): boolean {
    const names = scribes.join(' ');
    const grown = Math.abs(committedBytes - (this.#asked?.committedBytes ?? 0)); // the count begins anew with a new leader
    const isTime =
      ++this.#looks >= LOOKS_BETWEEN || this.#asked?.scribes !== names || grown > PART * this.#options.logBytes;
    if (!isTime) return false;
    this.#asked = { committedBytes, scribes: names };
    this.#looks = 0;
    return true;
  }

  async #keep({ scribes, workers }: Leading): Promise<void> {
    const { logBytes, log } = this.#options;
    const statuses = await this.#scribes.ask(scribes);
    const answers = statuses.flatMap((status, position) =>
      status !== null && isScribe(status) ? [{ status, at: scribes[position]! }] : [],
    );
    const covered = Math.max(0, ...answers.map(({ status }) => coveredBy(status)));
    const [newest, ...others] = answers.toSorted((one, other) => coveredBy(other.status) - coveredBy(one.status));
    if (newest === undefined) return;
    // A log that starts later needs a newer snapshot.
    const lacking = others.filter(({ status }) => coveredBy(status) < covered && status.logStart.index <= covered);
    await Promise.all(
      lacking.map(({ at }) =>
        this.#copy(newest.at, at).catch((error: unknown) => {
          log.warn(
            { from: newest.at, to: at, error: String(error) },
            'a scribe could not be given the newest snapshot',
          );
        }),
      ),
    );
    // Writing a snapshot that is larger than the log would cost more than it saves.
    const enough = Math.max(logBytes, newest.status.snapshot?.bytes ?? 0);
    if (newest.status.logBytes < enough) return;
    const endPacing = this.#paceWrites(enough);
    const { id, bytes } = await this.#order(workers).finally(endPacing);
    log.info({ index: id.index, bytes }, 'a snapshot was stored; the log before it is dropped');
  }

  /**
   * Slows down writes, more and more, when the log grows by more than `FREE_GROWTH * logBytes` before the snapshot is stored.
   * On a busy machine, the snapshot would otherwise take longer than the disks have room. Returns a function that ends it.
   */
  #paceWrites(logBytes: number): () => void {
    const since = systemClock.now();
    const first = this.#options.leading();
    if (first === null) return () => {};
    let freeRate: number | null = null;
    const look = (): void => {
      const grown = (this.#options.leading()?.committedBytes ?? 0) - first.committedBytes;
      const excess = grown / logBytes - FREE_GROWTH;
      if (freeRate === null && excess > 0) {
        freeRate = (1000 * grown) / (systemClock.now() - since);
        this.#options.log.warn({ grown }, 'the log grows faster than a snapshot can be taken; writes are slowed down');
      }
      if (freeRate !== null) first.pace.limit(freeRate * Math.max(SLOWEST, 2 ** -excess));
      cancel = systemClock.setTimer(PACE_MILLIS, look);
    };
    let cancel = systemClock.setTimer(PACE_MILLIS, look);
    return () => {
      cancel();
      first.pace.limit(Number.POSITIVE_INFINITY);
    };
  }

  async #order(workers: readonly string[]): Promise<Snapshot> {
    for (const address of workers) {
      try {
        const worker = await connectTo(address, this.#options.access);
        return await orderSnapshot(worker).finally(() => worker.close());
      } catch (error) {
        this.#options.log.debug({ address, error: String(error) }, 'another worker could not take a snapshot');
      }
    }
    return await this.#options.take();
  }

  async #copy(from: string, to: string): Promise<void> {
    const source = await connectTo(from, this.#options.access);
    try {
      const target = await connectTo(to, this.#options.access);
      try {
        const snapshot = await describeSnapshot(source);
        if (snapshot === null) return;
        const upload = new SnapshotUpload(target);
        for await (const block of readSnapshot(source, snapshot)) await upload.block(block);
        await upload.complete(snapshot);
        this.#options.log.info({ index: snapshot.id.index, from, to }, 'a snapshot was copied to another scribe');
      } finally {
        target.close();
      }
    } finally {
      source.close();
    }
  }
}

const coveredBy = ({ snapshot }: ScribeStatus): number => snapshot?.index ?? 0;
