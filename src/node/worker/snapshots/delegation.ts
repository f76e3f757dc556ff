/** Has another worker take a snapshot, since that costs memory and time. No other worker can keep a leader from getting one. */
import { systemClock } from '../../../base/clock.ts';
import { requestSnapshot } from '../../../net/rpc/snapshots.ts';
import { connectTo, type PeerAnswer } from '../../../net/rpc/status-queries.ts';
import { findDifference } from '../../../net/status/state-difference.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import type { Snapshot } from '../../../wire/snapshot.ts';
import type { RunningWorker } from '../running-worker.ts';

/** A worker has this long, and a second more for so many bytes. Then the leader begins too, and the first one counts. */
const ALLOWED_MILLIS = 10_000;
const BYTES_PER_SECOND = 4 * 1024 * 1024;
/** A worker that was too slow is not asked for so long. */
const SHUNNED_MILLIS = 600_000;
const MAX_QUERY_BYTES = 4096;

export class Delegation {
  readonly #worker: RunningWorker;
  /** Until when each worker is not asked, by address. */
  readonly #shunned = new Map<string, number>();

  constructor(worker: RunningWorker) {
    this.#worker = worker;
  }

  /** `bytes`: size of the last snapshot and the log after it. Rejects with the error of `takeHere`. */
  async take(bytes: number, takeHere: () => Promise<Snapshot>): Promise<Snapshot> {
    const { signal } = this.#worker;
    const addresses = await this.#fitFollowers();
    const ending = new AbortController();
    const theirs = this.#askInTurn(addresses, ending.signal);
    let cancel = (): void => {};
    const late = new Promise<null>((resolve) => {
      cancel = systemClock.setTimer(ALLOWED_MILLIS + (1000 * bytes) / BYTES_PER_SECOND, () => resolve(null));
    });
    const end = (): void => ending.abort();
    signal.addEventListener('abort', end);
    try {
      const inTime = await Promise.race([theirs, late]);
      if (inTime !== null) return inTime;
      const own = takeHere();
      return await Promise.race([own, theirs.then((snapshot) => snapshot ?? own)]);
    } finally {
      signal.removeEventListener('abort', end);
      cancel();
      end();
    }
  }

  /** The followers that serve and have this worker's state; those with the fewest failures first. */
  async #fitFollowers(): Promise<string[]> {
    const { peers, followers, host, options } = this.#worker;
    for (const [address, until] of this.#shunned) if (until <= systemClock.now()) this.#shunned.delete(address);
    const answers = await peers.workers(followers().filter((address) => !this.#shunned.has(address)));
    const own = { workerId: options.workerId, digests: host.digests };
    const isFit = ({ status }: PeerAnswer<WorkerStatus>): boolean => {
      try {
        const findings = Object.values(status.services ?? {}).flatMap((service) => service.findings ?? []);
        if (findings.some(({ code, what }) => code === 'different-states' && what !== null)) return false;
        return status.notReady === null && status.snapshots.failures >= 0 && findDifference([own, status]) === null;
      } catch {
        return false; // its status is malformed
      }
    };
    return answers
      .filter(isFit)
      .toSorted((one, other) => one.status.snapshots.failures - other.status.snapshots.failures)
      .map(({ address }) => address);
  }

  /** Resolves with null if none of them can take one. */
  async #askInTurn(addresses: readonly string[], ending: AbortSignal): Promise<Snapshot | null> {
    const { options, driver, signal } = this.#worker;
    const queries = driver.live.recentQueries.filter(({ length }) => length <= MAX_QUERY_BYTES);
    for (const address of addresses) {
      try {
        const link = await connectTo(address, options.access);
        const close = (): void => link.close();
        if (ending.aborted || signal.aborted) close();
        ending.addEventListener('abort', close);
        return await requestSnapshot(link, queries).finally(close);
      } catch (error) {
        if (ending.aborted) {
          this.#shunned.set(address, systemClock.now() + SHUNNED_MILLIS);
          break;
        }
        options.log.warn({ address, error: String(error) }, 'another worker could not take a snapshot');
      }
    }
    return null;
  }
}
