/** Bottleneck analysis: finds what limits one load. */
import { formatCounted, formatMicros, formatShare } from '../../base/format.ts';
import type { ClusterFigures } from './hosts/profile.ts';
import type { BenchReport, Limit } from './report.ts';

/** Processors that are busy for this share of the time are the limit. */
export const BUSY = 0.85;

/** Finds what a call waits for most, from the stages of a batch and the use of the processors. */
export function limitOfStep(step: BenchReport): Limit | null {
  if (step.cluster !== undefined) return limitOnCluster(step, step.cluster);
  const { stages, cpuSecondsPerMillion, result, environment, diskAlone, load } = step;
  const busy = ((cpuSecondsPerMillion ?? 0) / 1e6) * result.throughput;
  if (busy > BUSY * environment.cores)
    return {
      kind: 'processors',
      what: `the processors: ${busy.toFixed(1)} of ${formatCounted(environment.cores, 'core')} were busy, the load generator included`,
      remedy: 'fewer and larger calls (--batch of bench), or servers on machines of their own',
    };
  if (stages === null) {
    const isNearDisk = diskAlone !== null && result.latencyMicros.p50 < 2 * diskAlone.latencyMicros.p50;
    return load.outstanding === 1 && isNearDisk ? DISK : null;
  }
  const typical = (stage: string): number => stages[stage]?.p50Micros ?? 0;
  const waits: readonly (readonly [number, Limit])[] = [
    [typical('queue'), QUEUE],
    [typical('fsync'), DISK],
    [typical('quorum') - typical('fsync'), SCRIBES],
    [typical('apply'), STATE_MACHINE],
  ];
  return [...waits].sort(([left], [right]) => right - left)[0]![1];
}

/** A call also passes clients, TLS and event loops, which no stage times. A part that is this large still stands out. */
const LARGE_PART = 0.25;

/** The round trips were measured without load. So time that is lost in busy servers is never blamed on the network. */
function limitOnCluster({ stages, result, load }: BenchReport, cluster: ClusterFigures): Limit | null {
  if (stages === null || result.acknowledged === 0) return null;
  const typical = (stage: string): number => stages[stage]?.p50Micros ?? 0;
  const call = result.serviceMicros.p50;
  const parts: readonly (readonly [number, Limit])[] = [
    [cluster.allows.networkMicros ?? 0, NETWORK],
    [typical('fsync'), { ...DISK, what: 'the disks' }],
    [typical('queue'), { ...QUEUE, what: 'the queue before the batches' }],
    // No state machine sees synthetic load: its time in this stage is a wait for a processor.
    [load.workload === 'synthetic' ? 0 : typical('apply'), { ...STATE_MACHINE, what: "the state machine's thread" }],
  ];
  const [micros, limit] = parts.toSorted(([left], [right]) => right - left)[0]!;
  if (micros >= LARGE_PART * call)
    return {
      ...limit,
      what: `${limit.what}: ${formatMicros(micros)} of the ${formatMicros(Math.max(call, micros))} of a call`,
    };
  const { busyShare = 0, loadHost, hosts } = cluster;
  if (busyShare > BUSY)
    return {
      kind: 'processors',
      what: `the processors of ${loadHost}, ${formatShare(busyShare)} busy with the load and all else`,
      remedy: 'fewer and larger calls (--batch of bench), more cores, or the load on a host of its own',
    };
  return {
    kind: 'servers',
    what: `the threads of the load and the servers${hosts.length > 1 ? ', or bandwidth, which is not measured' : ''}`,
    remedy: 'fewer and larger calls (--batch of bench), or faster cores',
  };
}

const NETWORK: Limit = {
  kind: 'network',
  what: 'the network',
  remedy: 'hosts that are nearer to each other; for throughput, more calls in flight (--outstanding of bench)',
};
const DISK: Limit = {
  kind: 'disk',
  what: 'the disk: a call waits for it longer than for anything else',
  remedy: 'a disk with faster durable writes, or another --write-mode of the scribes: probe-disk compares them',
};
const QUEUE: Limit = {
  kind: 'queue',
  what: 'the queue before the batches: more calls wait than leave at once',
  remedy: 'fewer calls in flight (--outstanding of bench), which shortens the wait and hardly costs throughput',
};
const SCRIBES: Limit = {
  kind: 'servers',
  what: 'the way to the scribes and back, without their disks',
  remedy: 'no setting, only scribes that are nearer or less busy',
};
const STATE_MACHINE: Limit = {
  kind: 'machine',
  what: 'the state machine, which applies the commands',
  remedy: 'no setting, only a state machine that does less for each command',
};
