/**
 * Judges whether a measurement can be trusted, for all tools that make a load. Noise is processor time that the
 * measured system could not have, because other programs used it or because a hypervisor took it (steal time).
 *
 * The time of other programs is a host's busy time minus our own time. Our own time has two parts:
 * - This process and its descendants, whose time Linux keeps even after they have been killed.
 * - All other servers, each of which reports its own time and its host's busy time.
 *
 * A doubt is a sentence that tells the user why a result may be wrong.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { formatCounted, formatShare } from '../../base/format.ts';
import { sum } from '../../base/statistics.ts';
import { type ProcessTimes, processorTimes } from '../../net/status/threads.ts';
import { processTree, totalCpuSeconds } from './cpu.ts';
import type { Latencies, Percentile } from './latencies.ts';
import type { MeasuredSystem } from './subject.ts';
import type { Reading } from './utilization.ts';

/** A host is noisy if other programs use this share of its processors. */
const CROWDED = 0.2;
/** A host is noisy if the hypervisor takes this share of its processors, which stalls threads for milliseconds. */
const STOLEN = 0.05;
/** Noise that lasts this long can spoil one load of a run, even if the mean of the run is low. */
const BURST_SECONDS = 3;
/** A burst of other programs must reach this share, because kernel threads that serve a heavy load count among them. */
const CROWDED_BURST = 0.4;
/** Other programs may explain a slow second if their share exceeds their usual share by this much. */
const SURGE = 0.15;
/** Linux counts processor time in ticks of 10 ms, so a shorter sample would be too coarse. */
const START_MILLIS = 500;
/** A result is repeatable if the upper end of its confidence interval is less than this many times the lower end. */
const AGREEING = 1.2;
/** A rate has collapsed if it is below a gate's threshold times this factor. */
const COLLAPSED = 0.5;

/** The noise on one host. Both shares are of the same processors and the same `seconds`, so their sum is at most 1. */
export interface HostNoise {
  readonly host: string;
  readonly seconds: number;
  readonly others: number;
  readonly stolen: number;
}

/** The counters of one host at one moment. */
interface Counters {
  /** The times of each process that answered, by the id of its first thread. */
  readonly processes: Map<number, ProcessTimes>;
  /** The processor time of this process and its descendants; 0 on other hosts. */
  readonly treeMillis: number;
}

function countersByHost(readings: readonly Reading[]): Map<string, Counters> {
  const here = readings.find(({ roles }) => roles.includes('load'))?.host;
  const tree = processTree();
  const hosts = new Map<string, Counters>();
  for (const { host, roles, usage } of readings) {
    const id = usage.threads[0]?.id;
    const isInTree = host === here && usage.threads.some((thread) => tree.pids.has(thread.id));
    if (id === undefined || (isInTree && !roles.includes('load'))) continue;
    const counters = hosts.get(host) ?? { processes: new Map(), treeMillis: host === here ? 1000 * tree.seconds : 0 };
    // The time of the load generator is already part of `treeMillis`.
    counters.processes.set(id, isInTree ? { ...usage, cpuMillis: 0 } : usage);
    hosts.set(host, counters);
  }
  return hosts;
}

const cpuMillisOf = ({ cpuMillis, threads }: ProcessTimes): number =>
  typeof cpuMillis === 'number' ? cpuMillis : sum(threads.map(({ runMillis }) => runMillis));

/** Returns the share of the processors' `total` time that was neither idle, nor stolen, nor our `own`. */
const othersShareOf = ({ total, busy, stolen }: Record<'total' | 'busy' | 'stolen', number>, own: number): number =>
  Math.min(1, Math.max(0, busy - stolen - own) / (total || 1));

/** Returns null if a server came or went in between, because its unknown time would be blamed on other programs. */
function noiseBetween(host: string, before: Counters, after: Counters): HostNoise | null {
  if (before.processes.size !== after.processes.size) return null;
  let own = after.treeMillis - before.treeMillis;
  // Processes may be pinned to some of the processors. Take the host's times from the least restricted process.
  let widest = { total: 0, busy: 0, stolen: 0, seconds: 0 };
  for (const [id, now] of after.processes) {
    const old = before.processes.get(id);
    if (old === undefined || now.nowMillis <= old.nowMillis) return null;
    own += cpuMillisOf(now) - cpuMillisOf(old);
    const spent = (time: keyof ProcessTimes['processors']): number => now.processors[time] - old.processors[time];
    const seconds = (now.nowMillis - old.nowMillis) / 1000;
    if (spent('totalMillis') > widest.total)
      widest = { total: spent('totalMillis'), busy: spent('busyMillis'), stolen: spent('stolenMillis'), seconds };
  }
  const { total, stolen, seconds } = widest;
  if (total === 0 || own < 0) return null;
  return { host, seconds, others: othersShareOf(widest, own), stolen: stolen / total };
}

function joined(first: HostNoise | undefined, second: HostNoise): HostNoise {
  if (first === undefined) return second;
  const seconds = first.seconds + second.seconds;
  const mean = (share: 'others' | 'stolen'): number =>
    (first[share] * first.seconds + second[share] * second.seconds) / seconds;
  return { host: first.host, seconds, others: mean('others'), stolen: mean('stolen') };
}

const isNoisy = ({ others, stolen }: HostNoise): boolean => others >= CROWDED || stolen >= STOLEN;

/** Returns the noise of one period as a multiple of the least noise that counts as a burst. */
const burstOf = (noise: HostNoise | undefined): number =>
  noise === undefined || noise.seconds < BURST_SECONDS
    ? 0
    : Math.max(noise.others / CROWDED_BURST, noise.stolen / STOLEN);

/** Reads our processes. A reading with the role `load` must be of this process, and names this host. */
type Processes = Pick<MeasuredSystem, 'readings' | 'followers'>;

/** Measures the noise on each host from the first sample to the last, in memory that does not grow. */
export class NoiseWatch {
  readonly #processes: Processes;
  readonly #means = new Map<string, HostNoise>();
  readonly #bursts = new Map<string, HostNoise>();
  #last = new Map<string, Counters>();

  constructor(processes: Processes) {
    this.#processes = processes;
  }

  /** Takes readings and returns them. Sample often if remote servers restart, because such a period is left out. */
  async sample(): Promise<readonly Reading[]> {
    const followers = (await this.#processes.followers?.()) ?? [];
    const readings = await this.#processes.readings();
    const hosts = countersByHost([...followers, ...readings]);
    for (const [host, after] of hosts) {
      const before = this.#last.get(host);
      const noise = before === undefined ? null : noiseBetween(host, before, after);
      if (noise === null) continue;
      this.#means.set(host, joined(this.#means.get(host), noise));
      if (burstOf(noise) >= Math.max(1, burstOf(this.#bursts.get(host)))) this.#bursts.set(host, noise);
    }
    this.#last = hosts;
    return readings;
  }

  /** The mean noise of each host so far. If a mean would hide a burst, the worst burst replaces it. */
  get found(): HostNoise[] {
    return [...this.#means].map(([host, mean]) => (isNoisy(mean) ? mean : (this.#bursts.get(host) ?? mean)));
  }
}

/** Describes the noise with one figure, which is a sum if both other programs and the hypervisor took time. */
function takenFrom({ host, others, stolen }: HostNoise): string {
  const part = (share: number): string => `${formatShare(share)} of the processors of ${host}`;
  if (stolen < STOLEN) return `Other programs used ${part(others)}`;
  if (others < CROWDED) return `The hypervisor (steal time) took ${part(stolen)}`;
  return `Other programs and the hypervisor (steal time) took ${part(others + stolen)}`;
}

const remedyFor = ({ others }: HostNoise): string =>
  others < CROWDED ? 'Use a VM with dedicated cores.' : 'Measure again when it is quiet.';

/** Returns a doubt for each host that was noisy during a run. */
export const doubtsAbout = (noise: readonly HostNoise[] = []): string[] =>
  noise
    .filter(isNoisy)
    .map((it) => `${takenFrom(it)} over ${Math.ceil(it.seconds)} s, so another run may differ. ${remedyFor(it)}`);

/** Watches the hosts for half a second before a load, and returns a doubt for each host that is already noisy. */
export async function doubtsAtStart(processes: Processes): Promise<string[]> {
  const watch = new NoiseWatch(processes);
  await watch.sample();
  await delay(START_MILLIS);
  await watch.sample();
  return watch.found.filter(isNoisy).map((it) => `${takenFrom(it)} before the load began. ${remedyFor(it)}`);
}

/**
 * Measures only this host and asks no server, so that it is cheap enough for each second of a load. The returned
 * function reports the processor time of `pids` since this call, and the share that all other programs used.
 */
export function startCpuMeter(pids: readonly number[]): () => { cpuSeconds: number; othersShare: number } {
  const before = processorTimes();
  const ownBefore = totalCpuSeconds(pids);
  return () => {
    const now = processorTimes();
    const cpuSeconds = totalCpuSeconds(pids) - ownBefore;
    const spent = (time: keyof typeof now): number => now[time] - before[time];
    const times = { total: spent('totalMillis'), busy: spent('busyMillis'), stolen: spent('stolenMillis') };
    return { cpuSeconds, othersShare: othersShareOf(times, 1000 * cpuSeconds) };
  };
}

/** Whether other programs used so much more than their `usual` share that it may explain a slow second. */
export const isSurge = (share: number, usual: number): boolean => share > usual + SURGE;

/** Whether another run can be expected to agree within 20 % with a result that has this confidence interval. */
export const isRepeatable = (range: readonly [number, number] | null): boolean =>
  range !== null && range[1] < AGREEING * range[0];

/** A measured value with its confidence interval, which is null if the measurement was too short. */
interface Estimate {
  readonly value: number;
  readonly range: readonly [low: number, high: number] | null;
}

/**
 * Whether a rate fell so far on quiet hosts that its range does not matter. A regression that causes stalls also widens
 * its own range, and would otherwise always be too noisy to tell.
 */
export const hasCollapsed = (ratio: number, threshold: number, noise: readonly HostNoise[] = []): boolean =>
  ratio < COLLAPSED * threshold && !noise.some(isNoisy);

export type Outcome = 'passed' | 'failed' | 'too noisy';

/**
 * Judges whether `dividend / divisor` is at least `threshold`. The ratio passes if its whole confidence interval
 * reaches the threshold, and fails if none of the interval does. Both values must be above 0.
 *
 * An interval cannot see a program that was busy during a whole run. Such noise in the run of the `baseline` may
 * explain a pass, and in the run of the `candidate` a failure.
 */
export function judgeRatio(
  dividend: Estimate,
  divisor: Estimate,
  threshold: number,
  noise: Record<'baseline' | 'candidate', readonly HostNoise[] | undefined>,
): Outcome {
  const ratio = dividend.value / divisor.value;
  if (dividend.range === null || divisor.range === null) return 'too noisy';
  // The relative errors of two independent measurements add in quadrature.
  const margin = (ofDividend: number, ofDivisor: number): number =>
    Math.exp(Math.hypot(Math.log(ofDividend / dividend.value), Math.log(ofDivisor / divisor.value)));
  const low = ratio / margin(dividend.range[0], divisor.range[1]);
  const high = ratio * margin(dividend.range[1], divisor.range[0]);
  if (low >= threshold && !noise.baseline?.some(isNoisy)) return 'passed';
  return high < threshold && !noise.candidate?.some(isNoisy) ? 'failed' : 'too noisy';
}

/** With fewer samples than these, a percentile is just the slowest call. */
export const MIN_SAMPLES: Record<Percentile, number> = { p50: 2, p90: 10, p99: 100, p999: 1000, p9999: 10_000, max: 1 };

/** Returns a doubt if there are too few samples for the percentile on which a result rests. */
export const doubtsAboutSamples = ({ count }: Latencies, percentile: Percentile): string[] =>
  count < MIN_SAMPLES[percentile]
    ? [`The latency rests on only ${formatCounted(count, 'sample')}, too few for its percentile. Give more --seconds.`]
    : [];
