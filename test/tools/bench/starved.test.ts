/**
 * Starves one resource at a time in a real cluster, and tests that `bench` names it as the limit. A wrong name fails,
 * and so do too many answers of "cannot be told". A soak runs the search for the highest rate, and other tiers run one
 * heavy load. No test of equal priority may run at the same time, because that test would become the real limit.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { describe, type TestContext, test } from 'node:test';
import type { Limit } from '../../../src/tools/bench/limit.ts';
import type { BenchRun } from '../../../src/tools/bench/run.ts';
import { failureOf, warningsOf } from '../../../src/tools/bench/summary.ts';
import { Cluster, type ClusterOptions, SMALL_SEGMENTS } from '../../../src/tools/cluster/cluster.ts';
import { LazyDisk, noLazyDisk } from '../../../src/tools/cluster/lazy-disk.ts';
import { start } from '../../cli/program.ts';
import { ControlGroup } from '../../harness/control-group.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { budget } from '../../harness/tier.ts';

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
  readonly flags?: readonly string[];
}

const LOAD_BEGINS = /^0 s {2}/;

/** Runs `bench` on a starved cluster. Skips the test and returns null if this machine cannot starve the resource. */
async function bench(context: TestContext, starved: Starved, plan: readonly string[]): Promise<BenchRun | null> {
  const { options, slowDisks = 0, diskCappedAt, diskMibPerSecond = 24, busy, flags = [] } = starved;
  const group =
    busy === 'load'
      ? ControlGroup.forProcessor(0.1)
      : diskCappedAt && ControlGroup.forWrites(tmpdir(), diskMibPerSecond * MIB);
  if (typeof group === 'string') return context.skip(group) ?? null;
  context.after(() => group?.remove());
  return await (await Cluster.create({ workers: 1, ...options })).endAfter(async (cluster) => {
    const disks: LazyDisk[] = [];
    try {
      for (const { directory } of cluster.scribes.slice(0, slowDisks)) {
        renameSync(directory, `${directory}-synced`);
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
      assert.ok(code === 0 || code === 5, said);
      const run: BenchRun = JSON.parse(readFileSync(report, 'utf8'));
      // A starved cluster may miss the p99 at every rate.
      if (code === 5) assert.match(failureOf(run)!.value, /No rate within/, said);
      return run;
    } finally {
      for (const disk of disks) await disk.unmount();
    }
  });
}

const LARGER = ['--block-size', '8192'];
/** Only the cases that starve a disk depend on the number of scribes. */
const ONE_SCRIBE = { scribes: 1, format: SMALL_SEGMENTS };

const CASES: readonly (readonly [string, Starved, ...Limit['kind'][]])[] = [
  // A quorum does not need that disk, so any of the usual limits is right.
  ['a slow disk on one scribe', { slowDisks: 1 }, 'processors', 'load', 'leader', 'snapshots', 'disk-latency'],
  ['a slow disk on two scribes', { slowDisks: 2 }, 'disk-latency'],
  ['capped disk bandwidth', { diskCappedAt: /^writing /, flags: LARGER }, 'disk-bandwidth'],
  ['delay', { options: { ...ONE_SCRIBE, relayed: true, speed: { delayMillis: 25 } } }, 'link-latency'],
  [
    'a narrow link',
    { options: { ...ONE_SCRIBE, relayed: true, speed: { bytesPerSecond: 2 * MIB } }, flags: LARGER },
    'link-bandwidth',
  ],
  ['a busy leader', { options: ONE_SCRIBE, busy: 'leader' }, 'leader'],
  [
    'a slow apply',
    {
      options: { ...ONE_SCRIBE, machine: SLOW_MACHINE },
      flags: ['--machine', SLOW_MACHINE, '--calls', CALLS, '--allow-random-commands'],
    },
    'machine',
  ],
  ['a starved load generator', { options: ONE_SCRIBE, busy: 'load' }, 'load'],
];

describe('bench names the limit', { skip: noLazyDisk() ?? false }, () => {
  process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} --require "${BUSY_LOOP}"`;
  const plan = budget(['--queue-depth', '128', '--seconds', '2', '--warmup-seconds', '1'], ['--seconds', '30']);
  const untold: string[] = [];

  for (const [name, starved, ...right] of CASES)
    test(`under ${name}`, async (context) => {
      const run = await bench(context, starved, plan);
      if (run === null) return;
      for (const { name, value, limit } of run.answers)
        if (limit) context.diagnostic(`${name}: ${Math.round(value)}; ${limit.what}`);
      const { kind, what } = run.answers.find(({ unit }) => unit === 'writes/s')!.limit!;
      if (kind === 'unknown') untold.push(`${name}: ${what}`);
      else assert.ok(right.includes(kind), what);
      if (starved.slowDisks !== 1) return;
      assert.doesNotMatch(what, /\b(at|disk of) a\b/);
      assert.match(warningsOf(run).join(), /The disk of a on .* only when another/);
    });

  test('in most of the cases above', () => assert.ok(untold.length <= budget(3, 1), untold.join('\n')));

  test('and the time of the drop when a disk is throttled midway', async (context) => {
    // The cap is far below what even a slow host writes, or there would be no drop to find.
    const starved = { diskCappedAt: /^[4-9] s /, diskMibPerSecond: 8 };
    const run = await bench(context, starved, ['--sustain', '0.15', '--queue-depth', '16']);
    if (run === null) return;
    const [before, after] = run.answers.filter(({ unit }) => unit === 'bytes/s');
    const told = JSON.stringify([run.sustained?.dropSecond, before, after]);
    context.diagnostic(told);
    assert.ok([3, 4, 5].includes(run.sustained?.dropSecond ?? 0), told);
    assert.ok(after!.value < before!.value / 2, told);
    assert.ok(['disk-bandwidth', 'unknown'].includes(after!.limit!.kind), told);
  });
});
