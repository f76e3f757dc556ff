/**
 * `npm run bench -- archive [ROUNDS] [URL] [KEY_FILE]`: what an archive costs of the throughput with 1,000 writes in flight. Two
 * clusters of three scribes and a worker are measured in turn, one of them with an archive: at URL, or in a temporary folder.
 * Ends with 1 if it costs more than 10 %, or if the archive has not kept up.
 */

import assert from 'node:assert/strict';
import { Client } from '../src/node/client/client.ts';
import { archiveFigures } from '../src/ops/archive/service/status.ts';
import { Cluster } from '../src/tools/cluster/cluster.ts';
import { scratchDirectory } from '../src/tools/cluster/scratch.ts';
import { until } from '../src/tools/cluster/until.ts';
import { measureWrites } from './measure-writes.ts';

const MAX_COST = 0.1;
const MAX_LAG_MILLIS = 2000;
const ROUND_SECONDS = 3;

const [given = '9', url, keyFile] = process.argv.slice(2);
const rounds = Number(given);
if (!Number.isSafeInteger(rounds) || rounds < 1) throw new Error('the number of rounds is a whole number from 1');

interface Round {
  readonly throughput: number;
  /** Processor time of the cluster and the client for each write. That of an S3 server is not in it. */
  readonly cpuMicros: number;
  /** Of the archive, when the load ends. */
  readonly lagMillis: number;
}

interface Subject {
  readonly cluster: Cluster;
  readonly client: Client;
  readonly rounds: Round[];
}

async function start(workerFlags: readonly string[]): Promise<Subject> {
  const cluster = await Cluster.start({ workers: 1, workerFlags });
  const client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
  return { cluster, client, rounds: [] };
}

async function measure({ cluster, client }: Subject): Promise<Round> {
  const { throughput, cpuMicros } = await measureWrites({ cluster, client }, ROUND_SECONDS);
  const lagOf = async (): Promise<number> => {
    const archive = archiveFigures(await client.status());
    assert.equal(archive === undefined ? null : archive.progress?.lastError, null);
    return archive?.progress?.lagMillis ?? 0;
  };
  const lagMillis = await lagOf();
  // What is left must not slow down the other cluster.
  await until('the archive has caught up', async () => (await lagOf()) === 0 || undefined);
  return { throughput: Math.round(throughput), cpuMicros, lagMillis };
}

/** Snapshots slow some rounds and not others, and they are part of the cost. A median would count all of them or none. */
const meanOf = ({ rounds: all }: Subject, figure: keyof Round): number =>
  all.reduce((sum, round) => sum + round[figure], 0) / all.length;

function describe(name: string, subject: Subject): string {
  const each = subject.rounds.map(({ throughput }) => throughput).join(', ');
  const cpu = `${meanOf(subject, 'cpuMicros').toFixed(2)} µs of CPU each`;
  return `${name}: mean ${Math.round(meanOf(subject, 'throughput'))} writes/s, ${cpu}, of ${each}`;
}

const scratch = scratchDirectory();
const subjects: Subject[] = [];
try {
  subjects.push(await start([]));
  subjects.push(await start(['--archive', url ?? scratch.path, ...(keyFile ? ['--archive-key', keyFile] : [])]));
  for (const subject of subjects) await measure(subject); // until the code is compiled
  for (let round = 0; round < rounds; round += 1)
    for (const subject of round % 2 === 0 ? subjects : subjects.toReversed())
      subject.rounds.push(await measure(subject));
  const [plain, archived] = subjects as [Subject, Subject];
  const cost = 1 - meanOf(archived, 'throughput') / meanOf(plain, 'throughput');
  const lagMillis = Math.max(...archived.rounds.map((round) => round.lagMillis));
  console.log(describe('without an archive', plain));
  console.log(describe(`with ${url ?? 'a folder'}${keyFile ? ', encrypted' : ''}`, archived));
  console.log(`the archive costs ${(100 * cost).toFixed(1)} % (target: ${100 * MAX_COST} % at most)`);
  console.log(`at the end of a round it lagged by ${lagMillis} ms at most (target: ${MAX_LAG_MILLIS} ms)`);
  if (cost > MAX_COST || lagMillis > MAX_LAG_MILLIS) process.exitCode = 1;
} finally {
  for (const { client, cluster } of subjects) {
    await client.close();
    await cluster.end();
  }
  scratch.remove();
}
