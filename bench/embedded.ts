/**
 * `npm run bench -- embedded [ROUNDS [NODES]]`: what the thread of `startNode` adds to a call. The same scribe and worker run once
 * behind it, and once in the caller's own thread. The figure is the processor time of this process, which leads; the other scribes
 * of the NODES (3) run in a second one. Ends with 1 if a ratio misses its target.
 */
import { fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '../src/base/log.ts';
import { median } from '../src/base/median.ts';
import { type NodeSettings, startServers } from '../src/embed/servers.ts';
import { type LogService, startNode } from '../src/index.ts';
import { machineClient } from '../src/machine.ts';
import { freePorts } from '../src/net/free-ports.ts';
import { inTurn, medianRatio, roundsAsked } from './rounds.ts';
import type machine from './typed/machine.ts';

const TARGET = 1.2;
/** V8 compiles the path of a lone call only after thousands of them. */
const WARMUP_ROUNDS = 6;
const LOADS = [
  { inFlight: 1000, calls: 40_000 },
  { inFlight: 1, calls: 1000 },
];
const [COMMAND, QUERY] = [randomBytes(256), randomBytes(16)];
const rounds = roundsAsked(7);
const nodes = Number(process.argv[3] ?? 3);

type Call = () => Promise<unknown>;

const CALLS: Record<string, (service: LogService) => Record<string, Call>> = {
  '../src/tools/load/counter.js': (service) => ({
    'write of 256 bytes': () => service.propose(COMMAND),
    read: () => service.read(QUERY),
  }),
  './typed/machine.js': (service) => {
    const { commands, queries } = machineClient<typeof machine>(service);
    return { 'typed command': () => commands.add(1), 'typed query': () => queries.total() };
  },
};

async function microsPerCall(call: Call, { inFlight, calls }: (typeof LOADS)[number]): Promise<number> {
  const before = process.cpuUsage();
  const caller = async (): Promise<void> => {
    for (let done = 0; done < calls; done += inFlight) await call();
  };
  await Promise.all(Array.from({ length: inFlight }, caller));
  const { user, system } = process.cpuUsage(before);
  return (user + system) / calls;
}

async function compare(name: string, calls: readonly Call[]): Promise<void> {
  for (const load of LOADS) {
    await inTurn(calls, { rounds: WARMUP_ROUNDS }, (call) => microsPerCall(call, load));
    const [direct = [], across = []] = await inTurn(calls, { rounds, alternates: true }, (call) =>
      microsPerCall(call, load),
    );
    const ratio = medianRatio(across, direct);
    const costs = `WorkerNode ${median(direct)!.toFixed(1)} µs, startNode ${median(across)!.toFixed(1)} µs`;
    console.log(
      `${name}, ${load.inFlight} in flight: ${costs}, ${ratio.toFixed(2)} ×${ratio > TARGET ? ': MISSED' : ''}`,
    );
    if (ratio > TARGET) process.exitCode = 1;
  }
}

async function measure(module: URL, callsOf: (typeof CALLS)[string]): Promise<void> {
  const root = await mkdtemp(join(tmpdir(), 'scriptorium-embedded-'));
  const others = fork(new URL(import.meta.url));
  const newCluster = async (): Promise<NodeSettings & { machine: { module: URL } }> => {
    const peers = (await freePorts(nodes)).map((port) => `127.0.0.1:${port}`);
    const secret = nodes === 1 ? undefined : randomBytes(32).toString('hex');
    const [own, ...rest] = peers.map((address) => ({ directory: join(root, address), address, peers, secret }));
    for (const settings of rest) others.send({ ...settings, roles: ['scribe'] });
    return { ...own, machine: { module } };
  };
  try {
    const servers = await startServers(await newCluster(), { log: silentLogger });
    await using _ = { [Symbol.asyncDispose]: () => servers.stop() };
    await using node = await startNode({ ...(await newCluster()), logger: silentLogger });
    await Promise.all([servers.started, node.ready()]);
    const [direct, across] = [callsOf(servers.worker!), callsOf(node)];
    for (const name of Object.keys(direct)) await compare(name, [direct[name]!, across[name]!]);
  } finally {
    others.disconnect();
    await once(others, 'exit');
    await rm(root, { recursive: true });
  }
}

if (process.send === undefined) {
  console.log(`processor time for a call, in a cluster of ${nodes} (target: at most ${TARGET} ×)`);
  for (const [module, callsOf] of Object.entries(CALLS)) await measure(new URL(module, import.meta.url), callsOf);
} else {
  process.on('message', (settings: NodeSettings) => void startServers(settings, { log: silentLogger }));
  process.on('disconnect', () => process.exit());
}
