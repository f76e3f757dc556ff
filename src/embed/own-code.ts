/** Lets a node that is alone answer its first call with the code that it was started with, as after a reload. */
import { readdirSync } from 'node:fs';
import { pause, systemClock } from '../base/clock.ts';
import type { NodeSettings, Servers } from './servers.ts';

/** The trial of a large state takes longer, and the old code serves meanwhile. */
const MAX_WAIT_MILLIS = 30_000;
const POLL_MILLIS = 50;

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

/** Resolves when no deploy is pending, or it was refused, which the worker logs. */
export async function ownCodeRuns(servers: Servers): Promise<void> {
  let end = systemClock.now() + MAX_WAIT_MILLIS;
  void servers.failed.then(() => {
    end = 0;
  });
  const waitWhile = async (isPending: () => boolean): Promise<void> => {
    while (systemClock.now() < end && isPending()) await pause(POLL_MILLIS);
  };
  await waitWhile(() => servers.whyNotReady() !== null);
  // Only a worker that has applied the log knows which code that names. If it fails to, the first call says why.
  await servers.worker?.ready({ deadlineMillis: Math.max(1, Math.ceil(end - systemClock.now())) }).catch(() => {});
  await waitWhile(() => servers.worker?.status().deploy?.refusal === null);
}
