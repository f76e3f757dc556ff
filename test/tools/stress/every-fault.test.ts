/**
 * Makes a stress run with each kind of workload and of cluster, under every fault that it has. A run ends when each
 * of its faults has been injected once. That takes many minutes, so a commit makes one of the runs, with a few faults.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { noLazyDisk } from '../../../src/tools/cluster/lazy-disk.ts';
import { faultsFor } from '../../../src/tools/stress/faults.ts';
import type { OwnClusterOptions } from '../../../src/tools/stress/own-cluster.ts';
import { Random } from '../../../src/tools/stress/random.ts';
import { openRecords } from '../../../src/tools/stress/records/workload.ts';
import { runStress } from '../../../src/tools/stress/run.ts';
import { openPacedStore } from '../../../src/tools/stress/store-workload.ts';
import { rotation } from '../../harness/rotation.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { archiveFaultsFor, startWithArchive } from './archive/target.ts';
import { LOG_CLUSTER, LOG_WORKLOADS } from './logs/workloads.ts';

const { seed } = rotation;
/** Records per second. A light load leaves the processors to the servers that restart. */
const RATE = 100;

const FAULTS_FOR_A_COMMIT = 3;

function chooseFaults(isEmbedded: boolean, needed: readonly string[] = []): string[] {
  const all = [...faultsFor(isEmbedded), ...archiveFaultsFor(isEmbedded)];
  if (!rotation.hasCommit) return all;
  const random = new Random(seed);
  return [...new Set([...needed, ...Array.from({ length: FAULTS_FOR_A_COMMIT }, () => random.pick(all))])];
}

/**
 * Makes a run, which must be valid: of the records and the store if the cluster `hasRecords`, and otherwise of the
 * workloads of named logs. Each of the named figures must be above zero.
 * @param needed - The faults without which those figures would be zero.
 */
async function stress(
  cluster: Partial<OwnClusterOptions>,
  figures: readonly string[],
  needed?: readonly string[],
): Promise<void> {
  const run = { seed, directory: temporaryDirectory() };
  const chosen = chooseFaults(cluster.isEmbedded === true, needed);
  const records = { seed, rate: RATE, blockSizes: [256, 65_536], queueDepth: 256, compressibility: 0 };
  const { verdict, report, faults, stats } = await runStress(await startWithArchive(chosen, { ...run, ...cluster }), {
    ...run,
    workloads: cluster.hasRecords ? [openPacedStore] : LOG_WORKLOADS,
    ...(cluster.hasRecords && { load: (context) => openRecords({ ...records, bytesPerScribe: 2 ** 30 }, context) }),
  });
  assert.equal(verdict, 'valid', `${report}\n${JSON.stringify(stats)}`);
  assert.deepEqual(new Set(faults.map(({ name }) => name)), new Set(chosen));
  for (const what of figures) assert.ok(stats[what]! > 0, `${what}: ${JSON.stringify(stats)}`);
}

const OF_LOGS = ['streams: messages read live', 'groups: delivered again', 'groups: handled by work'];
const OF_ARCHIVE = [
  'data blobs written, at least',
  'archive: objects harmed for good',
  'archive: entries restored, at least',
];
const OF_NODES = ['calls answered through the applications'];

const RUNS: Readonly<Record<string, () => Promise<void>>> = {
  'records and the store on servers with TLS': () => stress({ hasRecords: true, hasCertificates: true }, []),
  'streams, groups and a typed machine on servers': () =>
    stress(LOG_CLUSTER, [...OF_LOGS, ...OF_ARCHIVE], ['kill-all', 'archive-cut']),
  'records and the store on embedded nodes': () => stress({ hasRecords: true, isEmbedded: true }, OF_NODES),
  'streams, groups and a typed machine on embedded nodes': () => stress({ ...LOG_CLUSTER, isEmbedded: true }, OF_NODES),
};

for (const [name, run] of rotation.shareOf(Object.entries(RUNS), ([name]) => name))
  test(`${name} stay valid under faults`, { skip: noLazyDisk() ?? false }, run);
