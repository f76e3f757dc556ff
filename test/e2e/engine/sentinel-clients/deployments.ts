/** Three hosts with a server and a Sentinel each: once as Redis has them, once as workers. A fault hits a whole host. */
import type { ChildProcess } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts } from '../../../../src/net/free-ports.ts';
import { Cluster } from '../../../../src/tools/cluster/cluster.ts';
import { runCommand } from '../../../../src/tools/cluster/command.ts';
import { scratchDirectory } from '../../../../src/tools/cluster/scratch.ts';
import { PROGRAM } from '../../../../src/tools/cluster/server-process.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { REDIS_SERVER, withEngine } from '../servers.ts';
import { startChild } from './children.ts';

const NAME = 'mymaster';
const SILENCE_MILLIS = 2000;

export interface Deployment {
  /** The ports of the Sentinels; the first is on the leader's host. */
  readonly sentinels: readonly number[];
  /** Starts one more Sentinel, which does not come to know the leader. Resolves with its port. */
  addStarting(): Promise<number>;
  signalLeader(signal: NodeJS.Signals): void;
  end(): Promise<void>;
}

const ask = async (port: number, ...words: readonly string[]): Promise<string> =>
  (await runCommand('redis-cli', '-p', `${port}`, ...words)).stdout;

export const leaderAt = (port: number): Promise<string> => ask(port, 'sentinel', 'get-master-addr-by-name', NAME);

const says = (port: number, expected: RegExp, ...words: readonly string[]): Promise<true> =>
  until(`${expected} at port ${port}`, async () => expected.test(await ask(port, ...words)) || undefined);

export async function realSentinels(): Promise<Deployment> {
  const directory = scratchDirectory();
  const [spare = 0, ...ports] = await freePorts(7);
  const [servers, sentinels] = [ports.slice(0, 3), ports.slice(3)];
  const children = new Map<number, ChildProcess>();
  const start = async (port: number, settings: readonly string[], ...flags: readonly string[]): Promise<void> => {
    const file = join(directory.path, `${port}.conf`);
    writeFileSync(file, [`port ${port}`, 'bind 127.0.0.1', `dir ${directory.path}`, ...settings, ''].join('\n'));
    children.set(port, startChild(REDIS_SERVER, [file, ...flags]));
    await says(port, /PONG/, 'ping');
  };
  for (const port of servers) {
    const role = port === servers[0] ? [] : [`replicaof 127.0.0.1 ${servers[0]}`];
    await start(port, ['save ""', `dbfilename ${port}.rdb`, 'repl-diskless-sync-delay 0', ...role]);
  }
  await says(servers[0]!, /state=online.*state=online/s, 'info', 'replication');
  const watch = [`monitor ${NAME} 127.0.0.1 ${servers[0]} 2`, `down-after-milliseconds ${NAME} ${SILENCE_MILLIS}`];
  const settings = [...watch, `failover-timeout ${NAME} 4000`].map((line) => `sentinel ${line}`);
  for (const port of sentinels) await start(port, settings, '--sentinel');
  for (const port of sentinels) await says(port, /slaves=2,sentinels=3/, 'info', 'sentinel');
  return {
    sentinels,
    addStarting: () => start(spare, [], '--sentinel').then(() => spare),
    signalLeader(signal) {
      for (const port of [servers[0]!, sentinels[0]!]) children.get(port)!.kill(signal);
    },
    async end() {
      for (const child of children.values()) child.kill('SIGKILL');
      directory.remove();
    },
  };
}

export async function workers(): Promise<Deployment> {
  const [spare = 0, listen, resp, nobody, ...ports] = await freePorts(7);
  const portOf = (id: string): number => ports[Number(id.slice(1)) - 1]!;
  const flags = (port: number): string[] => ['--sentinel', `127.0.0.1:${port}`, '--sentinel-name', NAME];
  const workerFlags = ['--election-timeout-millis', `${SILENCE_MILLIS}`];
  const cluster = await Cluster.start(withEngine({ workers: 3, workerFlags, flagsOf: (id) => flags(portOf(id)) }));
  const { id } = await cluster.leader();
  for (const port of ports) await says(port, /sentinels=3/, 'info', 'sentinel');
  let starting: ChildProcess | undefined;
  return {
    sentinels: [portOf(id), ...ports.filter((port) => port !== portOf(id))],
    async addStarting() {
      const contacts = ['--cluster-id', cluster.clusterId, '--scribes', `127.0.0.1:${nobody}`];
      const own = ['--id', 'w4', '--listen', `127.0.0.1:${listen}`, '--resp', `127.0.0.1:${resp}`, ...flags(spare)];
      starting = startChild(process.execPath, [PROGRAM, 'worker', '--engine', REDIS_SERVER, ...contacts, ...own]);
      await says(spare, /PONG/, 'ping');
      return spare;
    },
    signalLeader: (signal) => cluster.process(id).kill(signal),
    async end() {
      starting?.kill('SIGKILL');
      await cluster.end();
    },
  };
}
