/**
 * `npm run bench -- sick-scribe [SECONDS]` compares the cost of a stalled or full scribe with the cost of a dead one.
 * Three clusters take writes at the same time, so that all meet the same conditions on the host. Needs root. Exits
 * with 1 if a target is missed.
 */
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { encodeCommand } from '../src/apps/kv/format.ts';
import { Client } from '../src/node/client/client.ts';
import { Cluster, SMALL_SEGMENTS } from '../src/tools/cluster/cluster.ts';
import { LoopDisk } from '../test/harness/loop-disk.ts';

const SECONDS = Number(process.argv[2] ?? 120);
const MEBIBYTE = 1024 * 1024;
const BOUND_MEBIBYTES = 64;
const MIN_RATE = 0.8;
const MAX_LOG = 2;
const CALLERS = 16;
/** With this many keys, the state has 8 MiB. */
const KEYS = 2048;
const VALUE = Buffer.alloc(4096, 'x');

const FAULTS = {
  dead: (cluster: Cluster) => cluster.process('c').killHard(),
  stalled: (cluster: Cluster) => cluster.process('c').kill('SIGSTOP'),
  full: (_: Cluster, disk: LoopDisk) => disk.fill('ballast'),
};

/** Starts a cluster whose scribe c has a small disk of its own, and injects the named fault into this scribe. */
async function prepare(name: keyof typeof FAULTS) {
  const workerFlags = ['--snapshot-log-mib', String(BOUND_MEBIBYTES)];
  const cluster = await Cluster.create({ workers: 2, settings: SMALL_SEGMENTS, workerFlags });
  const disk = LoopDisk.create(join(cluster.directory, 'c.disk'), 128);
  cluster.moveTo('c', join(disk.path, 'c'));
  await cluster.startAll();
  const client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
  await client.ready({ deadlineMillis: 30_000 });
  await FAULTS[name](cluster, disk);
  return { name, cluster, disk, client, writes: 0, logBytes: 0 };
}

async function measure(subject: Awaited<ReturnType<typeof prepare>>, signal: AbortSignal): Promise<void> {
  const write = async (): Promise<void> => {
    while (!signal.aborted) {
      const command = encodeCommand([Buffer.from('set'), Buffer.from(String(subject.writes++ % KEYS)), VALUE]);
      await subject.client.propose(command, { deadlineMillis: 60_000 });
    }
  };
  const watch = async (): Promise<void> => {
    for (; !signal.aborted; await pause(250))
      subject.logBytes = Math.max(subject.logBytes, (await subject.cluster.scribeStatus('a'))?.logBytes ?? 0);
  };
  await Promise.all([watch(), ...Array.from({ length: CALLERS }, write)]);
}

const subjects = [await prepare('dead'), await prepare('stalled'), await prepare('full')];
try {
  console.log(`writing for ${SECONDS} s, with a snapshot after each ${BOUND_MEBIBYTES} MiB`);
  const signal = AbortSignal.timeout(SECONDS * 1000);
  await Promise.all(subjects.map((subject) => measure(subject, signal)));
  for (const { name, writes, logBytes } of subjects) {
    const rate = writes / subjects[0]!.writes;
    const log = logBytes / MEBIBYTE / BOUND_MEBIBYTES;
    const written = `${Math.round((writes * VALUE.length) / MEBIBYTE)} MiB written`;
    console.log(`${name}: ${written}, ${rate.toFixed(2)} × dead; the log had up to ${log.toFixed(2)} × its bound`);
    if (rate < MIN_RATE || log > MAX_LOG) process.exitCode = 1;
  }
  console.log(`targets: at least ${MIN_RATE} × dead, and at most ${MAX_LOG} × the bound`);
} finally {
  for (const { cluster, disk, client } of subjects) {
    await client.close();
    await cluster.process('c').killHard();
    disk.remove();
    await cluster.end();
  }
}
