/**
 * `npm run bench -- tls [ROUNDS]`: what TLS costs of the throughput with 1,000 writes in flight. Three clusters of three scribes and a
 * worker are measured in turn: without certificates, the same with `ws`, and with certificates. The second tells what the library
 * costs from what encryption does. Ends with 1 if TLS costs more than 15 %.
 */
import assert from 'node:assert/strict';
import { median } from '../src/base/median.ts';
import { Client } from '../src/client/client.ts';
import { describeTransport } from '../src/links/links.ts';
import { Cluster, type ClusterOptions } from '../src/tools/cluster/cluster.ts';
import { commandTarget } from '../src/tools/load/command-target.ts';
import { totalCpuSeconds } from '../src/tools/load/cpu.ts';
import { runLoad } from '../src/tools/load/load.ts';
import { keyValueWorkload } from '../src/tools/load/workload.ts';

const MAX_COST = 0.15;
const VALUE_BYTES = 256;
const LOAD = { outstanding: 1000, rate: null, batch: 1, seconds: 2, warmupSeconds: 0.5 };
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

async function measure({ cluster, client }: Subject): Promise<{ throughput: number; cpuMicros: number }> {
  const pids = [process.pid, ...[...cluster.scribes, ...cluster.workers].map(({ id }) => cluster.process(id).pid)];
  let before = 0;
  const onStart = (): void => {
    before = totalCpuSeconds(pids);
  };
  const target = commandTarget({ service: client, command: keyValueWorkload(VALUE_BYTES), batch: 1 });
  const { throughput, acknowledged, errors } = await runLoad(target, { ...LOAD, onStart });
  assert.deepEqual(errors, {});
  return { throughput, cpuMicros: ((totalCpuSeconds(pids) - before) * 1e6) / acknowledged };
}

/** The median of the rounds, each compared with its neighbour in time. */
const costOf = (subject: Subject, base: Subject): number =>
  1 - median(subject.throughputs.map((throughput, round) => throughput / base.throughputs[round]!))!;
const percent = (share: number): string => `${(100 * share).toFixed(1)} %`;

const subjects: Subject[] = [];
try {
  for (const options of KINDS) subjects.push(await start(options));
  for (const subject of subjects) await measure(subject); // until the code is compiled
  for (let round = 0; round < rounds; round += 1)
    for (const subject of round % 2 === 0 ? subjects : subjects.toReversed()) {
      const { throughput, cpuMicros } = await measure(subject);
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
