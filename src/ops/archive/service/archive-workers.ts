/**
 * Maintains the list of workers that the log keeps for the archive (`Configuration.archiveWorkers`), as a pure
 * function.
 *
 * Workers are not members of the cluster, so a leader sees only those that are connected now. That is too little before
 * the archive gets the only copy of a record: the one worker whose folder differs from the leader's may be restarting.
 * So the leader writes each worker that it meets into the log, and every later leader must find the mark of each listed
 * worker in its own store (access-check.ts).
 *
 * A worker that has left for good must not stop tiering for ever. It is taken off the list, but only while the list
 * keeps another worker, besides the leader, whose mark is in the leader's store. So waiting alone never makes a store
 * trusted that nobody shares.
 */

import { MAX_ARCHIVE_WORKERS } from '../../../core/limits.ts';
import type { ArchiveWorker } from '../../../core/types.ts';

/** What the leader has found out about the workers. */
export interface Survey {
  /** The leader. */
  readonly own: ArchiveWorker;
  /** The other workers that are connected now, and then those that are only listed in the log. */
  readonly others: readonly ArchiveWorker[];
  /** Whether the worker's mark is in the leader's store. */
  isMarked(worker: ArchiveWorker): boolean;
  /** Whether the worker has been absent for so long that it counts as gone for good. */
  hasLeft(worker: ArchiveWorker): boolean;
}

/** Returns a worker that shares the leader's store, if possible on another host. */
export function sharingWorkerIn({ own, others, isMarked }: Survey): ArchiveWorker | undefined {
  const marked = others.filter(isMarked);
  return marked.find(({ host }) => host !== own.host) ?? marked[0];
}

/** Returns the list that the log should hold, in the order of the workers' ids. */
export function workersToList(survey: Survey): readonly ArchiveWorker[] {
  const { own, others, isMarked, hasLeft } = survey;
  const sharingWorker = sharingWorkerIn(survey);
  const staying = others.filter((worker) => sharingWorker === undefined || !hasLeft(worker));
  // If the list is too long, leave out workers that share the store, because those would not stop an eviction.
  const byNeed = new Set([own, sharingWorker ?? own, ...staying.filter((worker) => !isMarked(worker)), ...staying]);
  return [...byNeed].slice(0, MAX_ARCHIVE_WORKERS).sort((one, other) => (one.workerId < other.workerId ? -1 : 1));
}
