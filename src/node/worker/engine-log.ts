/** The log of a worker, as its engine uses it. */
import type { SnapshotBase } from '../../core/types.ts';
import { ENTRY_HEADER_BYTES } from '../../wire/batch/entries.ts';
import type { EngineLog } from './apply/engine.ts';
import type { WorkerDriver } from './driver.ts';

/** How long a worker may take to apply what was committed, before it counts as behind. */
const CATCH_UP_MILLIS = 5000;
const NO_QUERY = new Uint8Array(0);

/** An engine sees in `apply` what became of its entries. */
const settle = (): void => {};

export function engineLog(driver: WorkerDriver, start: SnapshotBase | null): EngineLog {
  const { core } = driver;
  return {
    start,
    leadingTerm: () => (core.role === 'leader' && core.missingEntry === null ? core.term : null),
    otherLeader: () => {
      const leader = driver.otherLeader;
      return leader === null ? null : { address: leader.identity.address, term: leader.term };
    },
    hearsLeader: () => driver.clusterView.leader !== null,
    append: (term, entry) =>
      driver.appendIn(term, {
        count: 1,
        bytes: ENTRY_HEADER_BYTES + entry.length,
        evenIfFull: true,
        timeoutMillis: 0,
        write: (writer) => writer.append(entry),
        settle,
      }),
    catchUp: () =>
      new Promise((resolve, reject) => driver.read(NO_QUERY, CATCH_UP_MILLIS, { resolve: () => resolve(), reject })),
  };
}
