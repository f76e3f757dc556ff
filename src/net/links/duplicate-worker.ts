/** Detects two workers with the same id (P14). Elections stay safe, because a vote names a process, not an id (R1). */
import type { Peer } from '../../core/effects.ts';
import type { WorkerIdentity } from '../../core/types.ts';

/** Finds another live worker with the same id. One at the same address is an earlier run, which has ended. */
export function findDuplicate(worker: WorkerIdentity, others: Iterable<Peer>): WorkerIdentity | null {
  for (const other of others) {
    if (other.role !== 'worker' || other.identity.workerId !== worker.workerId) continue;
    const { incarnation, address } = other.identity;
    if (incarnation !== worker.incarnation && address !== worker.address) return other.identity;
  }
  return null;
}
