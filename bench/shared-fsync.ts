/**
 * `npm run bench -- shared-fsync [ROUNDS] [SECONDS] [LOGS]` measures what shards gain from sharing a journal. It
 * compares 16 shards on three scribes with 16 separate clusters of three scribes each. Every log has one call in
 * flight, and all journals lie in the system's temporary folder.
 *
 * All servers and clients run in this process, so both subjects have one event loop for their leaders and clients. That
 * spares the separate clusters the cost of 48 scribe processes, and can limit the rate of the shards.
 */
import { writeFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { Rig } from '../src/apps/testing/rig.ts';
import { median } from '../src/base/statistics.ts';
import { Client } from '../src/node/client/client.ts';
import { inTurn, medianRatio, roundsAsked } from './rounds.ts';

const SECONDS = Number(process.argv[3] ?? 3);
const LOGS = Number(process.argv[4] ?? 16);
const SCRIBES = 3;
const COMMAND = Buffer.alloc(256, 7);
const MACHINE = 'export default () => ({ apply: () => new Uint8Array(0), read: () => new Uint8Array(0) });';
/** The delays of the shared event loop must not cause an election. */
const TIMING = { electionTimeoutMillis: 5000 };
const CALL = { deadlineMillis: 120_000 };

/** Some clusters, and one client for each log that takes load. */
interface Subject {
  readonly rigs: Rig[];
  readonly clients: Client[];
}

async function addCluster({ rigs }: Subject): Promise<Rig> {
  const rig = await Rig.create({ scribes: SCRIBES });
  rigs.push(rig);
  await rig.format();
  writeFileSync(rig.pathOf('machine.mjs'), MACHINE);
  for (let number = 0; number < SCRIBES; number++) await rig.startScribe(number, TIMING);
  await startWorker(rig, 0);
  return rig;
}

const startWorker = (rig: Rig, shard: number) =>
  rig.startWorker(`w${shard}`, { machine: { module: pathToFileURL(rig.pathOf('machine.mjs')) }, shard, ...TIMING });

async function addClient({ clients }: Subject, rig: Rig, shard: number): Promise<void> {
  const workers = [await rig.addressOf(`w${shard}`)];
  clients.push(await Client.connect({ workers, shard, responseTimeoutMillis: 60_000 }));
}

/** The group commits of all scribes so far. Each is one durable write, and so one flush of the disk. */
const flushesOf = ({ rigs }: Subject): number =>
  rigs.flatMap(({ scribes }) => scribes).reduce((sum, scribe) => sum + scribe.status().written!.syncs, 0);

async function measure(subject: Subject): Promise<{ rate: number; flushes: number }> {
  await Promise.all(subject.clients.map((client) => client.propose(COMMAND, CALL)));
  const flushesBefore = flushesOf(subject);
  const startMillis = performance.now();
  let writes = 0;
  const call = async (client: Client): Promise<void> => {
    for (; performance.now() - startMillis < 1000 * SECONDS; writes++) await client.propose(COMMAND, CALL);
  };
  await Promise.all(subject.clients.map(call));
  const rate = (1000 * writes) / (performance.now() - startMillis);
  return { rate, flushes: (flushesOf(subject) - flushesBefore) / writes / SCRIBES };
}

process.setMaxListeners(LOGS + 10); // each rig removes its directory at exit
const shards: Subject = { rigs: [], clients: [] };
const clusters: Subject = { rigs: [], clients: [] };
try {
  const shared = await addCluster(shards);
  for (let count = 0; count < LOGS; count++) await addClient(clusters, await addCluster(clusters), 0);
  const { firstShard } = await shared.createMachine('bench', LOGS);
  for (let shard = firstShard; shard < firstShard + LOGS; shard++) {
    await startWorker(shared, shard);
    await addClient(shards, shared, shard);
  }
  const [together = [], apart = []] = await inTurn(
    [shards, clusters],
    { rounds: roundsAsked(5), alternates: true },
    measure,
  );
  for (const [key, name, digits, goal] of [
    ['rate', 'writes a second', 0, 'at least 1.5'],
    ['flushes', 'flushes of each scribe for a write', 2, 'at most 0.5'],
  ] as const) {
    const [ours = [], theirs = []] = [together, apart].map((rounds) => rounds.map((round) => round[key]));
    const figures = `${LOGS} shards ${median(ours)!.toFixed(digits)}, ${LOGS} clusters ${median(theirs)!.toFixed(digits)}`;
    console.log(`${name}: ${figures}: ${medianRatio(ours, theirs).toFixed(2)} × (the goal is ${goal} ×)`);
  }
} finally {
  for (const { rigs, clients } of [shards, clusters]) {
    await Promise.all(clients.map((client) => client.close()));
    await Promise.all(rigs.map((rig) => rig.close()));
  }
}
