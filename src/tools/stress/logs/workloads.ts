/** Loads the stress workloads that use named logs, by the names that `--workloads` accepts. */

import { setTimeout as pause } from 'node:timers/promises';
import { decodeCatalog, encodeCatalogQuery } from '../../../apps/logs/format/queries.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { Client } from '../../../node/client/client.ts';
import { Clients } from '../clients.ts';
import { clientOptionsOf } from '../target.ts';
import { openTyped } from '../typed/workload.ts';
import type { OpenWorkload, Workload, WorkloadContext } from '../workload.ts';
import { openGroups } from './groups.ts';

export const LOG_WORKLOADS = ['streams', 'groups', 'typed'] as const;

const STOCK_CLIENT = '@durable-streams/client';

async function loadStreams(): Promise<OpenWorkload> {
  try {
    return (await import('./streams.ts')).openStreams;
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'ERR_MODULE_NOT_FOUND') throw cause;
    const remedy = `run \`npm install ${STOCK_CLIENT}\` where scriptorium is installed`;
    throw new ScriptoriumError('BAD_OPTION', `--workloads streams needs the Durable Streams client; ${remedy}`, {
      cause,
    });
  }
}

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

/**
 * Returns the workloads in `names`, followed by `watchFlushing`. Rejects with BAD_OPTION if a workload needs a package
 * that is not installed.
 */
export async function loadLogWorkloads(names: readonly (typeof LOG_WORKLOADS)[number][]): Promise<OpenWorkload[]> {
  const named = await Promise.all(
    names.map((name) => (name === 'streams' ? loadStreams() : { groups: openGroups, typed: openTyped }[name])),
  );
  return [...named, watchFlushing];
}
