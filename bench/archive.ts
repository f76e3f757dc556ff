/**
 * `npm run bench -- archive [ROUNDS] [URL] [KEY_FILE]` measures how much throughput an archive costs, with 1,000 writes
 * in flight. Two clusters of three scribes and a worker are measured in turn. One of them has an archive, at URL or in
 * a temporary folder. Exits with 1 if the archive costs more than 10 %, or if it has not kept up.
 */

import assert from 'node:assert/strict';
import { archiveStats } from '../src/ops/archive/service/status.ts';
import { scratchDirectory } from '../src/tools/cluster/scratch.ts';
import { until } from '../src/tools/cluster/until.ts';
import { measureWrites, type Subject, type Writes, withSubjects } from './measure-writes.ts';
import { inTurn, roundsAsked } from './rounds.ts';

const MAX_COST = 0.1;
const MAX_LAG_MILLIS = 2000;
const ROUND_SECONDS = 3;

const rounds = roundsAsked(9);
const [url, keyFile] = process.argv.slice(3);

/** The result of one round. The processor time of an S3 server is not included. */
interface Round extends Writes {
  /** How far the archive is behind the log when the load ends. */
  readonly lagMillis: number;
}

async function measure({ cluster, client }: Subject): Promise<Round> {
  const writes = await measureWrites({ cluster, client }, ROUND_SECONDS);
  const lagOf = async (): Promise<number> => {
    const archive = archiveStats(await client.status());
    assert.equal(archive === undefined ? null : archive.progress?.lastError, null);
    return archive?.progress?.lagMillis ?? 0;
  };
  const lagMillis = await lagOf();
  // The archive's backlog must not slow down the round of the other cluster.
  await until('the archive has caught up', async () => (await lagOf()) === 0 || undefined);
  return { ...writes, lagMillis };
}

/** Returns the mean. Snapshots are part of the cost but slow only some rounds, so a median would count all or none. */
const meanOf = (all: readonly Round[], field: keyof Round): number =>
  all.reduce((sum, round) => sum + round[field], 0) / all.length;

function describe(name: string, all: readonly Round[]): string {
  const each = all.map(({ throughput }) => throughput).join(', ');
  const cpu = `${meanOf(all, 'cpuMicros').toFixed(2)} µs of CPU each`;
  return `${name}: mean ${Math.round(meanOf(all, 'throughput'))} writes/s, ${cpu}, of ${each}`;
}

const scratch = scratchDirectory();
const workerFlags = ['--archive', url ?? scratch.path, ...(keyFile ? ['--archive-key', keyFile] : [])];
await withSubjects([{}, { workerFlags }], async (subjects) => {
  const [plain = [], archived = []] = await inTurn(subjects, { rounds, alternates: true }, measure);
  const cost = 1 - meanOf(archived, 'throughput') / meanOf(plain, 'throughput');
  const lagMillis = Math.max(...archived.map((round) => round.lagMillis));
  console.log(describe('without an archive', plain));
  console.log(describe(`with ${url ?? 'a folder'}${keyFile ? ', encrypted' : ''}`, archived));
  console.log(`the archive costs ${(100 * cost).toFixed(1)} % (target: ${100 * MAX_COST} % at most)`);
  console.log(`at the end of a round it lagged by ${lagMillis} ms at most (target: ${MAX_LAG_MILLIS} ms)`);
  if (cost > MAX_COST || lagMillis > MAX_LAG_MILLIS) process.exitCode = 1;
}).finally(scratch.remove);
