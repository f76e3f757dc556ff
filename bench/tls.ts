/**
 * `npm run bench -- tls [ROUNDS]`: what TLS costs of the throughput with 1,000 writes in flight. Three clusters of three scribes and a
 * worker are measured in turn: without certificates, the same with `ws`, and with certificates. The second tells what the library
 * costs from what encryption does. Ends with 1 if TLS costs more than 15 %.
 */
import { median } from '../src/base/median.ts';
import { describeTransport } from '../src/net/links/links.ts';
import { Client } from '../src/node/client/client.ts';
import { Cluster, type ClusterOptions } from '../src/tools/cluster/cluster.ts';
import { measureWrites } from './measure-writes.ts';

const MAX_COST = 0.15;
const ROUND_SECONDS = 2;
const WS = ['--transport', 'ws'];
const KINDS: readonly ClusterOptions[] = [{}, { workerFlags: WS, scribeFlags: WS }, { tls: true }];

const rounds = Number(process.argv[2] ?? 7);
if (!Number.isSafeInteger(rounds) || rounds < 1) throw new Error('the number of rounds is a whole number from 1');

interface Subject {
  readonly cluster: Cluster;
  readonly client: Client;
  readonly throughputs: number[];
  /** Processor time of all processes for each write. */
  readonly cpuMicros: number[];
}

async function start(options: ClusterOptions): Promise<Subject> {
  const cluster = await Cluster.start({ workers: 1, ...options });
  const tls = options.tls === true ? await cluster.certify('client', 'shop') : undefined;
  const client = await Client.connect({ workers: cluster.workers.map(({ address }) => address), tls });
  return { cluster, client, throughputs: [], cpuMicros: [] };
}

/** The median of the rounds, each compared with its neighbour in time. */
const costOf = (subject: Subject, base: Subject): number =>
  1 - median(subject.throughputs.map((throughput, round) => throughput / base.throughputs[round]!))!;
const percent = (share: number): string => `${(100 * share).toFixed(1)} %`;

const subjects: Subject[] = [];
try {
  for (const options of KINDS) subjects.push(await start(options));
  for (const subject of subjects) await measureWrites(subject, ROUND_SECONDS); // until the code is compiled
  for (let round = 0; round < rounds; round += 1)
    for (const subject of round % 2 === 0 ? subjects : subjects.toReversed()) {
      const { throughput, cpuMicros } = await measureWrites(subject, ROUND_SECONDS);
      subject.throughputs.push(Math.round(throughput));
      subject.cpuMicros.push(cpuMicros);
    }
  for (const { client, throughputs, cpuMicros } of subjects) {
    const name = describeTransport((await client.status()).links);
    const cpu = `${median(cpuMicros)?.toFixed(2)} µs of CPU each`;
    console.log(`${name}: median ${median(throughputs)} writes/s, ${cpu}, of ${throughputs.join(', ')}`);
  }
  const [plain, ws, tls] = subjects as [Subject, Subject, Subject];
  console.log(`TLS costs ${percent(costOf(tls, plain))} (target: ${percent(MAX_COST)} at most)`);
  console.log(`compared with ws without TLS, it costs ${percent(costOf(tls, ws))}`);
  if (costOf(tls, plain) > MAX_COST) process.exitCode = 1;
} finally {
  for (const { client, cluster } of subjects) {
    await client.close();
    await cluster.end();
  }
}
