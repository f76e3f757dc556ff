/**
 * Finds the workers for which an automatic deploy must wait, because nobody knows which code they were started with.
 * Without that wait, a partial rollout would be deployed whenever the nodes with the old code are down.
 *
 * The log lists only scribes. But a node runs its scribe and its worker at one address, so the voters tell which nodes
 * exist. A worker that runs without a scribe is recorded nowhere. Once it has disconnected, it counts as removed.
 */
import { hostAndPort, namesWorker, workerAt } from '../../../net/address.ts';
import { advertisedBy } from '../../../net/rpc/server-options.ts';
import type { RunningWorker } from '../running-worker.ts';

/**
 * Returns the `host:port` of each absent worker. Call this on the leader. A worker is absent in two cases:
 * - It is connected to the leader, but has not told its status.
 * - It belongs to the node of a voter, and is not connected. If some worker shares its port with a scribe, a silent
 *   voter is assumed to have a worker too.
 * @param answering - The addresses of the other workers that have told their status.
 */
export async function absentWorkers(
  { driver, learners, options, peers }: RunningWorker,
  answering: readonly string[],
): Promise<readonly string[]> {
  const present = [advertisedBy(options), ...answering];
  const silent = learners().filter((address) => !present.includes(address));
  const { scribes: voters } = driver.core.configuration.configuration;
  // A cluster of one may get a new port at each start, so its recorded address can differ from its worker's address.
  const isOnlyNode = voters.length === 1 && options.share !== undefined;
  const hasNodes = !isOnlyNode && [...present, ...silent].some(namesWorker);
  const unmatched = hasNodes ? voters.filter(({ address }) => !present.includes(workerAt(address))) : [];
  const scribes = unmatched.length === 0 ? [] : await peers.scribes(unmatched.map(({ address }) => address));
  const lacking = unmatched.filter(({ storageUuid }) => {
    const status = scribes.find((scribe) => scribe.status.storageUuid === storageUuid)?.status;
    // A scribe may advertise another address than the one that the configuration has for it.
    return status === undefined || (status.hasWorker === true && !present.includes(workerAt(status.address)));
  });
  // An idle worker has no code for this log, and never connects to its leader (../idle-host.ts).
  const running = lacking.filter(({ address }) => scribes.some((scribe) => scribe.address === address));
  const asked = running.length === 0 ? [] : await peers.workers(running.map(({ address }) => workerAt(address)));
  const idle = asked.filter(({ status }) => status.isIdle === true).map(({ address }) => hostAndPort(address));
  const missing = lacking.map(({ address }) => address).filter((address) => !idle.includes(address));
  return [...new Set([...silent.map(hostAndPort), ...missing])];
}
