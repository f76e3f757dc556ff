/** Damages the files of a scribe, and brings the scribe back. */
import { closeSync, existsSync, fstatSync, openSync, readdirSync, readFileSync, readSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { BLOBS_FOLDER } from '../../storage/blobs/folder.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { until } from '../cluster/until.ts';
import type { Random } from './random.ts';

const SAMPLE_BYTES = 4096;
const ROTTING_DATA_BLOBS = 3;

function blobsIn(directory: string, pattern: RegExp): string[] {
  const folder = join(directory, BLOBS_FOLDER);
  return (existsSync(folder) ? readdirSync(folder) : [])
    .filter((name) => pattern.test(name))
    .map((name) => join(folder, name));
}

const segmentsIn = (directory: string): string[] =>
  readdirSync(directory)
    .filter((name) => name.startsWith('segment-'))
    .map((name) => join(directory, name));

/** Changes a bit of a byte that is not zero: most of a new segment holds nothing yet. Looks until it has found one. */
export function flipBit(directory: string, random: Random): void {
  const paths = segmentsIn(directory);
  while (!flipBitIn(random.pick(paths), random));
}

/** Changes a bit in a few data blobs of named logs, if there are any. Returns in how many. */
export function flipBitsInDataBlobs(directory: string, random: Random): number {
  const paths = blobsIn(directory, /^\d{16}\.blob$/);
  const chosen = new Set(paths.slice(0, ROTTING_DATA_BLOBS).map(() => random.pick(paths)));
  return [...chosen].filter((path) => flipBitIn(path, random)).length;
}

/** Changes a bit wherever `mark` stands. Returns how often that is. */
export function flipMarked(directory: string, mark: Buffer): number {
  let count = 0;
  for (const path of [...segmentsIn(directory), ...blobsIn(directory, /\.blob$/)]) {
    const bytes = readFileSync(path);
    const file = openSync(path, 'r+');
    for (let at = bytes.indexOf(mark); at >= 0; at = bytes.indexOf(mark, at + 1))
      count += writeSync(file, Uint8Array.of(bytes[at]! ^ 1), 0, 1, at);
    closeSync(file);
  }
  return count;
}

/** Returns false if the file has only zeros where this has looked. */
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

/** Resolves to false if the leader reports that the scribe lacks what it has acknowledged (S40), else when it has caught up. */
async function isCounted(cluster: Cluster, id: string): Promise<boolean> {
  const leader = await cluster.leader();
  const commitIndex = (await cluster.workerStatus(leader.id))?.commitIndex ?? 0;
  return await until(`${id} to catch up, or to be reported`, async () => {
    const status = await cluster.scribeStatus(id);
    if (status === undefined) return undefined;
    const alarm = `"disk-went-back","scribeId":"${id}","storageUuid":"${status.storageUuid}"`;
    if (cluster.workers.some((worker) => cluster.process(worker.id).output.includes(alarm))) return false;
    return status.durableIndex > commitIndex ? true : undefined;
  });
}

/** Starts a scribe again while clients write. It gets a blank disk if it refuses its own, or if the leader does. */
export async function restartOrReplace(cluster: Cluster, id: string): Promise<'restarted' | 'replaced'> {
  await cluster.process(id).killHard();
  const hasStarted = await cluster.startScribe(id).then(
    () => true,
    () => false,
  );
  if (hasStarted && (await isCounted(cluster, id))) return 'restarted';
  await cluster.replaceDisk(id);
  return 'replaced';
}
