/** What a thousand named logs cost each process while nobody uses them. */

import { pause } from '../../../src/base/clock.ts';
import { NamedLogs } from '../../../src/logs.ts';
import { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { cpuSeconds } from '../../../src/tools/load/cpu.ts';
import { residentBytes } from '../../../src/tools/stress/memory.ts';
import { connect } from './load.ts';

const LOGS = 1000;
const SECONDS = 10;
const RECORD = [Buffer.alloc(100, 'r')];

interface Use {
  readonly cpuPercent: number;
  readonly megabytes: number;
}

async function idleUse(pid: number): Promise<Use> {
  const before = cpuSeconds(pid);
  await pause(SECONDS * 1000);
  return { cpuPercent: (100 * (cpuSeconds(pid) - before)) / SECONDS, megabytes: residentBytes(pid) / 1e6 };
}

export const idleLogs = (): Promise<void> =>
  Cluster.with({ workers: 2, machine: 'scriptorium/logs' }, async (cluster) => {
    await using client = await connect(cluster);
    const named = new NamedLogs(client);
    const ids = [...cluster.scribes, ...cluster.workers].map(({ id }) => id);
    /** Both rounds make the same number of appends, so that only the number of logs differs. */
    const round = async (nameOf: (append: number) => string): Promise<Use[]> => {
      await Promise.all(Array.from({ length: LOGS }, (_, append) => named.log(nameOf(append)).append(RECORD)));
      return await Promise.all(ids.map((id) => idleUse(cluster.process(id).pid)));
    };
    await round(() => 'one'); // a process that has just started still compiles code and frees memory
    const one = await round(() => 'one');
    const many = await round((append) => `log-${append}`);
    for (const [at, id] of ids.entries()) {
      const added = (what: keyof Use): string => (many[at]![what] - one[at]![what]).toFixed(1);
      console.log(`${LOGS} idle logs add ${added('cpuPercent')} % of a core and ${added('megabytes')} MB to ${id}`);
    }
  });
