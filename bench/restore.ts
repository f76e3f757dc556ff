/**
 * `npm run bench -- restore [MIB]` measures how fast a new worker restores a snapshot from three scribes, from its
 * start until it has the state. The baseline is the work that any restore must do: copying and hashing the bytes.
 */
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { encodeTransaction } from '../src/apps/kv/format.ts';
import { pause } from '../src/base/clock.ts';
import { median } from '../src/base/statistics.ts';
import { requestSnapshot } from '../src/net/rpc/snapshots.ts';
import { ANYBODY, connectTo, statusOver } from '../src/net/rpc/status-queries.ts';
import { Client } from '../src/node/client/client.ts';
import { Cluster, type ClusterOptions } from '../src/tools/cluster/cluster.ts';
import { sha256 } from '../src/wire/objects.ts';
import { SNAPSHOT_BLOCK_BYTES, type Snapshot } from '../src/wire/snapshot.ts';

const MEBIBYTE = 1024 * 1024;
const ROUNDS = 3;
const POLL_MILLIS = 40;
const LONG_WAIT = { responseTimeoutMillis: 60_000 };
const VALUE = randomBytes(1024);
/** Each command adds about this many bytes to the state. */
const COMMAND_BYTES = 64 * VALUE.length;

const KEEPER = `export default () => {
  let kept = [];
  return {
    apply: (command) => void kept.push(new Uint8Array(command)),
    read: () => Buffer.from(String(kept.length)),
    snapshot: () => kept,
    restore: (pieces) => void (kept = [...pieces]),
  };
};`;

function writeKeeper(directory: string): string {
  const path = join(directory, 'keeper.mjs');
  writeFileSync(path, KEEPER);
  return path;
}

function commandOf(number: number): Buffer {
  const keys = Array.from({ length: COMMAND_BYTES / VALUE.length }, (_, key) => Buffer.from(`${number}:${key}`));
  return encodeTransaction(keys.map((key) => [Buffer.from('SET'), key, VALUE]));
}

async function fill(address: string, bytes: number): Promise<Snapshot> {
  const client = await Client.connect({ workers: [address] });
  let next = 0;
  const write = async (): Promise<void> => {
    while (next * COMMAND_BYTES < bytes) await client.propose(commandOf(next++));
  };
  await Promise.all(Array.from({ length: 8 }, write)).finally(() => client.close());
  const link = await connectTo(address, ANYBODY, LONG_WAIT);
  return await requestSnapshot(link).finally(() => link.close());
}

async function restoreMillis(cluster: Cluster, { id }: Snapshot): Promise<number> {
  const worker = cluster.workers[0]!;
  await cluster.process(worker.id).stop();
  await cluster.startWorker(worker.id);
  const since = performance.now();
  const link = await connectTo(worker.address, ANYBODY, LONG_WAIT);
  for (;;) {
    const status = await statusOver(link);
    if ('appliedIndex' in status && status.appliedIndex >= id.index) break;
    await pause(POLL_MILLIS);
  }
  link.close();
  return performance.now() - since;
}

function bareMillis({ blocks }: Snapshot): number {
  const block = randomBytes(SNAPSHOT_BLOCK_BYTES);
  const since = performance.now();
  for (const copy of Array.from({ length: blocks }, () => Buffer.from(block))) sha256(copy);
  return performance.now() - since;
}

const mebibytes = Number(process.argv[2] ?? 256);
if (!Number.isSafeInteger(mebibytes) || mebibytes < 1) throw new Error('the size is a whole number of MiB from 1');

const MACHINES: Record<string, ClusterOptions> = {
  'pieces of 64 KiB that are kept': { machine: writeKeeper },
  'key-value store, values of 1 KiB': {},
};
for (const [name, options] of Object.entries(MACHINES))
  await Cluster.with({ ...options, workers: 1, workerFlags: ['--snapshot-log-mib', '0'] }, async (cluster) => {
    const snapshot = await fill(cluster.workers[0]!.address, mebibytes * MEBIBYTE);
    const restores: number[] = [];
    const bare: number[] = [];
    for (let round = 0; round < ROUNDS; round += 1) {
      restores.push(await restoreMillis(cluster, snapshot));
      bare.push(bareMillis(snapshot));
    }
    const rateOf = (millis: number[]): number => (1000 * snapshot.bytes) / MEBIBYTE / median(millis)!;
    const ours = rateOf(restores);
    const limit = rateOf(bare);
    const beside = `${(ours / limit).toFixed(2)} × hashing and copying alone (${limit.toFixed(0)} MiB/s)`;
    console.log(`${name}: ${ours.toFixed(0)} MiB/s, ${beside}`);
  });
