/** Each major version of Node.js has another V8, which may compute other numbers from the same code. */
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

/** An engine does not run on V8, and the state machines of this package use nothing that the language leaves open. */
export const runsUserCode = ({ copy, code }: StateHost): boolean => copy === null && versionOf(code) === null;

/** Whether the other worker is sure to come to the state of this one, from the same log and code. */
export const computesAlike = (host: StateHost, other: WorkerStatus): boolean =>
  !runsUserCode(host) || nodeMajorOf(other) === NODE_MAJOR;

/**
 * Has the worker at `address` take a snapshot. With `queries`, even none, that worker takes it of its own state, and does not pass the
 * request on. Rejects if that fails, takes too long, or `signal` is aborted.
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
 * If the leader at `address` runs another version, has it take a snapshot, so that this worker need not replay what it has
 * answered. Never rejects: the leader's status tells of a failed snapshot, and the state hashes guard the replay in its place.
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
    // It has answered nothing yet, and may be looking for a worker of this version.
    if (leader.status.answeringNodeMajor === NODE_MAJOR) return;
    if (leader.status.snapshots.logBytes === null) return;
    onAsking?.();
    await askForSnapshot(address, access, signal);
  } catch {
    // See above.
  } finally {
    peers.close();
  }
}
