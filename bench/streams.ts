/**
 * `npm run bench -- streams [ROUNDS [TRANSPORT]]` measures appends of 256 bytes by 1,000 callers. Each caller appends
 * to its own log, one record at a time. Exits with 1 if one of these two comparisons misses its target:
 *
 * - Over HTTP, three scribes and a worker against the reference server of Durable Streams, which keeps data in memory.
 * - Through `Client`, named logs against `propose` to a state machine that only counts.
 */
import { fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { NamedLogs } from '../src/apps/logs/client/named-logs.ts';
import { median } from '../src/base/statistics.ts';
import { Client } from '../src/node/client/client.ts';
import { Cluster } from '../src/tools/cluster/cluster.ts';
import { totalCpuSeconds } from '../src/tools/load/cpu.ts';
import { inTurn, medianRatio, roundsAsked } from './rounds.ts';
import { HttpCaller } from './streams/http-caller.ts';

const CALLERS = 1000;
const RECORD = randomBytes(256);
const ROUND_MILLIS = 1200;
const NAMES = Array.from({ length: CALLERS }, (_, position) => `log-${position}`);

const rounds = roundsAsked(3);
const transport = process.argv[3] ?? 'auto';

type Append = () => Promise<unknown>;

interface Subject {
  readonly name: string;
  /** The processes of the servers. */
  readonly pids: readonly number[];
  /** One function for each caller, which makes one append. */
  readonly callers: readonly Append[];
}

const endings: (() => unknown)[] = [];
const pathOf = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url));

async function startCluster(machine: string) {
  const cluster = await Cluster.start({ workers: 1, machine, flags: ['--transport', transport] });
  endings.push(() => cluster.end());
  return { worker: cluster.workers[0]!, pids: [...cluster.processes.values()].map(({ pid }) => pid) };
}

async function connect(address: string): Promise<Client> {
  const client = await Client.connect({ workers: [address] });
  endings.push(() => client.close());
  return client;
}

async function httpCallers(address: string): Promise<Append[]> {
  const paths = NAMES.map((name) => `/v1/stream/${name}`);
  const callers: HttpCaller[] = [];
  // Connections are opened a hundred at a time, so that they fit the backlog of the listening socket.
  const inHundreds = async (each: (path: string) => Promise<unknown>): Promise<void> => {
    for (let first = 0; first < CALLERS; first += 100) await Promise.all(paths.slice(first, first + 100).map(each));
  };
  await inHundreds((path) => HttpCaller.create(address, path));
  await inHundreds(async (path) => callers.push(await HttpCaller.connect(address, path, RECORD)));
  endings.push(() => callers.map((caller) => caller.close()));
  return callers.map((caller) => () => caller.append());
}

async function overHttp(): Promise<readonly [Subject, Subject]> {
  const reference = fork(pathOf('streams/reference-main.js'));
  endings.push(() => reference.kill());
  const [[address], { worker, pids }] = await Promise.all([
    once(reference, 'message'),
    startCluster('scriptorium/logs'),
  ]);
  return [
    { name: 'HTTP, fsynced on a quorum', pids, callers: await httpCallers(worker.http) },
    { name: 'the reference server, in memory', pids: [reference.pid!], callers: await httpCallers(address) },
  ];
}

async function throughClient(): Promise<readonly [Subject, Subject]> {
  const named = await startCluster('scriptorium/logs');
  const plain = await startCluster(pathOf('../src/tools/load/counter.js'));
  const logs = new NamedLogs(await connect(named.worker.address));
  const client = await connect(plain.worker.address);
  const appends = NAMES.map((name) => logs.log(name)).map((log) => () => log.append(RECORD));
  return [
    { name: 'NamedLogs', pids: named.pids, callers: appends },
    { name: 'plain propose', pids: plain.pids, callers: NAMES.map(() => () => client.propose(RECORD)) },
  ];
}

async function measure({ pids, callers }: Subject) {
  const cpu = (): readonly [number, number] => [totalCpuSeconds(pids), totalCpuSeconds([process.pid])];
  const before = cpu();
  const started = performance.now();
  let count = 0;
  let isOver = false;
  setTimeout(() => (isOver = true), ROUND_MILLIS);
  await Promise.all(
    callers.map(async (append) => {
      for (; !isOver; count += 1) await append();
    }),
  );
  const [servers, own] = cpu().map((seconds, which) => ((seconds - before[which]!) * 1e6) / count);
  return { rate: (count * 1000) / (performance.now() - started), serverMicros: servers!, callerMicros: own! };
}

async function compare(start: () => Promise<readonly [Subject, Subject]>, target: number): Promise<void> {
  try {
    const subjects = await start();
    // The order does not alternate. A subject would then pause for two rounds, and servers close idle connections.
    const results = await inTurn(subjects, { rounds }, measure);
    for (const [position, { name }] of subjects.entries()) {
      const of = (field: 'rate' | 'serverMicros' | 'callerMicros') =>
        median(results[position]!.map((it) => it[field]))!;
      const cpu = `${of('serverMicros').toFixed(1)} µs of CPU in the servers, ${of('callerMicros').toFixed(1)} in the callers`;
      console.log(`${name}: median ${Math.round(of('rate'))} appends/s, each with ${cpu}`);
    }
    const [rates = [], baseRates = []] = results.map((all) => all.map(({ rate }) => rate));
    const ratio = medianRatio(rates, baseRates);
    console.log(`ratio ${ratio.toFixed(2)} (target: ${target} at least)\n`);
    if (ratio < target) process.exitCode = 1;
  } finally {
    for (const end of endings.splice(0).reverse()) await end();
  }
}

await compare(overHttp, 2);
await compare(throughClient, 0.6);
