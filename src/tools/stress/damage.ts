/** Simulates bit rot in the files of a scribe, and restarts or replaces the scribe afterwards. */
import { closeSync, existsSync, fstatSync, openSync, readdirSync, readSync, writeSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { BLOBS_FOLDER, shardsAmong } from '../../storage/blobs/folder.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { until } from '../cluster/until.ts';
import type { Random } from './random.ts';

const SAMPLE_BYTES = 4096;
const ROTTING_DATA_BLOBS = 3;

function blobsIn(directory: string, pattern: RegExp): string[] {
  const blobs = join(directory, BLOBS_FOLDER);
  if (!existsSync(blobs)) return [];
  return shardsAmong(readdirSync(blobs))
    .map((shard) => (shard === 0 ? blobs : join(blobs, String(shard))))
    .flatMap((folder) => readdirSync(folder).flatMap((name) => (pattern.test(name) ? join(folder, name) : [])));
}

const segmentsIn = (directory: string): string[] =>
  readdirSync(directory)
    .filter((name) => name.startsWith('segment-'))
    .map((name) => join(directory, name));

/** Flips one bit in a segment of the journal. It picks a non-zero byte, because most of a new segment is unused. */
export function flipBit(directory: string, random: Random): void {
  const paths = segmentsIn(directory);
  while (!flipBitIn(random.pick(paths), random));
}

/** Flips one bit in each of a few data blobs. Returns the number of data blobs that were changed. */
export function flipBitsInDataBlobs(directory: string, random: Random): number {
  const paths = blobsIn(directory, /^\d{16}\.blob$/);
  const chosen = new Set(paths.slice(0, ROTTING_DATA_BLOBS).map(() => random.pick(paths)));
  return [...chosen].filter((path) => flipBitIn(path, random)).length;
}

/** Flips one bit in every occurrence of `mark` in the blobs of snapshots. Returns the number of occurrences. */
export async function flipMarked(directory: string, mark: Buffer): Promise<number> {
  let count = 0;
  for (const path of blobsIn(directory, /^[\da-f]{64}\.blob$/)) {
    const bytes = await readFile(path);
    const file = openSync(path, 'r+');
    for (let at = bytes.indexOf(mark); at >= 0; at = bytes.indexOf(mark, at + 1))
      count += writeSync(file, Uint8Array.of(bytes[at]! ^ 1), 0, 1, at);
    closeSync(file);
  }
  return count;
}

/** Flips one bit of a non-zero byte in a random page of the file. Returns false if that page holds only zeros. */
function flipBitIn(path: string, random: Random): boolean {
  const file = openSync(path, 'r+');
  try {
    const start = SAMPLE_BYTES * random.integer(0, Math.max(1, Math.floor(fstatSync(file).size / SAMPLE_BYTES)));
    const bytes = Buffer.alloc(SAMPLE_BYTES);
    readSync(file, bytes, 0, SAMPLE_BYTES, start);
    const used = [...bytes.keys()].filter((at) => bytes[at] !== 0);
    if (used.length === 0) return false;
    const at = random.pick(used);
    bytes[at]! ^= 1 << random.integer(0, 8);
    writeSync(file, bytes, at, 1, start + at);
    return true;
  } finally {
    closeSync(file);
  }
}

/**
 * Waits to see whether the leader still counts a restarted scribe in its quorums. Resolves to true when the scribe has
 * caught up. Resolves to false if the leader reports that the scribe has lost entries that it had acknowledged (S40).
 */
async function isCounted(cluster: Cluster, id: string): Promise<boolean> {
  const leader = await cluster.leader();
  const commitIndex = (await cluster.workerStatus(leader.id))?.commitIndex ?? 0;
  return await until(`${id} to catch up, or to be reported`, async () => {
    const status = await cluster.scribeStatus(id);
    if (status === undefined) return undefined;
    const alarm = `"disk-went-back","scribeId":"${status.scribeId}","storageUuid":"${status.storageUuid}"`;
    if (cluster.workers.some((worker) => cluster.process(worker.id).output.includes(alarm))) return false;
    return status.durableIndex > commitIndex ? true : undefined;
  });
}

/**
 * Restarts a scribe whose disk may be damaged. If the scribe does not start, or the leader rejects its disk, the scribe
 * gets a blank disk. Clients must keep writing during this call, because it waits for the scribe to store a new entry.
 */
export async function restartOrReplace(cluster: Cluster, id: string): Promise<'restarted' | 'replaced'> {
  await cluster.process(id).killHard();
  const hasStarted = await cluster.startScribe(id).then(
    () => true,
    () => false,
  );
  if (hasStarted && !(await cluster.inEachShard(() => isCounted(cluster, id))).includes(false)) return 'restarted';
  await cluster.replaceDisk(id);
  return 'replaced';
}
