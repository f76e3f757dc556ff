/** Writes 30 GiB to a few keys, with the default settings, and watches how much of its disk a scribe takes. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { callers, command, connect, LONG_DEADLINE } from './load.ts';

const MEBIBYTE = 1024 * 1024;
const TOTAL_BYTES = 30 * 1024 * MEBIBYTE;
const THIRDS = 3;
const WRITES = Array.from({ length: 16 }, (_, key) => command('set', `${key}`, Buffer.alloc(256 * 1024, key)));

const sizeOf = (directory: string): number =>
  readdirSync(directory).reduce(
    (bytes, name) => bytes + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0),
    0,
  );

export const boundedDisks = (): Promise<void> =>
  Cluster.with({ workers: 2, workerFlags: ['--election-timeout-millis', '2000'] }, async (cluster) => {
    await using client = await connect(cluster);
    const start = performance.now();
    let written = 0;
    for (let third = 1; third <= THIRDS; third++) {
      let max = 0;
      const watch = setInterval(() => {
        max = Math.max(max, ...cluster.scribes.map(({ directory }) => sizeOf(directory)));
      }, 500);
      await callers(
        WRITES.length,
        () => written < (third * TOTAL_BYTES) / THIRDS,
        async (caller) => {
          await client.propose(WRITES[caller]!, LONG_DEADLINE);
          written += WRITES[caller]!.length;
        },
      ).finally(() => clearInterval(watch));
      const seconds = Math.round((performance.now() - start) / 1000);
      console.log(
        `${Math.round(written / MEBIBYTE)} MiB written after ${seconds} s: a scribe took at most ${Math.round(max / MEBIBYTE)} MiB`,
      );
    }
  });
