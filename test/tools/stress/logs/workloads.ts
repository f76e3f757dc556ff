/** The stress workloads that use named logs, and the options of a cluster that can run them. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { decodeCatalog, encodeCatalogQuery } from '../../../../src/apps/logs/format/queries.ts';
import { Client } from '../../../../src/node/client/client.ts';
import { Clients } from '../../../../src/tools/stress/clients.ts';
import { clientOptionsOf } from '../../../../src/tools/stress/target.ts';
import type { OpenWorkload, Workload, WorkloadContext } from '../../../../src/tools/stress/workload.ts';
import { openTyped } from '../typed/workload.ts';
import { openGroups } from './groups.ts';
import { openStreams } from './streams.ts';

const REST_MILLIS = 250;

/**
 * Forces the stress run to test flushing. Without this workload, all records might stay in memory. The workload writes
 * nothing. It only makes the run wait between faults until a new data blob has appeared.
 */
async function watchFlushing({ target }: WorkloadContext): Promise<Workload> {
  const client = await Client.connect(clientOptionsOf(target));
  const clients = new Clients(() => {});
  const seen = { dataBlobs: 0, bytes: 0, live: 0, newest: 0 };
  const poll = async (): Promise<void> => {
    await pause(REST_MILLIS);
    const ending = await clients.call('read', () => client.read(encodeCatalogQuery()));
    if (ending.kind !== 'answered') return;
    const { dataBlobs } = decodeCatalog(ending.value);
    for (const { id, bytes } of dataBlobs.filter(({ id }) => id > seen.newest))
      Object.assign(seen, { dataBlobs: seen.dataBlobs + 1, bytes: seen.bytes + bytes, newest: id });
    seen.live = dataBlobs.length;
  };
  const check = async (): Promise<void> => clients.check();
  return {
    start: () => clients.repeat(poll),
    served() {
      const before = seen.dataBlobs;
      return clients.until('a new data blob', () => seen.dataBlobs > before);
    },
    closePhase: check,
    finish: check,
    readAgain: check,
    stats: () => ({
      'data blobs written, at least': seen.dataBlobs,
      'bytes in them': seen.bytes,
      'data blobs given up': seen.dataBlobs - seen.live,
    }),
    async close() {
      await Promise.all([clients.stop(), client.close()]);
    },
  };
}

export const LOG_WORKLOADS: readonly OpenWorkload[] = [openStreams, openGroups, openTyped, watchFlushing];

/** Writes a `base.mjs` that exports the typed state machine. Each release raises its version and adds a migration. */
function writeLogMachine(directory: string): void {
  const text = `import * as library from 'scriptorium/machine';
import { stressMachine } from '${new URL('../typed/machine.js', import.meta.url)}';
import { release } from './release.mjs';
export default stressMachine(library, release.version);
`;
  writeFileSync(join(directory, 'base.mjs'), text);
}

/** The named logs flush several data blobs per second, so that each fault interrupts a flush, a compaction or a deletion. */
export const LOG_CLUSTER = { writeLogMachine, settings: { flushing: { flushBytes: 256 * 1024, flushMillis: 500 } } };
