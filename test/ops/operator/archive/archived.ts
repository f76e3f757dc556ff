/** Helpers for tests of restores. They archive the log of a real cluster, and start new clusters from archives. */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { type Batch, type EntryId, lastIndex, ORIGIN } from '../../../../src/core/types.ts';
import { splitAddress } from '../../../../src/net/address.ts';
import { freePorts } from '../../../../src/net/free-ports.ts';
import { readClusterLog } from '../../../../src/net/rpc/log-reader.ts';
import { readBundles } from '../../../../src/net/rpc/objects.ts';
import { readSnapshotBlobs } from '../../../../src/net/rpc/snapshots.ts';
import { MAX_BUNDLE_BYTES } from '../../../../src/node/machine/programs/stored-bundle.ts';
import { Archive } from '../../../../src/ops/archive/archive.ts';
import type { ArchiveKey } from '../../../../src/ops/archive/format/key.ts';
import { openStore } from '../../../../src/ops/archive/store/open.ts';
import type { RestoreOptions } from '../../../../src/ops/operator/archive/restore.ts';
import { type ClusterFile, createCluster } from '../../../../src/ops/operator/files/cluster-file.ts';
import { restoreCluster } from '../../../../src/ops/operator/offline/new-cluster.ts';
import type { WorkerNodeOptions } from '../../../../src/start-worker.ts';
import { createRig } from '../../../harness/cluster.ts';
import { makeCluster } from '../../../harness/formatted.ts';
import { temporaryDirectory } from '../../../harness/temporary.ts';
import { SEGMENT_BYTES } from '../../../storage/temporary.ts';

const HOST = '127.0.0.1';
export const FORMAT = { segmentBytes: SEGMENT_BYTES };
export const LIST = { module: new URL('../../../node/machine/machines/list.js', import.meta.url) };

export async function newCluster(): Promise<ClusterFile> {
  const [port] = await freePorts(1);
  return createCluster([{ scribeId: 'a', address: `${HOST}:${port}` }]);
}

export async function startCluster(
  context: TestContext,
  cluster: ClusterFile,
  root: string,
  more: Partial<WorkerNodeOptions> = {},
) {
  const rig = await createRig(context);
  rig.file = cluster;
  const scribe = await rig.startScribe(0, { directory: join(root, 'a'), ...splitAddress(cluster.scribes[0]!.address) });
  const worker = await rig.startWorker('w1', { machine: LIST, ...more });
  const write = async (text: string): Promise<number> =>
    (await worker.propose(Buffer.from(text), { deadlineMillis: 600_000 })).index;
  return { where: rig.contacts, scribe, worker, address: worker.address, write, stop: () => rig.stopAll() };
}

/** Starts a cluster that is archived only when the test calls `segment` or `snapshot`, so the test sets the bounds. */
export async function archivedCluster(context: TestContext, key: ArchiveKey | null = null) {
  const cluster = await newCluster();
  const root = temporaryDirectory();
  const url = temporaryDirectory();
  await makeCluster(root, cluster, FORMAT);
  const running = await startCluster(context, cluster, root);
  const { where, worker } = running;
  const archive = new Archive(openStore(url), cluster.clusterId, key);
  let last: EntryId = ORIGIN;
  /** Writes one segment, up to the batch with the entry `until`. */
  async function segment(until: number): Promise<readonly Batch[]> {
    const batches: Batch[] = [];
    for await (const batch of readClusterLog(where, where.scribes, last, { until })) batches.push(batch);
    for (const { codeUpgrade } of batches)
      if (codeUpgrade !== undefined)
        for await (const bundle of readBundles(where, where.scribes, codeUpgrade.to.hash, MAX_BUNDLE_BYTES))
          await archive.putBundle(codeUpgrade.to.hash, bundle);
    await archive.putSegment({ batches, dataBlobs: [] });
    last = { index: lastIndex(batches.at(-1)!), term: batches.at(-1)!.term };
    return batches;
  }
  async function snapshot(compact = false): Promise<number> {
    const taken = await worker.takeSnapshot({ compact });
    const head = { snapshot: taken, dataBlobs: { through: 0, live: [] } };
    await archive.putSnapshot(head, (chunks) => readSnapshotBlobs(where, where.scribes, taken, chunks));
    return taken.id.index;
  }
  return { ...running, archive, url, segment, snapshot };
}

export async function restore(archive: Archive, options: RestoreOptions = {}, root = temporaryDirectory()) {
  return { root, ...(await restoreCluster(root, await newCluster(), archive, { format: FORMAT, ...options })) };
}

/** The files in a folder of an archive, oldest first. */
export const filesOf = ({ url }: Archive, folder: string): string[] =>
  readdirSync(join(url, folder))
    .sort()
    .map((name) => join(url, folder, name));

export function damage(path: string): void {
  const bytes = readFileSync(path);
  bytes[bytes.length - 6]! ^= 1;
  writeFileSync(path, bytes);
}
