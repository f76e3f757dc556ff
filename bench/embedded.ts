/**
 * `npm run bench -- embedded [ROUNDS [NODES [CHECKOUT]]]` measures what the thread of `startNode` adds to a call. The
 * baseline is a `WorkerNode` that runs with its scribe in the caller's own thread, from this build or from CHECKOUT.
 *
 * The result is the processor time of all threads of the leader's process. The two subjects run in separate processes,
 * so that neither pays for the other's timers and garbage. Each cluster has NODES scribes (default 3), and all but the
 * first run in this parent process. Exits with 1 if a ratio misses its target.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { copyFile, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { silentLogger as logger } from '../src/base/log.ts';
import { median } from '../src/base/statistics.ts';
import type { NodeSettings } from '../src/embed/servers.ts';
import type { LogService } from '../src/index.ts';
import { freePorts } from '../src/net/free-ports.ts';
import type { ClusterFile } from '../src/ops/operator/files/cluster-file.ts';
import { inTurn, medianRatio, roundsAsked } from './rounds.ts';
import type machine from './typed/machine.ts';

const TARGET = 1.2;
/**
 * Rounds are short, so that both subjects meet the same conditions on the host. The warm-up is long, because V8
 * optimizes the path of a single call only after thousands of calls.
 */
const LOADS = [
  { inFlight: 1, calls: 100, warmUpCalls: 5000 },
  { inFlight: 1000, calls: 10_000, warmUpCalls: 100_000 },
];
const MACHINES = {
  'src/tools/load/counter.js': ['write of 256 bytes', 'read'],
  'bench/typed/machine.js': ['typed command', 'typed query'],
} as const;
/** The first snapshot applies the whole log again, and might fall into the measured rounds of only one subject. */
const NO_SNAPSHOTS = { snapshotLogBytes: 0 };
const HOST = '127.0.0.1';
const OWN_BUILD = new URL('..', import.meta.url);

const rounds = roundsAsked(21);
const nodes = Number(process.argv[3] ?? 3);
const checkout = process.argv[4];
const baseBuild = checkout === undefined ? OWN_BUILD : pathToFileURL(join(checkout, 'dist/'));

type Name = (typeof MACHINES)[keyof typeof MACHINES][number];
type Round = { name: Name; inFlight: number; calls: number };
/**
 * The baseline's cluster. Each server has a directory of certificates in `root`, except in a cluster of one node, for
 * which `startNode` uses no TLS either.
 */
type Plain = { root: string; cluster: ClusterFile; ports: number[] };
type Subject = { module: string } & ({ plain: Plain } | { node: NodeSettings });

const load = (build: URL, path: string) => import(new URL(path, build).href);
const tlsOf = (root: string, id: string) => (nodes === 1 ? {} : { tls: join(root, `${id}-tls`) });

async function startScribe(build: URL, { root, cluster, ports }: Plain, at: number): Promise<{ stop(): unknown }> {
  const { formatScribe } = await load(build, 'src/ops/operator/files/cluster-file.js');
  const { ScribeNode } = await load(build, 'src/node/scribe/node.js');
  const directory = join(root, `s${at}`);
  await formatScribe(cluster, `s${at}`, directory);
  return ScribeNode.start({ directory, host: HOST, port: ports[at], ...tlsOf(root, `s${at}`) });
}

async function start(build: URL, subject: Subject): Promise<LogService & { ready(options: object): Promise<void> }> {
  const { startNode, startWorker } = await load(build, 'src/index.js');
  const machine = { module: new URL(subject.module, build) };
  if ('node' in subject) return startNode({ ...subject.node, ...NO_SNAPSHOTS, machine, logger });
  const { root, cluster, ports } = subject.plain;
  await startScribe(build, subject.plain, 0);
  const place = { workerId: 'w', host: HOST, port: ports.at(-1), ...tlsOf(root, 'w') };
  return startWorker({ peers: cluster.scribes.map(({ address }) => address) }, { ...place, ...NO_SNAPSHOTS, machine });
}

/** Runs in a measured process. Answers each round with the processor time of one call, in microseconds. */
async function serve(subject: Subject): Promise<void> {
  const build = 'node' in subject ? OWN_BUILD : baseBuild;
  const service = await start(build, subject);
  await service.ready({ deadlineMillis: 60_000 });
  const { machineClient }: typeof import('../src/machine.ts') = await load(build, 'src/machine.js');
  const { commands, queries } = machineClient<typeof machine>(service);
  const command = randomBytes(256);
  const query = randomBytes(16);
  const byName: Record<Name, () => Promise<unknown>> = {
    'write of 256 bytes': () => service.propose(command),
    read: () => service.read(query),
    'typed command': () => commands.add(1),
    'typed query': () => queries.total(),
  };
  process.on('message', async ({ name, inFlight, calls }: Round) => {
    const call = byName[name];
    const before = process.cpuUsage();
    const caller = async (): Promise<void> => {
      for (let done = 0; done < calls; done += inFlight) await call();
    };
    await Promise.all(Array.from({ length: inFlight }, caller));
    const { user, system } = process.cpuUsage(before);
    process.send!((user + system) / calls);
  });
  process.send!(0);
}

function ask(child: ChildProcess, message: Subject | Round): Promise<number> {
  return new Promise((resolve, reject) => {
    const died = (): void => reject(new Error('a measured process has ended'));
    child.once('exit', died).once('message', (micros: number) => {
      child.off('exit', died);
      resolve(micros);
    });
    child.send(message);
  });
}

async function compare(name: Name, children: readonly ChildProcess[]): Promise<void> {
  for (const { inFlight, calls, warmUpCalls } of LOADS) {
    for (const child of children) await ask(child, { name, inFlight, calls: warmUpCalls });
    const round = (child: ChildProcess) => ask(child, { name, inFlight, calls });
    const [direct = [], across = []] = await inTurn(children, { rounds, alternates: true }, round);
    const ratio = medianRatio(across, direct);
    const costs = `WorkerNode ${median(direct)!.toFixed(1)} µs, startNode ${median(across)!.toFixed(1)} µs`;
    console.log(`${name}, ${inFlight} in flight: ${costs}, ${ratio.toFixed(2)} ×${ratio > TARGET ? ': MISSED' : ''}`);
    if (ratio > TARGET) process.exitCode = 1;
  }
}

async function plainCluster(root: string, ports: number[]): Promise<Plain> {
  const { createCluster } = await import('../src/ops/operator/files/cluster-file.ts');
  const { Secret } = await import('../src/net/tls/secret.ts');
  const scribes = ports.slice(0, nodes).map((port, at) => ({ scribeId: `s${at}`, address: `${HOST}:${port}` }));
  const cluster = createCluster(scribes);
  const authority = await Secret.from(randomBytes(32).toString('hex'));
  for (const id of ['w', ...scribes.map(({ scribeId }) => scribeId)]) {
    const { tls } = tlsOf(root, id);
    if (tls === undefined) break;
    const name = { clusterId: cluster.clusterId, role: id === 'w' ? 'worker' : 'scribe', id } as const;
    const { key, certificates, bundle } = await authority.issue({ name, hosts: [], days: 365 });
    await mkdir(tls);
    for (const [file, text] of Object.entries({ 'tls.key': key, 'tls.crt': certificates, 'ca.crt': bundle }))
      await writeFile(join(tls, file), text, { mode: 0o600 });
  }
  return { root, cluster, ports };
}

/** Copies this build's machine to where it imports the baseline's packages. The baseline's own machine may differ. */
async function copyForBase(module: string, root: string): Promise<string> {
  await mkdir(join(root, 'node_modules'));
  await symlink(new URL('..', baseBuild), join(root, 'node_modules/scriptorium'));
  await symlink(new URL('../node_modules/zod', baseBuild), join(root, 'node_modules/zod'));
  await copyFile(new URL(module, OWN_BUILD), join(root, 'machine.mjs'));
  return pathToFileURL(join(root, 'machine.mjs')).href;
}

async function measure(module: string, names: readonly Name[]): Promise<void> {
  const { startServers } = await import('../src/embed/servers.ts');
  const root = await mkdtemp(join(tmpdir(), 'scriptorium-embedded-'));
  const ports = await freePorts(2 * nodes + 1);
  const plain = await plainCluster(root, ports.slice(nodes));
  const peers = ports.slice(0, nodes).map((port) => `${HOST}:${port}`);
  const secret = nodes === 1 ? undefined : randomBytes(32).toString('hex');
  const [node, ...rest] = peers.map((address) => ({ directory: join(root, address), address, peers, secret }));
  const others = await Promise.all([
    ...rest.map((_, at) => startScribe(OWN_BUILD, plain, at + 1)),
    ...rest.map((settings) => startServers({ ...settings, roles: ['scribe'] }, { log: logger })),
  ]);
  const children = [0, 1].map(() => fork(new URL(import.meta.url), process.argv.slice(2)));
  const exits = children.map((child) => once(child, 'exit'));
  try {
    const base = { module: module.startsWith('bench/') ? await copyForBase(module, root) : module, plain };
    await Promise.all([ask(children[0]!, base), ask(children[1]!, { module, node: node! })]);
    for (const name of names) await compare(name, children);
  } finally {
    for (const child of children) child.kill();
    await Promise.all([...exits, ...others.map((server) => server.stop())]);
    await rm(root, { recursive: true });
  }
}

if (process.send === undefined) {
  console.log(`processor time for a call, in a cluster of ${nodes} (target: at most ${TARGET} ×)`);
  for (const [module, names] of Object.entries(MACHINES)) await measure(module, names);
} else process.once('message', serve).on('disconnect', () => process.exit());
