/**
 * Delays the start of a single-node cluster until its new code is deployed. A restarted worker first runs the code that
 * its log names. Without this wait, a developer who edits the state machine and restarts the application could get the
 * first answers from the old code.
 */
import { readdirSync } from 'node:fs';
import { systemClock } from '../base/clock.ts';
import type { NodeSettings, Servers } from './servers.ts';

/** The longest wait. If the dry run of a large state takes longer, the old code serves until the deploy is done. */
const MAX_WAIT_MILLIS = 30_000;

/**
 * Whether the node is its cluster's only peer, and restarts with existing data. A node with other peers does not wait,
 * because a deploy needs those peers to restart too. Call this before the servers create files in the directory.
 */
export const restartsAlone = ({ directory, address, peers = [] }: NodeSettings): boolean =>
  Array.isArray(peers) && peers.every((peer) => peer === address) && hasFiles(directory);

function hasFiles(directory = ''): boolean {
  try {
    return readdirSync(directory).length > 0;
  } catch {
    return false;
  }
}

/** Returns false if a deploy would have to wait for other servers, or for an operator. */
function canDeployAlone({ scribe, worker }: Servers): boolean {
  if (scribe === null || worker === null) return true;
  const { configuration, noSpace, workers } = scribe.status();
  const isHalted = worker.summary.clusterView?.unavailableReason?.code === 'HALTED';
  const hasOthers = configuration.scribes.length > 1 || new Set(workers.map(({ workerId }) => workerId)).size > 1;
  return !(noSpace || isHalted || hasOthers);
}

/**
 * Resolves when the worker runs the code that it was started with. Also resolves if the deploy was refused or cannot
 * happen, and at the latest after MAX_WAIT_MILLIS.
 */
export async function ownCodeRuns(servers: Servers): Promise<void> {
  const end = systemClock.now() + MAX_WAIT_MILLIS;
  await servers.until(() => {
    if (systemClock.now() >= end || !canDeployAlone(servers) || servers.refusal !== null) return true;
    if (servers.whyNotReady() !== null || servers.machines?.isDeploying === true) return false;
    // Stop waiting if there is nothing to deploy (`deploy` is null), or if the deploy was refused. The worker knows
    // whether it must deploy only after it has applied the log (`isCurrent`).
    const { worker } = servers;
    return worker === null || worker.isIdle || (worker.summary.isCurrent && worker.status().deploy?.refusal !== null);
  });
}
