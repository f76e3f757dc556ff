/**
 * `npm run bench -- typed [ROUNDS [PART …]]` measures what a typed state machine costs. The parts are counter, hold,
 * timers, map and apply. Each target compares two measurements of this run. Exits with 1 if a target is missed.
 */

import assert from 'node:assert/strict';
import { fileURLToPath } from 'node:url';
import { decodeOutcomes, encodeCalls, OUTCOME, TYPED_COMMAND } from '../src/apps/typed/format/calls.ts';
import { encodeValue } from '../src/apps/typed/values/index.ts';
import { pause } from '../src/base/clock.ts';
import { median } from '../src/base/statistics.ts';
import { machineClient } from '../src/machine.ts';
import { Client } from '../src/node/client/client.ts';
import { Cluster } from '../src/tools/cluster/cluster.ts';
import { totalCpuSeconds } from '../src/tools/load/cpu.ts';
import { runLoad } from '../src/tools/load/load.ts';
import { inTurn, medianRatio, roundsAsked } from './rounds.ts';
import { meanMicros, timeCalls } from './timing.ts';
import { holdMicros } from './typed/hold.ts';
import machine, { keyOf, SHAPES, type Shape } from './typed/machine.ts';

const LOAD = { queueDepth: 1000, rate: null, batch: 1, seconds: 1.5, warmupSeconds: 0.5 };
const SMALL = 1000;
const LARGE = 1_000_000;
const TIMERS = 100_000;
const IDLE_SECONDS = 3;
const CHANGES_PER_ROUND = 20_000;
const TYPED = './typed/machine.js';

const rounds = roundsAsked(5);

/** `anyKey` draws keys from all over the state, so that the processor's caches do not hold them. */
let draws = 0;
const anyKey = (size: number): string => keyOf((Math.imul(++draws, 0x9e3779b1) >>> 0) % size);

type Measure = () => number | Promise<number>;

/** Measures both subjects in turn. Returns the median of each, and the median of their ratios in each round. */
async function compare(base: Measure, other: Measure): Promise<{ base: number; other: number; ratio: number }> {
  const [bases = [], others = []] = await inTurn([base, other], { rounds }, (measure) => measure());
  return { base: median(bases)!, other: median(others)!, ratio: medianRatio(others, bases) };
}

function report(line: string, isMet: boolean): void {
  console.log(isMet ? line : `${line}: MISSED`);
  if (!isMet) process.exitCode = 1;
}

async function withCluster(module: string, use: (client: Client, cluster: Cluster) => Promise<void>): Promise<void> {
  await Cluster.with({ workers: 1, machine: fileURLToPath(new URL(module, import.meta.url)) }, async (cluster) => {
    await using client = await Client.connect({ workers: cluster.workers.map(({ address }) => address) });
    await use(client, cluster);
  });
}

const throughputOf = (call: () => Promise<unknown>) => async () => {
  const { throughput, errors } = await runLoad({ caller: () => call, acknowledged() {} }, LOAD);
  assert.deepEqual(errors, {});
  return Math.round(throughput);
};

async function counters(bytes: Client, typed: Client): Promise<void> {
  const one = Buffer.from('1');
  const { commands } = machineClient<typeof machine>(typed);
  const { base, other, ratio } = await compare(
    throughputOf(() => bytes.propose(one)),
    throughputOf(() => commands.add(1)),
  );
  report(
    `counter: ${base}/s with bytes, ${other}/s typed, ${ratio.toFixed(2)} × (target: at least 0.75)`,
    ratio >= 0.75,
  );
}

async function holds(): Promise<void> {
  const [micros = []] = await inTurn([holdMicros], { rounds }, (measure) => measure());
  console.log(`hold with a key, a timer and an event: ${median(micros)!.toFixed(0)} µs of CPU in a test cluster`);
}

const fillsOf = (shape: Shape, size: number) =>
  Array.from({ length: size / SMALL }, (_, step) => ({ shape, from: step * SMALL, count: SMALL }));

async function filledCluster(client: Client, size: number): Promise<Measure> {
  const shape = 'Map, entry changed';
  const { commands } = machineClient<typeof machine>(client);
  for (const fill of fillsOf(shape, size)) await commands.fill(fill);
  return throughputOf(() => commands.change({ shape, key: anyKey(size) }));
}

async function sizesInCluster(small: Client, large: Client): Promise<void> {
  const { base, other, ratio } = await compare(await filledCluster(large, LARGE), await filledCluster(small, SMALL));
  const costs = `${other}/s with ${SMALL} entries, ${base}/s with ${LARGE}`;
  report(`Map: ${costs}, ${ratio.toFixed(2)} × the cost (target: at most 2)`, ratio <= 2);
}

/**
 * Fills a state machine, and returns a function that measures the microseconds of one `apply`. There is no log and no
 * network, so nothing hides what the size of the state costs.
 */
function filledMachine(shape: Shape, size: number): Measure {
  const instance = machine(undefined);
  const context = { index: 0, term: 1, timestampMillis: 0, random: () => 0 };
  const commandOf = (name: string, input: unknown) =>
    encodeCalls(TYPED_COMMAND.calls, [{ name, key: '', input: encodeValue(input) }]);
  const apply = (command: Uint8Array): void => {
    context.index++;
    assert.equal(decodeOutcomes(instance.apply(command, context)!, 1)[0]!.status, OUTCOME.returned);
  };
  for (const fill of fillsOf(shape, size)) apply(commandOf('fill', fill));
  return () => {
    const commands = Array.from({ length: CHANGES_PER_ROUND }, () => commandOf('change', { shape, key: anyKey(size) }));
    return meanMicros(timeCalls(commands.length, () => apply(commands.pop()!)));
  };
}

async function sizesInApply(): Promise<void> {
  for (const shape of Object.keys(SHAPES) as Shape[]) {
    const { base, other, ratio } = await compare(filledMachine(shape, SMALL), filledMachine(shape, LARGE));
    console.log(`  apply alone, ${shape}: ${base.toFixed(1)} µs and ${other.toFixed(1)} µs, ${ratio.toFixed(2)} ×`);
  }
}

async function idleTimers(client: Client, cluster: Cluster): Promise<void> {
  const pids = [...cluster.scribes, ...cluster.workers].map(({ id }) => cluster.process(id).pid);
  const idlePercent = async (): Promise<number> => {
    const samples: number[] = [];
    for (let round = 0; round <= rounds; round++) {
      const before = totalCpuSeconds(pids);
      await pause(IDLE_SECONDS * 1000);
      samples.push((100 * (totalCpuSeconds(pids) - before)) / IDLE_SECONDS);
    }
    return median(samples.slice(1))!;
  };
  const { commands } = machineClient<typeof machine>(client);
  await commands.add(1);
  const without = await idlePercent();
  for (let set = 0; set < TIMERS; set += SMALL) await commands.setTimers(SMALL);
  const pending = await idlePercent();
  const shares = `${without.toFixed(1)} % of a core without timers, ${pending.toFixed(1)} % with ${TIMERS}`;
  report(`idle servers: ${shares} (target: within 1 % of a core)`, pending - without <= 1);
}

const PARTS: Record<string, () => Promise<void>> = {
  counter: () =>
    withCluster('../test/node/machine/machines/counter.js', (bytes) =>
      withCluster(TYPED, (typed) => counters(bytes, typed)),
    ),
  hold: holds,
  timers: () => withCluster(TYPED, idleTimers),
  map: () => withCluster(TYPED, (small) => withCluster(TYPED, (large) => sizesInCluster(small, large))),
  apply: sizesInApply,
};

for (const name of process.argv.length > 3 ? process.argv.slice(3) : Object.keys(PARTS)) {
  const part = PARTS[name];
  if (part === undefined) throw new Error(`there is no part ${name}; there are ${Object.keys(PARTS).join(', ')}`);
  await part();
}
