/**
 * `npm run bench:slow-disks [MINUTES [MILLIS …]]`: has `tune` try all settings on disks that take so long for each fsync
 * (default 0.1, 1, 2 and 5 ms; with 2 ms a disk makes 500 durable writes a second), and compares the default settings with the best fixed ones. Each disk takes MINUTES, default 2. Needs root. Ends with 1 if the
 * defaults give less than 95 % of the best somewhere.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { scriptorium } from '../../../src/tools/cluster/command.ts';
import { LazyDisk, noLazyDisk } from '../../../src/tools/cluster/lazy-disk.ts';
import { scratchDirectory } from '../../../src/tools/cluster/scratch.ts';
import type { Verdict } from '../../../src/tools/tune/verdict.ts';

const SYNC_MILLIS = [0.1, 1, 2, 5];
const GOAL = 0.95;

interface Report {
  readonly choice: { readonly point: { readonly outstanding: number; readonly batch: number } };
  readonly settings: readonly { readonly setting: object | null; readonly point: { readonly throughput: number } }[];
  /** The best other setting against the defaults, measured in turns. `ratio`: its throughput by theirs. */
  readonly abRun: { readonly setting: object; readonly verdict: Verdict } | null;
}

const why = noLazyDisk();
if (why !== null) throw new Error(why);
const [minutes = '2', ...named] = process.argv.slice(2);
const scratch = scratchDirectory();
const disk = await LazyDisk.mount(join(scratch.path, 'disk'), join(scratch.path, 'behind'));
try {
  for (const millis of named.length > 0 ? named.map(Number) : SYNC_MILLIS) {
    disk.setSyncMillis(millis);
    const file = join(scratch.path, 'report.json');
    const flags = ['--dir', join(scratch.path, 'disk'), '--minutes', minutes, '--json', file, '--allow-buffered'];
    const { code, stderr } = await scriptorium('tune', ...flags);
    if (code !== 0) throw new Error(stderr);
    const { settings, abRun, choice } = JSON.parse(readFileSync(file, 'utf8')) as Report;
    const throughputs = settings.map(({ point }) => point.throughput);
    const [worst, best] = [Math.min(...throughputs), Math.max(...throughputs)];
    if (abRun === null) throw new Error('the defaults were not compared with another setting');
    const { median, min, max } = abRun.verdict.ratio;
    const percent = (ratio: number): number => Math.round(100 / ratio);
    const slowest = settings[throughputs.indexOf(worst)]?.setting;
    console.log(
      `${millis} ms a sync, ${choice.point.outstanding} calls of ${choice.point.batch} in flight: the defaults reach ${percent(median)} % (${percent(max)} to ${percent(min)}) of ${JSON.stringify(abRun.setting)}; ` +
        `fixed settings differ by ${(best / worst).toFixed(1)} ×, the slowest is ${JSON.stringify(slowest)}`,
    );
    if (1 / median < GOAL) process.exitCode = 1;
  }
} finally {
  await disk.unmount();
  scratch.remove();
}
