/** Named logs in a simulated cluster: their records are packed, merged and trimmed while servers fail. */
import { Cluster } from './cluster.ts';
import { LogWitness } from './log-witness.ts';
import { disturb, PROGRESS, snapshot } from './stage.ts';
import type { World } from './world.ts';

const KIBIBYTE = 1024;

export async function namedLogs(world: World): Promise<void> {
  const random = world.random.fork();
  const cluster = new Cluster(world, SOUND, random.integer(1, 4));
  cluster.workerOptions = { machine: cluster.operator.load('logs.js').NAMED_LOGS };
  await cluster.format();
  cluster.startAll();
  const stage = { world, random, cluster };
  const witness = new LogWitness(cluster);
  await witness.write();
  for (let round = 0; round < 5; round++) {
    await witness.demandWrites(random.integer(50, 300) * KIBIBYTE, PROGRESS);
    if (random.chance(0.4)) void snapshot(stage);
    await disturb(stage);
  }
  await witness.judge();
}

const SOUND = { version: 1, hasDigest: false, ballastBytes: 0, flaw: 'none', flawFrom: 0 } as const;
