/**
 * `npm run bench -- redis [ROUNDS]` runs `redis-benchmark` in turn against three targets: a plain Redis that fsyncs
 * every write, the same Redis behind a relay that only passes bytes on, and a cluster with Redis as its engine. It then
 * measures how long writes stop when the cluster's leader is killed.
 */
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { median } from '../../../src/base/statistics.ts';
import { freePorts } from '../../../src/net/free-ports.ts';
import { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { runCommand } from '../../../src/tools/cluster/command.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { RedisClient } from '../../../test/harness/redis-client.ts';
import { portOf, roles, sameState, startPlainServer, withEngine } from '../test/e2e/servers.ts';

const COMMANDS = ['SET', 'GET', 'LPUSH', 'HSET'];
const LOADS = [
  { pipeline: 16, requests: 400_000 },
  { pipeline: 1, requests: 40_000 },
];
const KILLS = 11;

const rounds = Number(process.argv[2] ?? 3);
if (!Number.isSafeInteger(rounds) || rounds < 1) throw new Error('the number of rounds is a whole number from 1');

/** Returns the requests per second for each of COMMANDS. */
async function measure(port: string, { pipeline, requests }: (typeof LOADS)[number]): Promise<readonly number[]> {
  const load = ['-c', '50', '-P', `${pipeline}`, '-n', `${requests}`, '-t', COMMANDS.join(','), '--csv'];
  const { code, stdout, stderr } = await runCommand('redis-benchmark', '-p', port, ...load);
  if (code !== 0) throw new Error(`redis-benchmark: ${stderr}`);
  await runCommand('redis-cli', '-p', port, 'flushall');
  return COMMANDS.map((name) => Number(new RegExp(`^"${name}","([\\d.]+)"`, 'm').exec(stdout)?.[1]));
}

async function compare(cluster: Cluster): Promise<void> {
  const [plainPort = '', relayPort = ''] = (await freePorts(2)).map(String);
  const plain = await startPlainServer('--port', plainPort, '--appendonly', 'yes', '--appendfsync', 'always');
  const relay = createServer({ noDelay: true }, (client) => {
    const server = connect(plain.socket).on('error', () => client.destroy());
    client
      .on('error', () => server.destroy())
      .pipe(server)
      .pipe(client);
  }).listen(Number(relayPort), '127.0.0.1');
  try {
    await once(relay, 'listening');
    const ports = [plainPort, relayPort, portOf((await cluster.leader()).redis)];
    for (const load of LOADS) {
      const results: (readonly number[])[][] = [];
      for (let round = 0; round <= rounds; round++) {
        const result = [];
        for (const port of ports) result.push(await measure(port, load));
        if (round > 0) results.push(result); // the first round warms up
      }
      for (const [position, name] of COMMANDS.entries()) {
        const rates = results.map((result) => result.map((ofTarget) => ofTarget[position]!));
        const rate = (target: number): string => `${Math.round(median(rates.map((round) => round[target]!))!)}/s`;
        const ratio = (target: number): string =>
          `${median(rates.map((round) => round[target]! / round[0]!))!.toFixed(2)} ×`;
        console.log(
          `-P ${load.pipeline} ${name}: plain ${rate(0)}; relayed ${ratio(1)}; behind the log ${rate(2)}, ${ratio(2)}`,
        );
      }
    }
  } finally {
    relay.close();
    await plain.stop();
  }
}

/**
 * Kills the leader, and returns the milliseconds between the last reply before and the first reply after. The client
 * writes to the other worker without pause, and reconnects at once.
 */
async function gap(cluster: Cluster): Promise<number> {
  const { leader, learner } = await roles(cluster);
  const writer = await RedisClient.connect(learner.redis);
  let count = 0;
  let lastAnswer = 0;
  const writing = (async () => {
    while (typeof (await writer.call('INCR', 'n').catch(() => null)) === 'number') {
      count += 1;
      lastAnswer = performance.now();
    }
    for (;;) {
      const again = await RedisClient.connect(learner.redis);
      const reply = await again.call('INCR', 'n').catch(() => null);
      again.close();
      if (typeof reply === 'number') return performance.now() - lastAnswer;
    }
  })();
  await until('writes', () => (count > 500 ? true : undefined));
  await cluster.process(leader.id).killHard();
  const millis = await writing;
  await cluster.startWorker(leader.id);
  await sameState(cluster);
  return millis;
}

await Cluster.with(withEngine(), compare);
await Cluster.with(withEngine(), async (cluster) => {
  const gaps: number[] = [];
  while (gaps.length < KILLS) gaps.push(await gap(cluster));
  const all = gaps.toSorted((one, other) => one - other).map(Math.round);
  console.log(`gap after kill -9 of the leader: median ${median(all)} ms (${all.join(', ')})`);
});
