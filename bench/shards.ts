/**
 * `npm run bench -- shards [ROUNDS]` measures two things on one embedded node, and exits with 1 if a goal is missed:
 * - the rate of a state machine that holds its thread for 1 ms a command, in 8 shards beside 1;
 * - the p99 of a shard's commands while another shard hangs, is full or recovers, beside its p99 while all are idle. A
 *   shard that hangs computes in a loop. A shard that recovers has lost its thread, and replays its whole log.
 *   A shard that is full has reached its quota of disk, and has a command waiting.
 *
 * Run it on a quiet host. A held thread needs a free processor to wake up, and each delay lengthens its command.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pause } from '../src/base/clock.ts';
import { median } from '../src/base/statistics.ts';
import { type LogService, setMachineQuota, startNode } from '../src/index.ts';
import { freePorts } from '../src/net/free-ports.ts';
import { until } from '../src/tools/cluster/until.ts';
import { inTurn, medianRatio, roundsAsked } from './rounds.ts';
import { COMMAND, HANG_MILLIS, QUERY } from './shards/machine.ts';

const SHARDS = 8;
const GOAL = { rate: 7, p99: 2 };
const RAMP_MILLIS = 500;
const RATE_MILLIS = 4000;
/** Each shard gets this many callers, who send this many commands at a time. */
const CALLERS = 4;
const BATCH = 32;
const SPACING_MILLIS = 8;
/** A quota that the log exceeds already. The state machine takes no snapshots, so its shard cannot make room. */
const TINY_QUOTA_BYTES = 1024;
const REPLAYED_BATCHES = 100;
const REPLAYED_BATCH = 10_000;
const PATIENT = { deadlineMillis: 60_000 };

const commands = (kind: number, count: number) => new Array<Uint8Array>(count).fill(Uint8Array.of(kind));

/**
 * Resolves with the commands per second of these shards together, while all of them are under load.
 *
 * Calls that are sent together share a batch of the log, and are answered together. Callers who send again at once would
 * therefore stay in step, and the state machine would idle during each commit. So a shard's calls are sent some time apart.
 */
async function rateOf(shards: readonly LogService[]): Promise<number> {
  const batch = commands(COMMAND.hold, BATCH);
  const start = performance.now() + RAMP_MILLIS;
  const end = start + RATE_MILLIS;
  let count = 0;
  const load = (shard: LogService): Promise<void>[] => {
    let turn = Promise.resolve();
    return Array.from({ length: CALLERS }, async () => {
      while (performance.now() < end) {
        turn = turn.then(() => pause(SPACING_MILLIS));
        await turn;
        await shard.proposeBatch(batch, PATIENT);
        const now = performance.now();
        if (now >= start && now < end) count += BATCH;
      }
    });
  };
  await Promise.all(shards.flatMap(load));
  return (1000 * count) / RATE_MILLIS;
}

/** Sends one command after the other to `shard` for as long as `disturb` takes. */
async function latencyDuring(shard: LogService, disturb: () => Promise<unknown>) {
  const millis: number[] = [];
  let errors = 0;
  let isOver = false;
  const disturbed = disturb().finally(() => (isOver = true));
  const call = async (): Promise<void> => {
    while (!isOver) {
      const start = performance.now();
      await shard.propose(Uint8Array.of(COMMAND.hold)).catch((error: unknown) => {
        errors += 1;
        console.error(`a call to the undisturbed shard has failed: ${error}`);
      });
      millis.push(performance.now() - start);
    }
  };
  await Promise.all([disturbed, call()]);
  return { millis, errors };
}

const p99Of = (millis: readonly number[]): number =>
  millis.toSorted((one, other) => one - other)[Math.ceil(0.99 * millis.length) - 1]!;

const rounds = { rounds: roundsAsked(3), alternates: true };
const directory = mkdtempSync(join(tmpdir(), 'scriptorium-shards-'));
const machine = new URL('shards/machine.js', import.meta.url);
const address = `127.0.0.1:${(await freePorts(1))[0]}`;
const node = await startNode({ directory, address, machines: { one: machine, many: { machine, shards: SHARDS } } });
try {
  await node.ready();
  const one = node.machines.one;
  const { shards } = node.machines.many;
  const [ofOne = [], ofMany = []] = await inTurn([[one], shards], rounds, rateOf);
  const gain = medianRatio(ofMany, ofOne);
  const rates = `${median(ofMany)!.toFixed(0)} commands/s beside ${median(ofOne)!.toFixed(0)}`;
  console.log(`${SHARDS} shards beside 1: ${rates}, ${gain.toFixed(2)} × (goal: at least ${GOAL.rate} ×)`);
  if (gain < GOAL.rate) process.exitCode = 1;

  const other = shards[1]!;
  for (let sent = 0; sent < REPLAYED_BATCHES; sent++)
    await other.proposeBatch(commands(COMMAND.nothing, REPLAYED_BATCH), PATIENT);
  const crash = async (): Promise<void> => {
    const askInstance = () => other.read(Uint8Array.of(QUERY.instance), PATIENT);
    const old = Buffer.from(await askInstance());
    await other.read(Uint8Array.of(QUERY.crash, ...old), PATIENT).catch(() => {});
    await until('the shard to recover', async () => !old.equals(await askInstance().catch(() => old)) || undefined);
    // A worker gives up after three crashes without a new entry between them.
    await other.propose(Uint8Array.of(COMMAND.nothing), PATIENT);
  };
  const during = (disturb: () => Promise<unknown>) => latencyDuring(shards[0]!, disturb);
  const whileFull = async () => {
    await setMachineQuota('one', TINY_QUOTA_BYTES, { peers: [address] });
    await until('the shard to be full', () => node.alarms.find(({ code }) => code === 'full-quota'));
    const waiting = one.propose(Uint8Array.of(COMMAND.nothing), PATIENT);
    const result = await during(() => pause(HANG_MILLIS));
    await setMachineQuota('one', null, { peers: [address] });
    await waiting;
    await until('the shard to have room', () => node.alarms.every(({ code }) => code !== 'full-quota') || undefined);
    return result;
  };
  const disturbances = [
    ['is idle', () => during(() => pause(HANG_MILLIS))],
    ['hangs', () => during(() => other.read(Uint8Array.of(QUERY.hang), PATIENT))],
    ['is full', whileFull],
    ['recovers', () => during(crash)],
  ] as const;
  const results = await inTurn(disturbances, rounds, ([, measure]) => measure());
  const [own = 0] = results.map((all) => p99Of(all.flatMap(({ millis }) => millis)));
  for (const [at, all] of results.entries()) {
    const millis = all.flatMap((round) => round.millis);
    const errors = all.reduce((sum, round) => sum + round.errors, 0);
    const p99 = p99Of(millis);
    const figures = `p99 ${p99.toFixed(1)} ms, ${(p99 / own).toFixed(2)} ×; ${errors} errors in ${millis.length} calls`;
    console.log(`while another shard ${disturbances[at]![0]}: ${figures}`);
    if (p99 > GOAL.p99 * own || errors > 0) process.exitCode = 1;
  }
  console.log(`goal: at most ${GOAL.p99} ×, and no error`);
} finally {
  await node.stop();
  rmSync(directory, { recursive: true });
}
