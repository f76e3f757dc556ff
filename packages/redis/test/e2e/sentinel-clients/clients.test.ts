/**
 * Tests that client libraries find the leader through the workers' Sentinel ports. Each library has a program in this
 * folder. The program asks the given Sentinel ports for `mymaster`, writes ten times a second, and prints a line for
 * each acknowledged write. It never creates a second client, so the library itself must find a new leader.
 */

import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { type TestContext, test } from 'node:test';
import { freePorts } from '../../../../../src/net/free-ports.ts';
import type { Cluster } from '../../../../../src/tools/cluster/cluster.ts';
import { runCommand } from '../../../../../src/tools/cluster/command.ts';
import { PROGRAM } from '../../../../../src/tools/cluster/server-process.ts';
import { until } from '../../../../../src/tools/cluster/until.ts';
import { createCluster, withCluster } from '../../../../../test/harness/cluster.ts';
import { missing } from '../../../../../test/harness/missing.ts';
import { engineFlags, NEEDS_REDIS, option, SOURCES, withEngine } from '../servers.ts';

const WRITES = 5;
const NAME = 'mymaster';
const LIBRARIES = {
  ioredis: [process.execPath, 'node.mjs', 'ioredis'],
  'node-redis': [process.execPath, 'node.mjs', 'node-redis'],
  'redis-py': ['/usr/bin/python3', 'client.py'],
  'redis-rb': ['ruby', 'client.rb'],
};

/** The position of the leader's Sentinel port in the list that a client is given. */
type Position = 'first' | 'last' | 'alone';

/**
 * The signal that the leader gets, and for each position the libraries that are left out because they then hang. They
 * also hang with Redis' own Sentinels.
 */
const FAULTS: readonly (readonly [NodeJS.Signals, Partial<Record<Position, readonly string[]>>])[] = [
  ['SIGTERM', { first: [] }],
  ['SIGKILL', { first: [], alone: ['redis-py', 'redis-rb'] }],
  ['SIGSTOP', { first: ['node-redis'], last: [] }],
];

const [EXTRA = 0, LISTEN, RESP, NOBODY = 0, ...SENTINELS] = await freePorts(7);
const sentinelOf = (id: string): number => SENTINELS[Number(id.slice(1)) - 1]!;
const sentinelFlags = (port: number): string[] => [
  ...option('sentinel', `127.0.0.1:${port}`),
  ...option('sentinel-name', NAME),
];

const says = (port: number, expected: string, ...words: readonly string[]): Promise<true> =>
  until(`${expected} at port ${port}`, async () => {
    const { stdout } = await runCommand('redis-cli', '-p', `${port}`, ...words);
    return stdout.includes(expected) || undefined;
  });

function startChild(context: TestContext, [program = '', ...args]: readonly string[]) {
  const child = spawn(program, args, { cwd: join(SOURCES, 'sentinel-clients') });
  context.after(() => child.kill('SIGKILL'));
  const printed = { command: args.join(' '), lines: 0, lastError: '' };
  createInterface(child.stdout).on('line', () => (printed.lines += 1));
  createInterface(child.stderr).on('line', (line) => (printed.lastError = line));
  return printed;
}

type Child = ReturnType<typeof startChild>;

async function moreWrites(clients: readonly Child[]): Promise<void> {
  for (const client of clients) client.lines = 0;
  for (const client of clients)
    await until(`${client.command} to write`, () => client.lines >= WRITES || undefined).catch((error) => {
      throw new Error(`${error.message}: ${client.lastError}`);
    });
}

/** Starts a client for each library, and resolves when all of them write. */
async function startClients(context: TestContext, ports: readonly number[], except: readonly string[] = []) {
  const libraries = Object.entries(LIBRARIES).filter(([name]) => !except.includes(name));
  const clients = libraries.map(([, command]) => startChild(context, [...command, ...ports.map(String)]));
  await moreWrites(clients);
  return clients;
}

async function passOverUseless(context: TestContext): Promise<void> {
  // The useless worker belongs to a cluster whose only scribe dies.
  const lost = await createCluster({ scribes: 1, workers: 0 });
  context.after(() => lost.end());
  await lost.startAll();
  const contacts = ['--peers', lost.peers.join()];
  const own = [
    '--id',
    'w4',
    '--listen',
    `127.0.0.1:${LISTEN}`,
    ...option('listen', `127.0.0.1:${RESP}`),
    ...sentinelFlags(EXTRA),
  ];
  startChild(context, [process.execPath, PROGRAM, 'worker', ...engineFlags('debug.conf'), ...contacts, ...own]);
  await says(EXTRA, 'PONG', 'ping');
  await lost.process('a').killHard();
  await startClients(context, [NOBODY, EXTRA, ...SENTINELS]);
}

async function followLeader(context: TestContext, cluster: Cluster, [signal, stuck]: (typeof FAULTS)[number]) {
  for (const { id } of cluster.workers) if (!cluster.isRunning(id)) await cluster.startWorker(id);
  for (const port of SENTINELS) await says(port, 'sentinels=3', 'info', 'sentinel');
  const { id } = await cluster.leader();
  const own = sentinelOf(id);
  const others = SENTINELS.filter((port) => port !== sentinelOf(id));
  const given = { first: [own, ...others], last: [...others, own], alone: [own] };
  const clients: Child[] = [];
  for (const [position, except] of Object.entries(stuck))
    clients.push(...(await startClients(context, given[position as Position], except)));
  cluster.process(id).kill(signal);
  await cluster.leader([id]);
  if (signal !== 'SIGSTOP') await cluster.process(id).exited;
  await moreWrites(clients);
  await cluster.process(id).killHard();
}

const OPTIONS = withEngine({
  scribes: 1,
  workers: 3,
  workerFlags: ['--election-timeout-millis', '2000'],
  flagsOf: (id) => sentinelFlags(sentinelOf(id)),
});

test(
  'client libraries find the leader through the Sentinel ports',
  { skip: NEEDS_REDIS.skip || missing('ruby') },
  (context) =>
    withCluster(OPTIONS, async (cluster) => {
      await context.test('clients skip a Sentinel that is down and a Sentinel that knows no leader', (inner) =>
        passOverUseless(inner),
      );
      for (const fault of FAULTS)
        await context.test(`clients write again after the leader gets ${fault[0]}`, (inner) =>
          followLeader(inner, cluster, fault),
        );
    }),
);
