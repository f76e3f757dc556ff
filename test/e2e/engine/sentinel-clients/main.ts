/**
 * `npm run e2e -- sentinel-clients [SCENARIO …]`: each client library meets the same faults at three Redis Sentinels and at
 * three workers. Prints whether it writes afterwards. Exits with 1 if one does so at Redis' Sentinels, and not at ours.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { freePorts } from '../../../../src/net/free-ports.ts';
import { endOnSignals } from '../../../../src/tools/cluster/server-process.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { LIBRARIES, startClient } from './clients.ts';
import { type Deployment, leaderAt, realSentinels, workers } from './deployments.ts';

const WRITES = 5;
/** A client that has not written for so long after the Sentinels know the new leader counts as stuck. */
const STUCK_MILLIS = 15_000;
/** Includes compiling the program for Java. */
const START_MILLIS = 90_000;

interface Scenario {
  /** The Sentinels that clients are given, in their order. */
  given(deployment: Deployment): readonly number[] | Promise<readonly number[]>;
  /** What the leader's host gets when all clients write. */
  readonly signal?: NodeJS.Signals;
}

const leadersFirst = ({ sentinels }: Deployment): readonly number[] => sentinels;
const leadersLast = ({ sentinels }: Deployment): readonly number[] => sentinels.toReversed();

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'first-down': { given: async ({ sentinels }) => [...(await freePorts(1)), ...sentinels] },
  'first-starting': { given: async ({ sentinels, addStarting }) => [await addStarting(), ...sentinels] },
  stopped: { given: leadersFirst, signal: 'SIGTERM' },
  killed: { given: leadersLast, signal: 'SIGKILL' },
  'killed-with-first': { given: leadersFirst, signal: 'SIGKILL' },
  'killed-with-only': { given: ({ sentinels }) => sentinels.slice(0, 1), signal: 'SIGKILL' },
  frozen: { given: leadersLast, signal: 'SIGSTOP' },
  'frozen-with-first': { given: leadersFirst, signal: 'SIGSTOP' },
};

const libraries = LIBRARIES.filter(({ missing }) => !missing);

/** Resolves with whether each library writes in the end. */
async function run({ given, signal }: Scenario, deploy: () => Promise<Deployment>): Promise<readonly boolean[]> {
  const deployment = await deploy();
  const ports = await given(deployment);
  const clients = libraries.map((library) => startClient(library, ports));
  const allWrite = (): boolean => clients.every(({ writes }) => writes >= WRITES);
  const awaitWrites = async (millis: number): Promise<void> => {
    for (const end = performance.now() + millis; !allWrite() && performance.now() < end; ) await pause(100);
  };
  try {
    await awaitWrites(START_MILLIS);
    if (signal !== undefined && allWrite()) {
      const witness = deployment.sentinels[1]!;
      const before = await leaderAt(witness);
      deployment.signalLeader(signal);
      await until(
        'a new leader',
        async () => !['', before.trim()].includes((await leaderAt(witness)).trim()) || undefined,
      );
      for (const client of clients) client.writes = 0;
      await awaitWrites(STUCK_MILLIS);
    } else if (signal !== undefined) throw new Error('not all clients write before the fault');
    for (const { name, writes, lastError } of clients)
      if (writes < WRITES) console.error(`  ${name} is stuck at ${deploy.name}: ${lastError || 'it reports no error'}`);
    return clients.map(({ writes }) => writes >= WRITES);
  } finally {
    for (const client of clients) client.stop();
    await deployment.end();
  }
}

endOnSignals();
const wanted = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(SCENARIOS);
if (!wanted.every((name) => name in SCENARIOS))
  throw new Error(`the scenarios are ${Object.keys(SCENARIOS).join(', ')}`);
for (const { name, missing } of LIBRARIES) if (missing) console.log(`${name} is not tried; it needs ${missing}`);
const printRow = (cells: readonly string[]): void =>
  console.log(
    cells
      .map((cell) => cell.padEnd(19))
      .join('')
      .trimEnd(),
  );
printRow(['Redis / workers', ...libraries.map(({ name }) => name)]);
for (const name of wanted) {
  const theirs = await run(SCENARIOS[name]!, realSentinels);
  const ours = await run(SCENARIOS[name]!, workers);
  printRow([
    name,
    ...theirs.map((writes, at) => [writes, ours[at]].map((it) => (it ? 'writes' : 'stuck')).join(' / ')),
  ]);
  if (theirs.some((writes, at) => writes && !ours[at])) process.exitCode = 1;
}
