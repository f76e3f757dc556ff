/** Connects the load generator to a log, on one disk or replicated. */
import type { Log } from '../../storage/log.ts';
import type { Target } from './load.ts';
import type { Workload } from './workload.ts';

/** Each call appends `batch` entries, and is answered with the index of the first. */
export function logTarget(
  log: Pick<Log, 'append' | 'appendBatch'>,
  entry: Workload,
  batch: number,
  acknowledged: Target<number>['acknowledged'] = () => {},
): Target<number> {
  // A log copies the entries at the call, so all callers can share these buffers.
  const entries = Array.from({ length: batch }, () => entry(0));
  const call = (first: number): Promise<number> => {
    for (let at = 0; at < batch; at += 1) entry(first + at, entries[at]);
    return batch === 1 ? log.append(entries[0]!) : log.appendBatch(entries);
  };
  return { caller: () => call, acknowledged };
}
