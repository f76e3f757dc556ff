/** Has another worker take a snapshot, since that costs memory and time. No other worker can keep a leader from getting one. */
import { systemClock } from '../../base/clock.ts';
import { requestSnapshot } from '../../rpc/snapshots.ts';
import { connectTo } from '../../rpc/status-queries.ts';
import { findDifference } from '../../status/state-difference.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import type { RunningWorker } from '../running-worker.ts';

/** A worker has this long, and a second more for so many bytes. Then the leader begins too, and the first one counts. */
const ALLOWED_MILLIS = 10_000;
const BYTES_PER_SECOND = 4 * 1024 * 1024;
const MAX_QUERY_BYTES = 4096;

/** `bytes`: size of the last snapshot and the log after it. Rejects like `takeHere`. */
export async function delegate(
  worker: RunningWorker,
  bytes: number,
  takeHere: () => Promise<Snapshot>,
): Promise<Snapshot> {
  const addresses = await fitFollowers(worker);
  const ending = new AbortController();
  const theirs = askInTurn(worker, addresses, ending.signal);
  let cancel = (): void => {};
  const late = new Promise<null>((resolve) => {
    cancel = systemClock.setTimer(ALLOWED_MILLIS + (1000 * bytes) / BYTES_PER_SECOND, () => resolve(null));
  });
  const end = (): void => ending.abort();
  worker.signal.addEventListener('abort', end);
  try {
    const inTime = await Promise.race([theirs, late]);
    if (inTime !== null) return inTime;
    const own = takeHere();
    return await Promise.race([own, theirs.then((snapshot) => snapshot ?? own)]);
  } finally {
    worker.signal.removeEventListener('abort', end);
    cancel();
    end();
  }
}

/** The followers that serve and have this worker's state; those with the fewest failures first. */
async function fitFollowers({ peers, followers, thread, options }: RunningWorker): Promise<string[]> {
  const answers = await peers.workers(followers());
  const own = { workerId: options.workerId, digests: thread?.digests ?? [] };
  return answers
    .filter(({ status }) => status.notReady === null && Array.isArray(status.digests))
    .filter(({ status }) => findDifference([own, status]) === null)
    .toSorted((one, other) => one.status.snapshots?.failures - other.status.snapshots?.failures)
    .map(({ address }) => address);
}

/** Resolves with null if none of them can take one. */
async function askInTurn(
  worker: RunningWorker,
  addresses: readonly string[],
  signal: AbortSignal,
): Promise<Snapshot | null> {
  const { access, log } = worker.options;
  for (const address of addresses) {
    try {
      const link = await connectTo(address, access);
      const close = (): void => link.close();
      if (signal.aborted || worker.signal.aborted) close();
      signal.addEventListener('abort', close);
      const queries = worker.driver.live.recentQueries.filter(({ length }) => length <= MAX_QUERY_BYTES);
      return await requestSnapshot(link, queries).finally(close);
    } catch (error) {
      if (signal.aborted) break;
      log.warn({ address, error: String(error) }, 'another worker could not take a snapshot');
    }
  }
  return null;
}
