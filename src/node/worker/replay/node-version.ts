/**
 * Helpers for a cluster whose workers run different major versions of Node.js. Each version has a different V8, which
 * may compute different numbers from the same code. A worker whose version differs from the leader's could thus replay
 * a command and contradict the result that a client has received. To avoid the replay, such a worker starts from a
 * snapshot that was taken on the leader's version.
 */
import { systemClock } from '../../../base/clock.ts';
import { Peers } from '../../../net/rpc/peers.ts';
import { requestSnapshot } from '../../../net/rpc/snapshots.ts';
import { connectTo } from '../../../net/rpc/status-queries.ts';
import type { Access } from '../../../net/security.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import { versionOf } from '../../machine/code.ts';
import type { StateHost } from '../running-worker.ts';

const SNAPSHOT_MILLIS = 60_000;

export const NODE_MAJOR = Number.parseInt(process.versions.node, 10);

export const nodeMajorOf = ({ host }: WorkerStatus): number => Number.parseInt(host.node, 10);

/**
 * Returns true if the host runs a user's state machine. Only such code can depend on V8's version: engines and this
 * package's built-in machines do not.
 */
export const runsUserCode = ({ copy, code }: StateHost): boolean => copy === null && versionOf(code) === null;

/** Whether the `other` worker is sure to compute the same state as this worker from the same log and code. */
export const computesAlike = (host: StateHost, other: WorkerStatus): boolean =>
  !runsUserCode(host) || nodeMajorOf(other) === NODE_MAJOR;

/**
 * Asks the worker at `address` for a snapshot. Rejects if the snapshot fails, takes too long, or `signal` is aborted.
 * @param queries Queries with which to verify the snapshot. If they are given, even as an empty list, the asked worker
 * must take the snapshot itself. Otherwise it may delegate the snapshot to another worker.
 */
export async function askForSnapshot(
  address: string,
  access: Access,
  signal: AbortSignal,
  queries?: readonly Uint8Array[],
): Promise<void> {
  const link = await connectTo(address, access);
  const close = (): void => link.close();
  const cancel = systemClock.setTimer(signal.aborted ? 0 : SNAPSHOT_MILLIS, close);
  signal.addEventListener('abort', close);
  await requestSnapshot(link, queries).finally(() => {
    signal.removeEventListener('abort', close);
    cancel();
    close();
  });
}

/**
 * If the leader at `address` runs another version of Node.js, asks it for a snapshot, so that this worker need not
 * replay the leader's commands. Never rejects. If the snapshot fails, the leader's status shows the failure, and this
 * worker replays the log after all. The state hashes then reveal any difference.
 */
export async function askOtherVersionForSnapshot(
  address: string,
  access: Access,
  signal: AbortSignal,
  onAsking?: () => void,
): Promise<void> {
  const peers = new Peers(access);
  try {
    const [leader] = await peers.workers([address]);
    if (leader === undefined || nodeMajorOf(leader.status) === NODE_MAJOR) return;
    // No snapshot is needed if an earlier leader on this worker's version answered the newest commands in the log.
    if (leader.status.answeringNodeMajor === NODE_MAJOR) return;
    // Do not ask a leader whose automatic snapshots are turned off, which a null `logBytes` indicates.
    if (leader.status.snapshots.logBytes === null) return;
    onAsking?.();
    await askForSnapshot(address, access, signal);
  } catch {
    // Without the snapshot, this worker replays the log.
  } finally {
    peers.close();
  }
}
