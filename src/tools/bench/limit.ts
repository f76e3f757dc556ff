/**
 * Bottleneck analysis for `bench` and `tune`. Given the measurements of one load, it names the resource that limited
 * the load (the "limit"), with the evidence and a remedy.
 *
 * A wrong diagnosis is worse than none. So a resource is named only if it was saturated, or if its own latency explains
 * a large part of a call's latency. A slow stage of the write path is not enough evidence, because every stage is slow
 * when the processors are busy. If the evidence points to several resources or to none, the limit is `unknown`.
 *
 * In this file, a `step` is one load together with its measurements. A disk's or link's speed "alone" is its speed as
 * measured before the load started.
 *
 * A commit waits only for the fastest scribes that form a quorum, so the other scribes cannot be the bottleneck.
 * `lastOfQuorum` selects the slowest scribe of that quorum.
 */

import { formatMicros, formatShare, formatSpeed } from '../../base/format.ts';
import { sum } from '../../base/statistics.ts';
import { THREAD_NAMES } from '../../net/status/threads.ts';
import { driveName, type Hardware, lastOfQuorum, type ScribeHardware, sharersOf } from '../load/hardware.ts';
import type { LoadOptions } from '../load/load.ts';
import { faultsOf, type Recorded } from '../load/recorder.ts';
import type { ThreadUse, Utilization } from '../load/utilization.ts';
import { isReading } from '../load/workload.ts';

/** For each kind of limit, its name in reports and its remedy. */
const KINDS = {
  'disk-latency': ["the disks' latency", 'disks with faster durable writes; bench disk compares the write modes'],
  'disk-bandwidth': ["the disks' bandwidth", 'disks that write more bytes a second, and one for each scribe'],
  'link-latency': ['the round trips', 'hosts that are nearer to each other'],
  'link-bandwidth': ["the links' bandwidth", 'a wider network'],
  processors: ['the processors', 'more cores, or fewer programs on them'],
  leader: ["the leader's thread", 'a fast core to itself, and nothing else on its event loop'],
  scribes: ["the scribes' threads", 'fast cores to themselves'],
  machine: ['the state machine', 'commands that do less, or a fast core to itself'],
  snapshots: ['snapshots', 'a free core for the thread that takes snapshots, or commands that do less'],
  log: ["the log's thread", 'more entries in each call, or a fast core to itself'],
  load: ['the load generator', 'more callers in processes of their own; the servers could take more'],
  unknown: ['cannot be told', ''],
} as const;

export interface Limit {
  readonly kind: keyof typeof KINDS;
  /** The name of the limit, a colon, and the evidence. */
  readonly what: string;
  /** Advice on how to remove the bottleneck. Empty if the limit is unknown. */
  readonly remedy: string;
}

export const limit = (kind: Limit['kind'], evidence: string): Limit => ({
  kind,
  what: `${KINDS[kind][0]}: ${evidence}`,
  remedy: KINDS[kind][1],
});

/** A processor or thread counts as saturated if it is busy for at least this share of the time. */
export const BUSY = 0.85;
/** A thread that runs for this share of the time effectively has its own core, so more cores would not help it. */
const OWN_CORE = 0.75;
/**
 * Busy processors count as contended if the host's threads wait for them for this share of the time. The figure that is
 * compared is a sum: the waiting share of each thread that handles calls, plus the share that the hypervisor took.
 */
const CONTENDED = 0.4;
/**
 * A forced pause counts as the limit if it takes at least this share of the time. There are two kinds of forced pause:
 * - The leader delays writes so that a snapshot can keep up.
 * - A CPU quota stops a thread.
 */
const HELD = 0.15;
/**
 * A disk or link counts as saturated if its traffic is between `from` and `to` times its bandwidth alone. Traffic above
 * `to` shows that the bandwidth was measured wrongly, so nothing is concluded.
 */
const FULL = { from: 0.7, to: 1.6 };
/**
 * A disk or link counts as the limit if its latency is at least this share of a call's latency. The share is below one
 * half because a call often waits for two writes: the one in progress, and then its own. So even if the disk is the
 * limit, one write may take only half as long as the call.
 */
const DOMINANT = 0.4;
/** A disk stall explains a p99 latency if the stall lasted longer than this share of the p99. */
const STALL = 0.7;
/** A round trip within one host is ignored if it is shorter than this, because it only measures two thread wake-ups. */
const WAKING_MICROS = 3000;

interface Measured {
  readonly load: Pick<LoadOptions, 'queueDepth' | 'rate' | 'batch'> & { workload: string; blockSize: number };
  readonly result: Recorded;
  readonly utilization: readonly Utilization[];
}

const useOf = ({ utilization }: Measured, scribe: ScribeHardware): Utilization | undefined =>
  utilization.find(({ id, roles }) => id === scribe.id && roles.includes('scribe'));

/**
 * Returns those threads of a process that handle calls, and not, for example, the threads for snapshots or the JIT
 * compiler. The choice depends on the role, because the process of a node has both a scribe's and a worker's threads.
 */
function threadsOnWritePath({ threads, roles }: Utilization): ThreadUse[] {
  const ofRole: string[] = roles[0] === 'scribe' ? ['fast path', 'writer', 'reader'] : [THREAD_NAMES.machine];
  return threads.filter(({ name }) => name === THREAD_NAMES.own || ofRole.includes(name));
}

/**
 * Applies `examine` to each process, and returns the limits that can affect calls. Limits of the load generator and the
 * leader always count. Limits of scribes count only if every possible commit quorum includes a scribe with a limit.
 */
function limitsOnWritePath(step: Measured, hardware: Hardware, examine: typeof fullProcessors): Limit[] {
  const find = (process: Utilization): Limit[] => examine(step, process);
  const ofScribe = (scribe: ScribeHardware): Limit[] => [useOf(step, scribe) ?? []].flat().flatMap(find);
  const needed = lastOfQuorum(hardware, (scribe) => useOf(step, scribe) && ofScribe(scribe).length);
  const others = step.utilization.filter(({ roles }) => roles[0] !== 'scribe');
  return [...others.flatMap(find), ...(needed === null ? [] : ofScribe(needed))];
}

/**
 * Returns whether the processors of a process's host were saturated, and threads queued for them.
 * @param apart A thread to leave out, so that the result shows whether other threads queued too. The thread is still
 * counted if its process is the only one observed on the host, because no other process can then show contention.
 */
function isContended({ utilization }: Measured, { host, processors }: Utilization, apart?: ThreadUse): boolean {
  const there = utilization.filter((it) => it.host === host);
  const waiting = sum(
    there.flatMap(threadsOnWritePath).map((it) => (it === apart && there.length > 1 ? 0 : it.waiting)),
  );
  return processors.busy >= BUSY && waiting + processors.stolen >= CONTENDED;
}

const isSaturated = ({ running, waiting }: ThreadUse): boolean => running + waiting >= BUSY;
/** Whether a thread waited for a processor much longer than it ran, as happens under a CPU quota. */
const isStarved = ({ running, waiting }: ThreadUse): boolean => waiting >= Math.max(HELD, 3 * running);

/**
 * Returns a limit for each thread for which `isUsedUp` is true, by default each thread that hardly ever slept. A thread
 * is skipped if it was mostly held up by contention for the host's processors. `fullProcessors` reports that case.
 */
function saturatedThreads(step: Measured, process: Utilization, isUsedUp = isSaturated): Limit[] {
  const { id, host, roles } = process;
  const found = threadsOnWritePath(process).filter(
    (it) => isUsedUp(it) && (it.running >= OWN_CORE || !isContended(step, process, it)),
  );
  return found.map(({ name, running, waiting }) => {
    const quota = waiting > running ? ', as under a CPU quota' : '';
    const times = `ran ${formatShare(running)} of the time, and waited ${formatShare(waiting)} for a processor of the host ${host}${quota}`;
    if (name === THREAD_NAMES.machine) return limit('machine', `its thread ${times}`);
    if (roles[0] === 'load') return limit('load', `its thread ${times}`);
    const kind = roles[0] === 'leader' ? 'leader' : roles.includes('load') ? 'log' : 'scribes';
    const shared = roles.includes('load') && name === THREAD_NAMES.own ? ', which also makes the load,' : '';
    return limit(kind, `the ${name} of ${kind === 'leader' ? 'the leading worker' : id}${shared} ${times}`);
  });
}

/** Returns a limit if the processors of this process's host were contended. */
function fullProcessors(step: Measured, process: Utilization): Limit[] {
  if (!isContended(step, process)) return [];
  const { busy } = process.processors;
  return [limit('processors', `${process.host} was ${formatShare(busy)} busy, and threads waited for a processor`)];
}

/** Returns a limit for each disk or link that carried about as many bytes per second as it can. */
function fullBandwidths(step: Measured, hardware: Hardware): Limit[] {
  const written = (scribe: ScribeHardware): number => useOf(step, scribe)?.written.bytes ?? 0;
  // Scribes that share a drive also share its bandwidth, so their writes are added up.
  const onDrive = (scribe: ScribeHardware): number => sum(sharersOf(hardware, scribe).map(written));
  const carried = step.result.throughput * step.load.blockSize;
  const linkUse = ({ link }: Hardware['load']) =>
    link?.isLowerBound ? 0 : carried / (link?.bytesPerSecond ?? Number.NaN);
  const diskUse = (scribe: ScribeHardware, alone = scribe.disk?.bytesPerSecond ?? Number.NaN): number =>
    (written(scribe) >= FULL.from * alone ? written(scribe) : onDrive(scribe)) / alone;
  const disk = lastOfQuorum(hardware, (it) => useOf(step, it) && diskUse(it));
  const link = lastOfQuorum(hardware, (it) => useOf(step, it) && linkUse(it));
  const ifFull = (kind: Limit['kind'], which: string, use = 0, alone = 0): Limit[] =>
    use >= FULL.from && use <= FULL.to
      ? [limit(kind, `${which} took ${formatSpeed(use * alone)}, and takes ${formatSpeed(alone)} alone`)]
      : [];
  return [
    ...ifFull('disk-bandwidth', `the ${disk && driveName(hardware, disk)}`, disk?.cost, disk?.disk?.bytesPerSecond),
    ...ifFull('link-bandwidth', `the link to ${link?.id} on ${link?.host}`, link?.cost, link?.link?.bytesPerSecond),
    ...ifFull(
      'link-bandwidth',
      "the load's link to the leader",
      linkUse(hardware.load),
      hardware.load.link?.bytesPerSecond,
    ),
  ];
}

/**
 * Estimates the duration of a typical call (`call`), and how much of it is spent in the state machine (`apply`), on the
 * disk (`disk`) and on round trips (`trips`), all in microseconds. `last` is the slowest scribe of the quorum.
 */
function partsOfCall(step: Measured, hardware: Hardware) {
  const { load, result, utilization } = step;
  const stages = utilization.find(({ roles }) => roles.includes('leader'))?.stages;
  // A call's latency is counted from when the call was due, and its service time from when it was sent. If most callers
  // are busy, the latency also includes a wait for a free caller, which is a symptom of the bottleneck and not its
  // cause. So use the service time if the number of busy callers (`inFlight`) is more than half of all callers.
  const inFlight = ((result.throughput / load.batch) * result.serviceMicros.p50) / 1e6;
  const { p50 } = inFlight > load.queueDepth / 2 ? result.serviceMicros : result.latencyMicros;
  // In a closed loop with many callers, derive the mean latency from the throughput. Unlike p50, the mean includes
  // stalls.
  const whole =
    load.rate === null && load.queueDepth > 1 ? (1e6 * load.queueDepth * load.batch) / result.throughput : p50;
  const [queue = 0, quorum = 0, apply = 0] = [stages?.queue, stages?.quorum, stages?.apply].map((it) => it?.p50Micros);
  const trip = ({ host, link }: Hardware['load']): number =>
    link === null || (host === hardware.leader?.host && link.roundTripMicros < WAKING_MICROS)
      ? 0
      : link.roundTripMicros;
  const sync = (scribe: ScribeHardware): number => {
    const use = useOf(step, scribe);
    const alone = scribe.disk?.p50Micros ?? 0;
    const loaded = use === undefined ? Number.NaN : use.stages.fsync.p50Micros || alone;
    // On busy processors, a scribe is slow to notice that a write is done, so its fsync time overstates disk latency.
    return use !== undefined && use.processors.busy >= BUSY ? Math.min(loaded, alone) : loaded;
  };
  const last = lastOfQuorum(hardware, (scribe) => trip(scribe) + sync(scribe));
  const [disk, trips] = last === null ? [0, 0] : [sync(last), trip(last)];
  return { call: Math.max(whole - queue, quorum + apply, disk), apply, disk, trips: trips + trip(hardware.load), last };
}

/** Returns a limit for the disk latency or the round trips, if they make up a large share of a call's duration. */
function longWaits(step: Measured, hardware: Hardware): Limit[] {
  const { call, disk, trips, last } = partsOfCall(step, hardware);
  const ifLong = (kind: Limit['kind'], micros: number, where: string): Limit[] =>
    micros >= DOMINANT * call
      ? [limit(kind, `${formatMicros(micros)} of the ${formatMicros(call)} of a call${where}`)]
      : [];
  return [
    ...ifLong('disk-latency', disk, `, at the ${last && driveName(hardware, last)}`),
    ...ifLong('link-latency', trips, ''),
  ];
}

/** Returns the first limit if all limits are of one kind, `unknown` if they differ, and undefined if there are none. */
function agreed(found: readonly Limit[]): Limit | undefined {
  const names = [...new Set(found.map(({ kind }) => KINDS[kind][0]))];
  return names.length > 1 ? limit('unknown', `the measurements point at ${names.join(', and at ')}`) : found[0];
}

/** Finds the bottleneck of a measured load. `hardware` was measured while no load ran. */
export function limitOf(step: Measured, hardware: Hardware): Limit {
  const { load, result, utilization } = step;
  if (faultsOf(result).length > 0) return limit('unknown', `calls failed with ${faultsOf(result).join(', ')}`);
  if (result.acknowledged === 0) return limit('unknown', 'no call was answered');
  if (utilization.find(({ roles }) => roles.includes('leader'))?.id !== hardware.leader?.id)
    return limit('unknown', 'the lead has moved, or the leader does not report its use of resources');
  const throttled = sum(utilization.map((it) => it.throttled));
  if (throttled >= HELD)
    return limit(
      'snapshots',
      `to let a snapshot or a scribe keep up, the leader held writes back for ${formatShare(throttled)} of the time`,
    );
  const threads = limitsOnWritePath(step, hardware, saturatedThreads);
  const computing = threads.length > 0 ? threads : limitsOnWritePath(step, hardware, fullProcessors);
  // The disks and links were measured only for writes, so those measurements say nothing about a read load.
  if (isReading(load.workload)) return agreed(computing) ?? limit('unknown', 'no processor was used up');
  const full = fullBandwidths(step, hardware);
  const found = agreed([...computing, ...(full.length > 0 ? full : longWaits(step, hardware))]);
  if (found?.kind.startsWith('link') && hardware.hosts.length === 1)
    return { ...found, remedy: 'to remove the proxy or traffic shaper between the servers of this host' };
  if (found !== undefined) return found;
  const { call, apply, disk, trips } = partsOfCall(step, hardware);
  const ofCall = `of the ${formatMicros(call)} of a call`;
  if (load.workload === 'machine' && apply >= (1 - DOMINANT) * call)
    return limit('machine', `applying took ${formatMicros(apply)} ${ofCall}`);
  const known = Object.entries({ 'the disk': disk, 'round trips': trips, applying: apply }).filter(([, it]) => it > 0);
  const parts = known.map(([what, micros]) => `${what} took ${formatMicros(micros)}`).join(', ') || 'no part is known';
  return limit('unknown', `no resource was seen to be saturated, and ${ofCall}, ${parts}`);
}

/**
 * Explains why a load at a fixed rate missed its latency goal.
 *
 * The general analysis in `step.limit` can mislead here, for two reasons:
 * - It describes the median call, and so explains nothing if only the slowest calls missed the goal.
 * - It may blame a thread that only looks busy. At a low rate of calls, a thread handles more and smaller batches, and
 *   so stays busy although it could handle more calls.
 * @param step The load that missed the goal.
 * @param closed A closed-loop load of the same calls, which shows the peak throughput.
 * @param p99Micros The goal for the p99 latency.
 */
export function whyMissed(
  step: Measured & { limit: Limit },
  closed: typeof step,
  hardware: Hardware,
  p99Micros: number,
): Limit {
  const { p50, p99 } = step.result.latencyMicros;
  const { kind } = step.limit;
  if (faultsOf(step.result).length > 0 || /bandwidth|processors|snapshots/.test(kind)) return step.limit;
  if (p50 > p99Micros / 2 && kind !== 'unknown') return step.limit;
  const starved = agreed(limitsOnWritePath(step, hardware, (_, it) => saturatedThreads(step, it, isStarved)));
  if (starved !== undefined) return starved;
  const stalled = lastOfQuorum(hardware, (scribe) => useOf(step, scribe)?.stages.fsync.maxMicros);
  const times = `half of the calls took ${formatMicros(p50)}, and the p99 was ${formatMicros(p99)}`;
  // A long disk stall explains the miss. If the disk's bandwidth limited the closed loop, report that as the cause,
  // because a disk with capped bandwidth stalls whenever a burst exceeds the cap.
  if (stalled !== null && stalled.cost > STALL * p99)
    return closed.limit.kind === 'disk-bandwidth'
      ? closed.limit
      : limit('disk-latency', `${times}; the ${driveName(hardware, stalled)} took up to ${formatMicros(stalled.cost)}`);
  const isNearPeak = step.result.throughput > closed.result.throughput / 2;
  if (p50 > p99Micros / 2 || (isNearPeak && !/unknown|latency/.test(kind))) return step.limit;
  return limit('unknown', `short stalls with no known cause: ${times}`);
}
