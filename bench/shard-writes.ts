/**
 * `npm run bench -- shard-writes [MEBIBYTES] [CASE]` measures how many bytes a scribe writes to its disk for one byte of
 * a large record. Shards mix their records in the journal's segments. If the records then expire at different times,
 * compaction may write the survivors a second time.
 *
 * One scribe and the workers run in this process, on the system's temporary folder. The bytes are those that the kernel
 * counts for the process. Beside the log and the copies, they include small files, and the zeros with which an idle
 * journal fills new segments. On a busy host, the journal is idle more often, and writes more zeros.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { NamedLogs } from '../src/apps/logs/client/named-logs.ts';
import { NAMED_LOGS } from '../src/apps/logs/module.ts';
import { Rig } from '../src/apps/testing/rig.ts';
import { pause } from '../src/base/clock.ts';
import { Client } from '../src/node/client/client.ts';
import { createMachine } from '../src/ops/operator/control/machines.ts';
import { formatScribe } from '../src/ops/operator/files/cluster-file.ts';

const MEBIBYTE = 1024 * 1024;
const RECORD = randomBytes(MEBIBYTE / 2);
const TOTAL_BYTES = Number(process.argv[2] ?? 1536) * MEBIBYTE;
const SEGMENT_BYTES = 16 * MEBIBYTE;
/** The run is short, so segments, data blobs and the log between snapshots are all smaller than by default. */
const WORKER = { machine: NAMED_LOGS, electionTimeoutMillis: 5000, snapshotLogBytes: MEBIBYTE, retainLogBytes: 0 };

/** For each shard, the share of its records that it keeps. The oldest records go first. */
const CASES: Record<string, readonly number[]> = {
  'one-shard': [1 / 4],
  steps: [1, 2, 3, 4, 5, 6, 7, 8].map((step) => step / 16),
  'half-for-ever': [1, 1, 1, 1, 1 / 16, 1 / 16, 1 / 16, 1 / 16],
  'one-for-ever': [1, 1 / 16, 1 / 16, 1 / 16, 1 / 16, 1 / 16, 1 / 16, 1 / 16],
};

const writtenBytes = (): number => Number(/^write_bytes: (\d+)/m.exec(readFileSync('/proc/self/io', 'latin1'))![1]);

/** The size of the files that hold records: segments in use, kept segments and blobs. */
const storedBytes = (directory: string): number =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.(log|blob)$/.test(name))
    .reduce((sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0), 0);

/** Notes the size of each data blob that has a file of its own. With large records, only compaction writes these. */
function noteCopies(directory: string, sizes: Map<string, number>): void {
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' }))
    if (/\/\d{16}\.blob$/.test(name) && !sizes.has(name))
      sizes.set(name, statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0);
}

async function connect(rig: Rig, shard: number): Promise<Client> {
  const worker = await rig.startWorker(`w${shard}`, { ...WORKER, shard });
  const client = await Client.connect({ workers: [worker.address], shard });
  await client.ready({ deadlineMillis: 60_000 });
  return client;
}

async function measure(name: string, shares: readonly number[]): Promise<void> {
  const rig = await Rig.create();
  const clients: Client[] = [];
  const copies = new Map<string, number>();
  const sampling = setInterval(() => existsSync(rig.pathOf('s0')) && noteCopies(rig.pathOf('s0'), copies), 200);
  try {
    await formatScribe(rig.file, 's0', rig.pathOf('s0'), { segmentBytes: SEGMENT_BYTES });
    const scribe = await rig.startScribe(0, { allowBuffered: false });
    clients.push(await connect(rig, 0));
    if (shares.length > 1) {
      await createMachine({ ...rig.contacts, workers: [] }, { name: 'logs', shards: shares.length });
      clients.push(...(await Promise.all(shares.map((_, position) => connect(rig, position + 1)))));
    }
    const logs = clients.slice(-shares.length).map((client) => new NamedLogs(client).log('records'));
    const records = Math.floor(TOTAL_BYTES / RECORD.length / shares.length);
    const before = { all: writtenBytes(), journal: scribe.status().written.bytes };
    for (const [position, log] of logs.entries())
      await log.setRetention({ maxBytes: Math.ceil(shares[position]! * records) * (RECORD.length + 1024) });
    for (let count = 0; count < records; count++) await Promise.all(logs.map((log) => log.append(RECORD)));
    // Deletion and compaction lag behind the appends, and their writes must count too.
    for (let last = 0; writtenBytes() - last > MEBIBYTE; await pause(2500)) last = writtenBytes();
    const recordBytes = records * shares.length * RECORD.length;
    const liveBytes = shares.reduce((sum, share) => sum + share * records * RECORD.length, 0);
    const all = ((writtenBytes() - before.all) / recordBytes).toFixed(2);
    const journal = ((scribe.status().written.bytes - before.journal) / recordBytes).toFixed(2);
    const space = (storedBytes(rig.pathOf('s0')) / liveBytes).toFixed(2);
    const copied = ([...copies.values()].reduce((sum, bytes) => sum + bytes, 0) / recordBytes).toFixed(2);
    const written = `${all} bytes written for one (log ${journal}, copies of data blobs ${copied})`;
    console.log(`${name}: ${written}; ${space} bytes stored for a live one`);
  } finally {
    clearInterval(sampling);
    await Promise.all(clients.map((client) => client.close()));
    await rig.close();
  }
}

for (const [name, shares] of Object.entries(CASES)) if (name === (process.argv[3] ?? name)) await measure(name, shares);
