/**
 * Keeps the log on the scribes short while this worker leads. When the log has grown enough, has another worker take a
 * snapshot, or takes one here if there is no other.
 */
import { systemClock } from '../../base/clock.ts';
import type { Logger } from '../../base/log.ts';
import { PeriodicTask, warnIn } from '../../base/periodic-task.ts';
import type { Access } from '../../net/security.ts';
import { requestSnapshot } from '../../rpc/snapshots.ts';
import { connectTo } from '../../rpc/status-queries.ts';
import type { ScribeStatus } from '../../status/status.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import type { WriteThrottle } from '../proposals/write-throttle.ts';
import type { RunningWorker } from '../running-worker.ts';
import type { Snapshots } from './snapshots.ts';

const POLL_MILLIS = 1000;
/** The scribes are asked every so many looks. A scribe that lacks a snapshot may be the one that a commit needs. */
const POLLS_BETWEEN = 10;
/** They are asked at once when this part of the allowed log has been committed since the last time. */
const PART = 1 / 8;
/** While a snapshot is taken, the log may grow freely by this many times the size at which one is taken. */
const FREE_GROWTH = 2;
const THROTTLE_MILLIS = 100;
/** Writes never get slower than this part of their free rate: clients must not take a slow leader for a dead one. */
const SLOWEST = 1 / 32;

interface Leading {
  /** Addresses of the scribes, as `host:port`. */
  readonly scribes: readonly string[];
  /** Addresses of the other workers. */
  readonly workers: readonly string[];
  /** Bytes that were committed since this worker started. */
  readonly committedBytes: number;
  readonly throttle: Pick<WriteThrottle, 'limit'>;
}

interface SnapshotKeeperOptions {
  readonly access: Access;
  /** Size of the log on a scribe at which a snapshot is taken. Infinite: none is taken. */
  readonly logBytes: number;
  /** Null while this worker does not lead. */
  leading(): Leading | null;
  /** Takes a snapshot on this worker. */
  take(): Promise<Snapshot>;
  readonly log: Logger;
}

export class SnapshotScheduler {
  readonly #options: SnapshotKeeperOptions;
  /** Committed bytes and scribes when these were last asked. */
  #asked: { readonly committedBytes: number; readonly scribes: string } | null = null;
  #polls = 0;
  readonly #repeated: PeriodicTask;
  readonly #worker: RunningWorker;

  constructor(worker: RunningWorker, snapshots: Snapshots) {
    const { driver, options } = worker;
    this.#worker = worker;
    this.#options = {
      ...options,
      logBytes: snapshots.status.logBytes ?? Number.POSITIVE_INFINITY,
      take: () => snapshots.take(),
      leading: () => {
        if (driver.core.role !== 'leader' || driver.core.missingEntry !== null) return null;
        const { scribeAddresses: scribes, committedBytes, throttle } = driver;
        return { scribes, workers: worker.followers(), committedBytes, throttle };
      },
    };
    this.#repeated = new PeriodicTask(POLL_MILLIS, () => this.#poll(), warnIn(options.log));
  }

  stop(): void {
    this.#repeated.stop();
  }

  async #poll(): Promise<void> {
    const leading = this.#options.leading();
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
      ++this.#polls >= POLLS_BETWEEN || this.#asked?.scribes !== names || grown > PART * this.#options.logBytes;
    if (!isTime) return false;
    this.#asked = { committedBytes, scribes: names };
    this.#polls = 0;
    return true;
  }

  async #keep({ scribes, workers }: Leading): Promise<void> {
    const { logBytes, log } = this.#options;
    const answers = (await this.#worker.peers.scribes(scribes)).map(({ address, status }) => ({ at: address, status }));
    const [newest] = answers.toSorted((one, other) => coveredBy(other.status) - coveredBy(one.status));
    if (newest === undefined) return;
    // Writing a snapshot that is larger than the log would cost more than it saves.
    const enough = Math.max(logBytes, newest.status.snapshot?.bytes ?? 0);
    if (newest.status.logBytesSinceSnapshot < enough) return;
    const endPacing = this.#throttleWrites(enough);
    const { id, bytes } = await this.#request(workers).finally(endPacing);
    log.info({ index: id.index, bytes }, 'a snapshot was stored; the log before it is dropped');
  }

  /**
   * Slows down writes, more and more, when the log grows by more than `FREE_GROWTH * logBytes` before the snapshot is stored.
   * On a busy machine, the snapshot would otherwise take longer than the disks have room. Returns a function that ends it.
   */
  #throttleWrites(logBytes: number): () => void {
    const since = systemClock.now();
    const first = this.#options.leading();
    if (first === null) return () => {};
    let freeRate: number | null = null;
    const poll = (): void => {
      const grown = (this.#options.leading()?.committedBytes ?? 0) - first.committedBytes;
      const excess = grown / logBytes - FREE_GROWTH;
      if (freeRate === null && excess > 0) {
        freeRate = (1000 * grown) / (systemClock.now() - since);
        this.#options.log.warn({ grown }, 'the log grows faster than a snapshot can be taken; writes are slowed down');
      }
      if (freeRate !== null) first.throttle.limit(freeRate * Math.max(SLOWEST, 2 ** -excess));
      cancel = systemClock.setTimer(THROTTLE_MILLIS, poll);
    };
    let cancel = systemClock.setTimer(THROTTLE_MILLIS, poll);
    return () => {
      cancel();
      first.throttle.limit(Number.POSITIVE_INFINITY);
    };
  }

  async #request(workers: readonly string[]): Promise<Snapshot> {
    for (const address of workers) {
      try {
        const worker = await connectTo(address, this.#options.access);
        return await requestSnapshot(worker).finally(() => worker.close());
      } catch (error) {
        this.#options.log.debug({ address, error: String(error) }, 'another worker could not take a snapshot');
      }
    }
    return await this.#options.take();
  }
}

const coveredBy = ({ snapshot }: ScribeStatus): number => snapshot?.index ?? 0;
