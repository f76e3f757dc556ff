/**
 * Usage: `cost-main.js bytes|collections|system-calls`. Leads a cluster of three scribes and counts what calls cost.
 * This is a separate process because the test runner tracks every promise, which allocates memory. The program prints
 * its `Count` to stderr, because V8 prints its trace to stdout.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeSync } from 'node:fs';
import type { HeapProfiler } from 'node:inspector';
import { Session } from 'node:inspector/promises';
import { basename, join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { allowHeapGrowth } from '../../../src/cli/heap-growth.ts';
import { startEmbeddedCluster } from './embedded-cluster.ts';

export interface Count {
  readonly total: number;
  /** The sources of the total, largest first. */
  readonly parts: readonly string[];
  /** The system calls of one scribe, including waits: of all its threads, and of its event loop alone. */
  readonly scribe?: { readonly total: number; readonly eventLoop: number };
}

const CALLERS = 1000;
const WARM_CALLS = 300_000;
const SAMPLED_CALLS = 100_000;
const SINGLE_WRITES = 1000;
const COUNTED_WRITES = 200;
const MAX_TRACES = 30;
/** The shortest timer of a write's path is the journal's: it writes a seal when it has been idle for 5 ms. */
const MAX_PAUSE_MILLIS = 4;

const machine = new URL('answering-machine.js', import.meta.url);
const cluster = await startEmbeddedCluster({ machine, snapshotLogBytes: 0 });
const command = Buffer.alloc(256, 7);
const propose = (): Promise<unknown> => cluster.service.propose(command);

async function repeat(call: () => Promise<unknown>, count: number, callers: number): Promise<void> {
  let left = count;
  const caller = async (): Promise<void> => {
    while (left-- > 0) await call();
  };
  await Promise.all(Array.from({ length: callers }, caller));
}

class Tally {
  readonly #amounts = new Map<string, number>();
  total = 0;

  add(name: string, amount: number): void {
    this.#amounts.set(name, (this.#amounts.get(name) ?? 0) + amount);
    this.total += amount;
  }

  from(min: number): string[] {
    const largest = [...this.#amounts].filter(([, amount]) => amount >= min).sort(([, a], [, b]) => b - a);
    return largest.map(([name, amount]) => `${name} ${amount.toFixed(1)}`);
  }
}

async function allocatedBy(call: () => Promise<unknown>): Promise<Tally> {
  const session = new Session();
  session.connect();
  await session.post('HeapProfiler.startSampling', {
    samplingInterval: 4096,
    includeObjectsCollectedByMajorGC: true,
    includeObjectsCollectedByMinorGC: true,
  } as object);
  await repeat(call, SAMPLED_CALLS, CALLERS);
  const { profile } = await session.post('HeapProfiler.stopSampling');
  session.disconnect();
  const tally = new Tally();
  const visit = ({ callFrame, selfSize, children }: HeapProfiler.SamplingHeapProfileNode, above: string): void => {
    const name = `${callFrame.url === '' ? above : basename(callFrame.url)}:${callFrame.functionName}`;
    tally.add(name, selfSize / SAMPLED_CALLS);
    for (const child of children) visit(child, name);
  };
  visit(profile.head, '');
  return tally;
}

/** Takes the minimum of three rounds, because code allocates more until it is optimised, which can take long. */
async function minAllocatedBy(call: () => Promise<unknown>): Promise<Tally> {
  await repeat(call, WARM_CALLS, CALLERS);
  const rounds = [await allocatedBy(call), await allocatedBy(call), await allocatedBy(call)];
  return rounds.reduce((min, round) => (round.total < min.total ? round : min));
}

async function bytes(): Promise<Count> {
  const calls = await minAllocatedBy(propose);
  const settled = Promise.resolve();
  const loop = await minAllocatedBy(() => settled);
  return { total: calls.total - loop.total, parts: [...calls.from(3), `less the loop ${loop.total.toFixed(1)}`] };
}

/** Makes calls while V8 traces each garbage collection for the test to read. Returns the number of calls. */
async function collections(): Promise<Count> {
  const calls = 1_000_000;
  await repeat(propose, WARM_CALLS, CALLERS);
  // V8 sets the heap's limit at each full collection, by default from measured speeds. So the warm-up ends with a full
  // collection, under the same growth policy as in `scriptorium worker`.
  allowHeapGrowth();
  gc!();
  setFlagsFromString('--trace-gc');
  await repeat(propose, calls, CALLERS);
  setFlagsFromString('--no-trace-gc');
  return { total: calls, parts: [] };
}

/**
 * Returns the system calls of all threads of all processes, one on each line. A `getppid` separates two writes. This
 * uses perf, because strace would make writes so slow that timers fire during each.
 */
async function traceWrites(): Promise<string> {
  const file = join(cluster.directory as string, 'trace');
  const flags = ['-e', 'raw_syscalls:sys_enter', '-m', '8M', '-o', file, '-p', cluster.pids.join()];
  const perf = spawn('perf', ['record', '--no-buildid', '--delay=-1', '--control=fd:0,3', ...flags], {
    stdio: ['pipe', 'ignore', 'ignore', 'pipe'],
  });
  const closed = once(perf, 'close');
  perf.stdin!.write('enable\n');
  await Promise.race([once(perf.stdio[3]!, 'data'), closed]);
  if (perf.exitCode !== null) throw new Error('perf cannot record system calls');
  await repeat(() => propose().then(() => process.ppid), SINGLE_WRITES, 1);
  perf.kill('SIGINT');
  await closed;
  const script = ['script', '-i', file, '-F', 'trace:pid,tid,time,trace'];
  return execFileSync('perf', script, { encoding: 'latin1', maxBuffer: 2 ** 28 });
}

/** The names of the system calls of this architecture, by number. */
function namesOfCalls(): Map<string, string> {
  const macros = execFileSync('c++', ['-E', '-dM', '-'], { input: '#include <sys/syscall.h>', encoding: 'latin1' });
  return new Map([...macros.matchAll(/^#define __NR_(\w+) (\d+)$/gm)].map(([, name, number]) => [number!, name!]));
}

/** Returns the 10th percentile of the counts. The compiler, the garbage collector and contended locks add to some writes. */
function tenthPercentile(writes: readonly (readonly string[])[], isCounted: (call: string) => boolean): number {
  const counts = writes.map((calls) => calls.filter(isCounted).length).sort((left, right) => left - right);
  return counts[Math.floor(counts.length / 10)]!;
}

interface TracedWrite {
  readonly calls: string[];
  /** The processes that have sent something. */
  readonly senders: Set<string>;
  /** Whether a scribe was idle for so long that its timers may have fired. */
  hasPause: boolean;
}

/**
 * Traces a series of writes, and returns the system calls of those that can be counted. It leaves out the writes that not
 * all scribes answered, which would look too cheap. It also leaves out the writes on both sides of a pause, because a
 * timer may have added to them. A busy host makes more pauses, and so only leaves fewer writes.
 */
async function undisturbedWrites(names: ReadonlyMap<string, string>): Promise<string[][]> {
  const writes: TracedWrite[] = [];
  const lastSentMillis = new Map<string, number>();
  for (const [, pid, thread, time, number] of (await traceWrites()).matchAll(
    /^ *(\d+)\/(\d+) +([\d.]+): +NR (\d+)/gm,
  )) {
    const name = names.get(number!) ?? number!;
    const isScribe = Number(pid) !== process.pid;
    const millis = 1000 * Number(time);
    if (name === 'getppid') writes.push({ calls: [], senders: new Set(), hasPause: false });
    else
      writes
        .at(-1)
        ?.calls.push(`${isScribe ? 'scribes' : 'leader'}${pid === thread ? '' : ' (other threads)'} ${name}`);
    if (/^send/.test(name) || (pid === thread && /^write/.test(name))) {
      writes.at(-1)?.senders.add(pid!);
      lastSentMillis.set(pid!, millis);
    }
    if (isScribe && /^recv/.test(name) && millis - (lastSentMillis.get(pid!) ?? 0) > MAX_PAUSE_MILLIS)
      for (const write of writes.slice(-2)) write.hasPause = true;
  }
  return writes.filter((it) => it.senders.size === cluster.pids.length && !it.hasPause).map(({ calls }) => calls);
}

async function systemCalls(): Promise<Count> {
  // Until a journal's window of recent blocks is full, each block takes new memory.
  await repeat(propose, 3 * SINGLE_WRITES, 1);
  const names = namesOfCalls();
  const writes: string[][] = [];
  for (let traces = 0; writes.length < COUNTED_WRITES; traces++) {
    if (traces === MAX_TRACES) throw new Error(`only ${writes.length} writes of ${traces} traces can be counted`);
    writes.push(...(await undisturbedWrites(names)));
  }
  writes.sort((left, right) => left.length - right.length);
  const lengthAt = (share: number): number => writes[Math.floor(writes.length * share)]!.length;
  const cheapest = writes.slice(0, writes.length / 5);
  const tally = new Tally();
  for (const call of cheapest.flat()) tally.add(call, 1 / cheapest.length);
  const ofScribe = (who: RegExp): number =>
    tenthPercentile(writes, (call) => who.test(call)) / (cluster.pids.length - 1);
  return {
    total: tenthPercentile(writes, (call) => !/poll|futex/.test(call)),
    scribe: { total: ofScribe(/^scribes/), eventLoop: ofScribe(/^scribes \w/) },
    parts: [...tally.from(0.1), `${lengthAt(0.1)} with waits, and ${lengthAt(0.5)} in the median write`],
  };
}

const COUNTS: Record<string, () => Promise<Count>> = { bytes, collections, 'system-calls': systemCalls };
try {
  writeSync(2, `${JSON.stringify(await COUNTS[process.argv[2]!]!())}\n`);
} finally {
  await cluster.close();
}
