/**
 * `npm run bench -- tls [ROUNDS]` measures how much throughput TLS costs, with 1,000 writes in flight. Three clusters
 * of three scribes and a worker are measured in turn: without TLS, without TLS over the library `ws`, and with TLS. The
 * second separates the cost of the library from the cost of encryption. Exits with 1 if TLS costs more than 15 %.
 */
import { median } from '../src/base/statistics.ts';
import { describeTransport } from '../src/net/links/links.ts';
import type { ClusterOptions } from '../src/tools/cluster/cluster.ts';
import { measureWrites, withSubjects } from './measure-writes.ts';
import { inTurn, medianRatio, roundsAsked } from './rounds.ts';

const MAX_COST = 0.15;
const ROUND_SECONDS = 2;
const WS = ['--transport', 'ws'];
const KINDS: readonly ClusterOptions[] = [{}, { workerFlags: WS, scribeFlags: WS }, { tls: true }];

const rounds = roundsAsked(7);

const percent = (share: number): string => `${(100 * share).toFixed(1)} %`;

await withSubjects(KINDS, async (subjects) => {
  const results = await inTurn(subjects, { rounds, alternates: true }, (it) => measureWrites(it, ROUND_SECONDS));
  const throughputs = results.map((all) => all.map(({ throughput }) => throughput));
  for (const [position, { client }] of subjects.entries()) {
    const name = describeTransport((await client.status()).links);
    const cpu = `${median(results[position]!.map(({ cpuMicros }) => cpuMicros))?.toFixed(2)} µs of CPU each`;
    const each = throughputs[position]!;
    console.log(`${name}: median ${median(each)} writes/s, ${cpu}, of ${each.join(', ')}`);
  }
  const [plain = [], ws = [], tls = []] = throughputs;
  const cost = 1 - medianRatio(tls, plain);
  console.log(`TLS costs ${percent(cost)} (target: ${percent(MAX_COST)} at most)`);
  console.log(`compared with ws without TLS, it costs ${percent(1 - medianRatio(tls, ws))}`);
  if (cost > MAX_COST) process.exitCode = 1;
});
