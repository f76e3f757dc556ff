/** Lets a node that is alone answer its first call with the code that it was started with, as after a reload. */
import { readdirSync } from 'node:fs';
import { systemClock } from '../base/clock.ts';
import type { NodeSettings, Servers } from './servers.ts';

/** The dry run of a large state takes longer, and the old code serves meanwhile. */
const MAX_WAIT_MILLIS = 30_000;

/** Among several nodes, a deploy waits for the others to be restarted. Ask before the servers make the directory. */
export const restartsAlone = ({ directory, address, peers = [] }: NodeSettings): boolean =>
  Array.isArray(peers) && peers.every((peer) => peer === address) && hasFiles(directory);

function hasFiles(directory = ''): boolean {
  try {
    return readdirSync(directory).length > 0;
  } catch {
    return false;
  }
}

/** False if a deploy depends on other servers, or on an operator. */
function canDeployAlone({ scribe, worker }: Servers): boolean {
  if (scribe === null || worker === null) return true;
  const { configuration, noSpace, workers } = scribe.status();
  const isHalted = worker.summary.clusterView?.unavailableReason?.code === 'HALTED';
  const hasOthers = configuration.scribes.length > 1 || new Set(workers.map(({ workerId }) => workerId)).size > 1;
  return !(noSpace || isHalted || hasOthers);
}

/** Resolves when no deploy is pending, none can be expected, or it was refused, which the worker logs. */
export async function ownCodeRuns(servers: Servers): Promise<void> {
  const end = systemClock.now() + MAX_WAIT_MILLIS;
  await servers.until(() => {
    if (systemClock.now() >= end || !canDeployAlone(servers)) return true;
    if (servers.whyNotReady() !== null) return false;
    // Only a worker that has applied the log knows which code that names.
    const { worker } = servers;
    return worker === null || (worker.summary.isCurrent && worker.status().deploy?.refusal !== null);
  });
}
