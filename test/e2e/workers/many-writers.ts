/** 64 writers append to a named log each, always at the index that they expect. */
import { NamedLogs } from '../../../src/logs.ts';
import { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { callers, connect } from './load.ts';

const WRITERS = 64;
const SECONDS = 8;
const RECORD = [Buffer.alloc(100, 'r')];

export const manyWriters = (): Promise<void> =>
  Cluster.with({ workers: 1, machine: 'scriptorium/logs' }, async (cluster) => {
    await using client = await connect(cluster);
    const named = new NamedLogs(client);
    const logs = Array.from({ length: WRITERS }, (_, writer) => ({ log: named.log(`log-${writer}`), next: 1 }));
    const rate = async (inFlight: number): Promise<number> => {
      const end = performance.now() + SECONDS * 1000;
      let appends = 0;
      await callers(
        WRITERS * inFlight,
        () => performance.now() < end,
        async (caller) => {
          const own = logs[caller % WRITERS]!;
          await own.log.append(RECORD, { at: own.next++ });
          appends++;
        },
      );
      return Math.round(appends / SECONDS);
    };
    await rate(4); // code that runs for the first time does not count
    for (const inFlight of [1, 4, 16])
      console.log(`${WRITERS} writers with ${inFlight} in flight each: ${await rate(inFlight)} conditional appends/s`);
  });
