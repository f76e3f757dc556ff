/**
 * `npm run bench -- starved [--record] [NAME …]`, as root: starves one resource at a time in a real cluster, and prints
 * the limit that `scriptorium bench` names. The host must be quiet, or another program becomes the real limit.
 *
 * With `--record`, the reports replace those in test/golden/starved, on which the tests check the diagnosis.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import type { BenchRun } from '../src/tools/bench/run.ts';
import { Cluster, type ClusterOptions, SMALL_SEGMENTS } from '../src/tools/cluster/cluster.ts';
import { LazyDisk } from '../src/tools/cluster/lazy-disk.ts';
import { start } from '../test/cli/program.ts';
import { ControlGroup } from '../test/harness/control-group.ts';
import { ROOT } from '../test/harness/root.ts';
import { temporaryDirectory } from '../test/harness/temporary.ts';

const MIB = 1024 * 1024;
const folder = temporaryDirectory();

function moduleOf(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

const SLOW_MACHINE = moduleOf(
  'slow.mjs',
  `export default () => {
    let sum = 0;
    const read = () => Buffer.from(String(sum));
    return { apply() { for (let at = 0; at < 3e5; at++) sum = (sum * 31 + at) | 0; }, read, snapshot: () => [read()],
      restore([piece]) { sum = Number(Buffer.from(piece)); } };
  };`,
);
const CALLS = moduleOf('calls.mjs', 'export const commands = { work: () => Buffer.alloc(1) };');
/** Simulates an application that keeps the leader's event loop busy. It starts when the process gets SIGURG. */
const BUSY_LOOP = moduleOf(
  'busy.cjs',
  `function work() { for (const end = performance.now() + 10; performance.now() < end; ); setImmediate(work); }
  process.on('SIGURG', work);`,
);

interface Starved {
  readonly options?: ClusterOptions;
  readonly slowDisks?: number;
  /** Once `bench` prints a line that matches, all scribes together may write only `diskMibPerSecond`. */
  readonly diskCappedAt?: RegExp;
  readonly diskMibPerSecond?: number;
  readonly busy?: 'leader' | 'load';
  /** The flags that choose the loads. Default: one heavy load. */
  readonly plan?: readonly string[];
  readonly flags?: readonly string[];
}

const ONE_LOAD = ['--queue-depth', '128', '--seconds', '4', '--warmup-seconds', '2'];
const LOAD_BEGINS = /^0 s {2}/;

/** Runs `bench` on a starved cluster, and returns its report. */
async function bench(starved: Starved): Promise<BenchRun> {
  const { options, slowDisks = 0, diskCappedAt, diskMibPerSecond = 24, busy, plan = ONE_LOAD, flags = [] } = starved;
  const group =
    busy === 'load'
      ? ControlGroup.forProcessor(0.1)
      : diskCappedAt && ControlGroup.forWrites(tmpdir(), diskMibPerSecond * MIB);
  if (typeof group === 'string') throw new Error(group);
  using _removal = { [Symbol.dispose]: () => group?.remove() };
  return await (await Cluster.create({ workers: 1, ...options })).endAfter(async (cluster) => {
    const disks: LazyDisk[] = [];
    try {
      for (const { directory } of cluster.scribes.slice(0, slowDisks)) {
        disks.push(await LazyDisk.mount(directory, `${directory}-synced`));
      }
      await cluster.startAll();
      await cluster.leader();
      for (const disk of disks) disk.setSyncMillis(25);
      const report = join(folder, 'report.json');
      const child = start(
        'bench',
        '--cluster',
        cluster.clusterFile,
        '--out',
        report,
        ...plan,
        ...flags,
        ...(flags.includes('--machine') ? [] : ['--batch', '1']),
      );
      let said = '';
      for (const input of [child.stdout!, child.stderr!])
        createInterface({ input }).on('line', (line) => {
          said += `${line}\n`;
          if (diskCappedAt?.test(line)) for (const { id } of cluster.scribes) group!.add(cluster.process(id).pid);
          if (busy === 'load' && LOAD_BEGINS.test(line)) group!.add(child.pid!);
          if (busy === 'leader' && LOAD_BEGINS.test(line)) cluster.process('w1').kill('SIGURG');
        });
      const [code] = await once(child, 'close');
      assert.equal(code, 0, said);
      return JSON.parse(readFileSync(report, 'utf8'));
    } finally {
      for (const disk of disks) await disk.unmount();
    }
  });
}

const LARGER = ['--block-size', '8192'];
/** Only the cases that starve a disk depend on the number of scribes. */
const ONE_SCRIBE = { scribes: 1, settings: SMALL_SEGMENTS };

const CASES: Readonly<Record<string, Starved>> = {
  'one-slow-disk': { slowDisks: 1 },
  'two-slow-disks': { slowDisks: 2 },
  'capped-disks': { diskCappedAt: /^writing /, flags: LARGER },
  'distant-scribe': { options: { ...ONE_SCRIBE, relayed: true, speed: { delayMillis: 25 } } },
  'narrow-link': { options: { ...ONE_SCRIBE, relayed: true, speed: { bytesPerSecond: 2 * MIB } }, flags: LARGER },
  'busy-leader': { options: ONE_SCRIBE, busy: 'leader' },
  'slow-machine': {
    options: { ...ONE_SCRIBE, machine: SLOW_MACHINE },
    flags: ['--machine', SLOW_MACHINE, '--calls', CALLS, '--allow-random-commands'],
  },
  'starved-load': { options: ONE_SCRIBE, busy: 'load' },
  // The cap is far below what even a slow host writes, or there would be no drop to find.
  'capped-midway': {
    diskCappedAt: /^[4-9] s /,
    diskMibPerSecond: 8,
    plan: ['--sustain', '0.15', '--queue-depth', '16'],
  },
};

/** Returns the report as JSON, without the name of this host and without the samples that only charts use. */
const recordOf = (run: BenchRun): string =>
  JSON.stringify(run, (key, value) => (key === 'samples' && Array.isArray(value) ? [] : value), 1).replaceAll(
    new RegExp(`\\b${hostname()}\\b`, 'g'),
    'host',
  );

const { values, positionals } = parseArgs({ allowPositionals: true, options: { record: { type: 'boolean' } } });
process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} --require "${BUSY_LOOP}"`;
for (const name of positionals.length > 0 ? positionals : Object.keys(CASES)) {
  const run = await bench(CASES[name] ?? assert.fail(`choose among ${Object.keys(CASES).join(', ')}`));
  for (const { limit } of run.answers) if (limit !== null) console.log(`${name}: ${limit.what}`);
  if (values.record) writeFileSync(join(ROOT, 'test/golden/starved', `${name}.json`), `${recordOf(run)}\n`);
}
