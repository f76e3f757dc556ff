/**
 * `npm run e2e -- archive [folder|minio|seaweedfs] [seconds away] [restores]`: a cluster under load archives, encrypted, to a
 * store that fails (for 60 s); then all its servers are destroyed, and it is restored to its end and to 20 random indexes. Prints
 * its figures, and exits with 1 if one misses its bar.
 */
import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { Client } from '../../../src/node/client/client.ts';
import { createKeyFile } from '../../../src/ops/archive/key-file.ts';
import type { Verified } from '../../../src/ops/operator/archive/verify.ts';
import { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { scriptorium } from '../../../src/tools/cluster/command.ts';
import { scratchDirectory } from '../../../src/tools/cluster/scratch.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { S3_KINDS } from '../../harness/s3-server.ts';
import { ChainLoad } from './chain-load.ts';
import { type Condition, failingBucket, failingFolder } from './failing-store.ts';

const [kind = 'folder', ...numbers] = process.argv.slice(2);
const [AWAY_SECONDS = 60, RESTORES = 20] = numbers.map(Number);
const s3Kind = S3_KINDS.find((one) => one === kind);
assert.ok(kind === 'folder' || s3Kind !== undefined, `the store is one of folder, ${S3_KINDS.join(', ')}`);
const PHASE_SECONDS = Math.max(3, AWAY_SECONDS / 6);
const MAX_LOSS_MILLIS = 2000;
/** Less than the slow store takes for any request. */
const MAX_WRITE_MILLIS = 2000;
const machine = join(import.meta.dirname, 'chain-machine.js');

const scratch = scratchDirectory();
process.once('exit', scratch.remove);
const keyFile = join(scratch.path, 'archive.key');
await createKeyFile(keyFile);
const store = s3Kind === undefined ? failingFolder(scratch.path) : await failingBucket(s3Kind);
const keyFlags = ['--archive-key', keyFile];

function bar(isMet: boolean, figures: string): void {
  console.log(`${isMet ? 'ok    ' : 'MISSED'} ${figures}`);
  if (!isMet) process.exitCode = 1;
}

const connect = ({ workers }: Cluster): Promise<Client> =>
  Client.connect({ workers: workers.map(({ address }) => address) });

/** Resolves with the milliseconds until the archive has this entry. */
async function archived(cluster: Cluster, index: number): Promise<number> {
  const began = performance.now();
  await until(`the archive to reach entry ${index}`, async () => {
    const status = await cluster.workerStatus((await cluster.leader()).id);
    return (status?.archive?.progress?.index ?? 0) >= index || (await pause(100, undefined));
  });
  return performance.now() - began;
}

async function writeWhile(cluster: Cluster, load: ChainLoad, condition: Condition): Promise<void> {
  const seconds = condition === 'away' ? AWAY_SECONDS : PHASE_SECONDS;
  store.set(condition);
  load.takeFigures();
  await pause(1000 * seconds);
  const { progress } = (await cluster.workerStatus((await cluster.leader()).id))?.archive ?? {};
  store.set('good');
  const catchUpMillis = await archived(cluster, load.lastIndex);
  const { writes, failures, longestMillis } = load.takeFigures();
  const rate = Math.round(writes / (seconds + catchUpMillis / 1000));
  bar(
    writes > 0 && failures === 0 && longestMillis < MAX_WRITE_MILLIS,
    `store ${condition} for ${seconds} s: ${rate} writes/s, ${failures} failed, the longest took ${Math.round(longestMillis)} ms ` +
      `(bar: ${MAX_WRITE_MILLIS}); lag ${progress?.lagMillis} ms, caught up in ${Math.round(catchUpMillis)} ms`,
  );
  if (condition === 'away')
    bar((progress?.lagMillis ?? 0) > 500 * seconds, `the status showed the lag, and: ${progress?.lastError}`);
}

/** The next leader must find the end of the archive through the errors, and may write entries a second time. */
async function replaceLeader(cluster: Cluster, load: ChainLoad): Promise<void> {
  store.set('erring');
  const { id } = await cluster.leader();
  await cluster.process(id).killHard();
  await cluster.leader([id]);
  await cluster.startWorker(id);
  await pause(1000 * PHASE_SECONDS);
  store.set('good');
  await archived(cluster, load.lastIndex);
  bar(load.takeFigures().failures === 0, 'the leader was killed while the store was erring; the next has caught up');
}

/** Resolves with the time of the kill. The directories go with the cluster. */
async function runAndDestroy(cluster: Cluster, load: ChainLoad): Promise<number> {
  for (const condition of ['good', ...store.conditions] as const) await writeWhile(cluster, load, condition);
  await replaceLeader(cluster, load);
  await pause(1000 * PHASE_SECONDS + randomInt(1000));
  for (const server of cluster.processes.values()) server.kill('SIGKILL');
  return performance.now();
}

async function verify(): Promise<number> {
  const { code, stdout, stderr } = await scriptorium('archive', 'verify', store.url, ...keyFlags, '--json');
  assert.notEqual(stdout, '', stderr);
  const { spans, holes, faults, checked } = JSON.parse(stdout) as Verified;
  const ranges = spans.map(({ first, last }) => `${first.index} to ${last.index}`).join(', ');
  bar(
    code === 0 && spans.length === 1 && spans[0]?.first.index === 1 && checked.snapshots > 0,
    `archive verify: entries ${ranges} in ${checked.segments} segments and ${checked.snapshots} snapshots; ` +
      `${holes.length} holes, ${faults.length} faults`,
  );
  return spans.at(-1)?.last.index ?? 0;
}

/** The state of a new cluster that begins with the archive. */
async function restore(scribes: number, ...flags: readonly string[]): Promise<string> {
  const cluster = await Cluster.start({
    scribes,
    workers: 1,
    machine,
    initFlags: ['--from', store.url, ...keyFlags, ...flags],
  });
  try {
    await using client = await connect(cluster);
    const state = Buffer.from(await client.read(new Uint8Array(1), { deadlineMillis: 30_000 })).toString();
    await client.propose(Buffer.from('it goes on'));
    return state;
  } finally {
    await cluster.end();
  }
}

async function restoreAll({ acknowledged }: ChainLoad, killedMillis: number): Promise<void> {
  const state = await restore(3);
  const count = Number.parseInt(state, 10);
  const lost = acknowledged.slice(count).filter(Boolean);
  const lossMillis = killedMillis - lost.reduce((first, { atMillis }) => Math.min(first, atMillis), killedMillis);
  bar(
    lossMillis <= MAX_LOSS_MILLIS,
    `all servers destroyed: the last ${Math.round(lossMillis)} ms (bar: ${MAX_LOSS_MILLIS}) are lost, ${lost.length} writes`,
  );
  bar(
    state === acknowledged[count - 1]?.state,
    `no gap: the hash of the ${count} restored writes is the one that was answered`,
  );
}

async function restoreRandom(load: ChainLoad, lastIndex: number): Promise<void> {
  let equal = 0;
  for (let round = 1; round <= RESTORES; round++) {
    const index = 1 + randomInt(Math.min(lastIndex, load.lastIndex));
    const [state, expected] = [await restore(1, '--until', String(index)), load.stateAt(index)];
    if (state === expected) equal += 1;
    console.log(`       restore ${round} until ${index}: ${state}${state === expected ? '' : `, not ${expected}`}`);
  }
  bar(
    equal === RESTORES,
    `${equal} of ${RESTORES} restores to random indexes have the digest that the cluster had there`,
  );
}

try {
  const workerFlags = ['--archive', store.url, ...keyFlags, '--snapshot-log-mib', '2'];
  let load!: ChainLoad;
  let killedMillis = 0;
  await Cluster.with({ workers: 2, machine, workerFlags }, async (cluster) => {
    await archived(cluster, 1);
    load = new ChainLoad(await connect(cluster));
    killedMillis = await runAndDestroy(cluster, load).finally(() => load.stop());
  });
  const lastIndex = await verify();
  await restoreAll(load, killedMillis);
  await restoreRandom(load, lastIndex);
} finally {
  await store[Symbol.asyncDispose]();
}
