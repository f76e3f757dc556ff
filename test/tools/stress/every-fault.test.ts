/**
 * Runs `scriptorium stress` with each kind of workload and of cluster, under every fault that it has. A run ends when each
 * of its faults has been injected once. That takes many minutes, so a commit makes one of the runs, with a few faults.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { noLazyDisk } from '../../../src/tools/cluster/lazy-disk.ts';
import { type FaultName, faultsFor } from '../../../src/tools/stress/faults.ts';
import { startOwnCluster } from '../../../src/tools/stress/own-cluster.ts';
import { Random } from '../../../src/tools/stress/random.ts';
import { openRecords } from '../../../src/tools/stress/records/workload.ts';
import { runStress, type StressResult } from '../../../src/tools/stress/run.ts';
import { openPacedStore } from '../../../src/tools/stress/store-workload.ts';
import { succeed } from '../../cli/program.ts';
import { rotation } from '../../harness/rotation.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

const { seed } = rotation;
/** Records per second. A light load leaves the processors to the servers that restart. */
const RATE = 100;

const FAULTS_FOR_A_COMMIT = 3;

function chooseFaults(isEmbedded: boolean, needed: readonly FaultName[] = []): FaultName[] {
  const all = faultsFor(isEmbedded);
  if (!rotation.hasCommit) return all;
  const random = new Random(seed);
  return [...new Set([...needed, ...Array.from({ length: FAULTS_FOR_A_COMMIT }, () => random.pick(all))])];
}

/**
 * Runs the command, which must find the cluster valid. Each of the named figures must be above zero.
 * @param needed - The faults without which those figures would be zero.
 */
async function stress(
  workloads: string,
  isEmbedded: boolean,
  figures: readonly string[],
  needed?: readonly FaultName[],
): Promise<void> {
  const out = join(temporaryDirectory(), 'results');
  const faults = chooseFaults(isEmbedded, needed);
  const flags = ['--seed', String(seed), '--faults', faults.join(), '--workloads', workloads, '--out-dir', out];
  if (workloads.includes('records')) flags.push('--rate', String(RATE));
  const stdout = await succeed('stress', ...flags, ...(isEmbedded ? ['--embedded'] : []));
  const result: StressResult & { figures: Record<string, number> } = JSON.parse(
    readFileSync(join(out, 'timeline.json'), 'utf8'),
  );
  assert.deepEqual(new Set(result.faults.map(({ name }) => name)), new Set(faults));
  for (const what of figures) assert.ok(result.figures[what]! > 0, `${what}: ${stdout}`);
}

async function stressWithTls(): Promise<void> {
  const run = { seed, directory: temporaryDirectory() };
  const chosen = chooseFaults(false);
  const target = await startOwnCluster({ ...run, faults: chosen, hasCertificates: true, hasRecords: true });
  const records = { seed, rate: RATE, blockSizes: [256, 65_536], queueDepth: 256, compressibility: 0 };
  const { verdict, report, faults } = await runStress(target, {
    ...run,
    workloads: [openPacedStore],
    load: (context) => openRecords({ ...records, bytesPerScribe: 2 ** 30 }, context),
  });
  assert.equal(verdict, 'valid', report);
  assert.deepEqual(new Set(faults.map(({ name }) => name)), new Set(chosen));
}

const OF_LOGS = ['streams: messages read live', 'groups: delivered again', 'groups: handled by work'];
const OF_ARCHIVE = [
  'packs written, at least',
  'archive: objects harmed for good',
  'archive: entries restored, at least',
];
const OF_NODES = ['calls answered through the applications'];

const RUNS: Readonly<Record<string, () => Promise<void>>> = {
  'records and the store on servers with TLS': stressWithTls,
  'streams, groups and a typed machine on servers': () =>
    stress('streams,groups,typed', false, [...OF_LOGS, ...OF_ARCHIVE], ['kill-all', 'archive-cut']),
  'records and the store on embedded nodes': () => stress('records,store', true, OF_NODES),
  'streams, groups and a typed machine on embedded nodes': () => stress('streams,groups,typed', true, OF_NODES),
};

for (const [name, run] of rotation.shareOf(Object.entries(RUNS), ([name]) => name))
  test(`${name} stay valid under faults`, { skip: noLazyDisk() ?? false }, run);
