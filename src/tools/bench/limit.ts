/**
 * Bottleneck analysis, for `bench` and `tune`. A resource is named only if it was used up, or if its own time accounts for
 * that of a call. The time of a stage is not conclusive: on busy processors every stage is slow.
 */

import { formatMicros, formatShare, formatSpeed } from '../../base/format.ts';
import { sum } from '../../base/statistics.ts';
import { THREAD_NAMES } from '../../net/status/threads.ts';
import { type Hardware, lastOfQuorum, type ScribeHardware } from '../load/hardware.ts';
import type { LoadOptions } from '../load/load.ts';
import { faultsOf, type Recorded } from '../load/recorder.ts';
import type { ThreadUse, Utilization } from '../load/utilization.ts';

/** The name of each kind of limit, and what would help. */
const KINDS = {
  'disk-latency': ["the disks' latency", 'disks with faster durable writes; probe-disk compares the write modes'],
  'disk-bandwidth': ["the disks' bandwidth", 'disks that write more bytes a second, and one for each scribe'],
  'link-latency': ['the round trips', 'hosts that are nearer to each other'],
  'link-bandwidth': ["the links' bandwidth", 'a wider network'],
  processors: ['the processors', 'more cores, or fewer programs on them'],
  leader: ["the leader's thread", 'a fast core to itself, and nothing else on its event loop'],
  scribes: ["the scribes' threads", 'fast cores to themselves'],
  machine: ['the state machine', 'commands that do less, or a fast core to itself'],
  snapshots: ['snapshots', 'a free core for the copy of the state that takes them, or commands that do less'],
  log: ["the log's thread", 'more entries in each call, or a fast core to itself'],
  load: ['the load generator', 'more callers in processes of their own; the servers could take more'],
  unknown: ['cannot be told', ''],
} as const;

export interface Limit {
  readonly kind: keyof typeof KINDS;
  /** Its name, a colon, and the evidence. */
  readonly what: string;
  /** Empty if the limit is unknown. */
  readonly remedy: string;
}

export const limit = (kind: Limit['kind'], evidence: string): Limit => ({
  kind,
  what: `${KINDS[kind][0]}: ${evidence}`,
  remedy: KINDS[kind][1],
});

/** Processors and threads are used up if they are busy for this share of the time. */
export const BUSY = 0.85;
/** A thread that runs for this share of the time would gain little from more cores. */
const OWN_CORE = 0.75;
/** Processors are in the way if threads of a host wait for them this long together, as a share of the time. */
const CONTENDED = 0.4;
/** What is held back for this share of the time, by a throttle or a quota, delays far more than 1 % of the calls. */
const HELD = 0.15;
/** A disk or a link is used up between these shares of its measured bandwidth. Above them, that measurement was wrong. */
const FULL = { from: 0.7, to: 1.6 };
/** A call often waits for the write before its own too. So a latency accounts for it from this share on. */
const DOMINANT = 0.4;
/** A stall of the disks accounts for a p99 from this share on. */
const STALL = 0.7;
/** On one host, a shorter round trip is only the time that two threads take to wake up. */
const WAKING_MICROS = 3000;

interface Measured {
  readonly load: Pick<LoadOptions, 'outstanding' | 'rate' | 'batch'> & { workload: string; valueBytes: number };
  readonly result: Recorded;
  readonly utilization: readonly Utilization[];
}

const useOf = ({ utilization }: Measured, scribe: ScribeHardware): Utilization | undefined =>
  utilization.find(({ id, roles }) => id === scribe.id && roles.includes('scribe'));

/** The threads through which calls pass, unlike those of snapshots or of the compiler. A node has both roles' threads. */
function pathOf({ threads, roles }: Utilization): ThreadUse[] {
  const ofRole: string[] = roles[0] === 'scribe' ? ['fast path', 'writer', 'reader'] : [THREAD_NAMES.machine];
  return threads.filter(({ name }) => name === THREAD_NAMES.own || ofRole.includes(name));
}

/** What `examine` says of the load and the leader, and of a scribe if every quorum has one of which it says something. */
function inTheWay(step: Measured, hardware: Hardware, examine: typeof fullProcessors): Limit[] {
  const find = (process: Utilization): Limit[] => examine(step, process);
  const ofScribe = (scribe: ScribeHardware): Limit[] => [useOf(step, scribe) ?? []].flat().flatMap(find);
  const needed = lastOfQuorum(hardware, (scribe) => useOf(step, scribe) && ofScribe(scribe).length);
  const others = step.utilization.filter(({ roles }) => roles[0] !== 'scribe');
  return [...others.flatMap(find), ...(needed === null ? [] : ofScribe(needed))];
}

/** Whether the processors were full, and the threads of this host queued for them: if other processes can tell, besides `apart`. */
function isContended({ utilization }: Measured, { host, processors }: Utilization, apart?: ThreadUse): boolean {
  const there = utilization.filter((it) => it.host === host);
  const waiting = sum(there.flatMap(pathOf).map((it) => (it === apart && there.length > 1 ? 0 : it.waiting)));
  return processors.busy >= BUSY && waiting + processors.stolen >= CONTENDED;
}

const isSaturated = ({ running, waiting }: ThreadUse): boolean => running + waiting >= BUSY;
const isStarved = ({ running, waiting }: ThreadUse): boolean => waiting >= Math.max(HELD, 3 * running);

/** Threads that never slept, and not because all had to queue for a processor. */
function saturatedThreads(step: Measured, process: Utilization, isUsedUp = isSaturated): Limit[] {
  const { id, host, roles } = process;
  const found = pathOf(process).filter(
    (it) => isUsedUp(it) && (it.running >= OWN_CORE || !isContended(step, process, it)),
  );
  return found.map(({ name, running, waiting }) => {
    const quota = waiting > running ? ', as under a CPU quota' : '';
    const times = `ran ${formatShare(running)} of the time, and waited ${formatShare(waiting)} for a processor of ${host}${quota}`;
    if (name === THREAD_NAMES.machine) return limit('machine', `its thread ${times}`);
    if (roles[0] === 'load') return limit('load', `its thread ${times}`);
    const kind = roles[0] === 'leader' ? 'leader' : roles.includes('load') ? 'log' : 'scribes';
    const shared = roles.includes('load') && name === THREAD_NAMES.own ? ', which also makes the load,' : '';
    return limit(kind, `the ${name} of ${id}${shared} ${times}`);
  });
}

function fullProcessors(step: Measured, process: Utilization): Limit[] {
  if (!isContended(step, process)) return [];
  const { busy, stolen } = process.processors;
  const theft = stolen < 0.1 ? '' : `; the hypervisor took ${formatShare(stolen)}`;
  return [
    limit('processors', `those of ${process.host} were ${formatShare(busy)} busy, and threads queued for them${theft}`),
  ];
}

/** Disks and links that carried about as much as they do alone. */
function fullBandwidths(step: Measured, hardware: Hardware): Limit[] {
  const written = (scribe: ScribeHardware): number => useOf(step, scribe)?.written.bytes ?? 0;
  const onDrive = ({ host, disk }: ScribeHardware): number =>
    sum(
      hardware.scribes
        .filter(
          (it) => it.host === host && it.disk?.device === disk?.device && it.disk?.fileSystem === disk?.fileSystem,
        )
        .map(written),
    );
  const carried = step.result.throughput * step.load.valueBytes;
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
    ...ifFull('disk-bandwidth', `the disk of ${disk?.id} on ${disk?.host}`, disk?.cost, disk?.disk?.bytesPerSecond),
    ...ifFull('link-bandwidth', `the link to ${link?.id} on ${link?.host}`, link?.cost, link?.link?.bytesPerSecond),
    ...ifFull(
      'link-bandwidth',
      "the load's link to the leader",
      linkUse(hardware.load),
      hardware.load.link?.bytesPerSecond,
    ),
  ];
}

/** How long a usual call takes, and what is known of that time. Times in microseconds. */
function partsOfCall(step: Measured, hardware: Hardware) {
  const { load, result, utilization } = step;
  const stages = utilization.find(({ roles }) => roles.includes('leader'))?.stages;
  // Calls that wait for earlier ones show only that something else is slow. Those that are late for no such reason count.
  const inFlight = ((result.throughput / load.batch) * result.serviceMicros.p50) / 1e6;
  const { p50 } = inFlight > load.outstanding / 2 ? result.serviceMicros : result.latencyMicros;
  // The throughput of many callers follows from their mean call, which has the stalls in it.
  const whole =
    load.rate === null && load.outstanding > 1 ? (1e6 * load.outstanding * load.batch) / result.throughput : p50;
  const [queue = 0, quorum = 0, apply = 0] = [stages?.queue, stages?.quorum, stages?.apply].map((it) => it?.p50Micros);
  const trip = ({ host, link }: Hardware['load']): number =>
    link === null || (host === hardware.leader?.host && link.roundTripMicros < WAKING_MICROS)
      ? 0
      : link.roundTripMicros;
  const sync = (scribe: ScribeHardware): number => {
    const use = useOf(step, scribe);
    const alone = scribe.disk?.p50Micros ?? 0;
    const loaded = use === undefined ? Number.NaN : use.stages.fsync.p50Micros || alone;
    // A scribe that waits for a processor notices late that a write is done.
    return use !== undefined && use.processors.busy >= BUSY ? Math.min(loaded, alone) : loaded;
  };
  const last = lastOfQuorum(hardware, (scribe) => trip(scribe) + sync(scribe));
  const [disk, trips] = last === null ? [0, 0] : [sync(last), trip(last)];
  return { call: Math.max(whole - queue, quorum + apply, disk), apply, disk, trips: trips + trip(hardware.load), last };
}

/** Parts of a call that account for its time. */
function longWaits(step: Measured, hardware: Hardware): Limit[] {
  const { call, disk, trips, last } = partsOfCall(step, hardware);
  const ifLong = (kind: Limit['kind'], micros: number, where: string): Limit[] =>
    micros >= DOMINANT * call
      ? [limit(kind, `${formatMicros(micros)} of the ${formatMicros(call)} of a call${where}`)]
      : [];
  return [...ifLong('disk-latency', disk, `, at ${last?.id} on ${last?.host}`), ...ifLong('link-latency', trips, '')];
}

/** One of these if they agree. */
function agreed(found: readonly Limit[]): Limit | undefined {
  const names = [...new Set(found.map(({ kind }) => KINDS[kind][0]))];
  return names.length > 1 ? limit('unknown', `the measurements point at ${names.join(', and at ')}`) : found[0];
}

/** Finds what limits a load. `hardware`: as measured without it. */
export function limitOf(step: Measured, hardware: Hardware): Limit {
  const { load, result, utilization } = step;
  if (faultsOf(result).length > 0) return limit('unknown', `calls failed with ${faultsOf(result).join(', ')}`);
  if (result.acknowledged === 0) return limit('unknown', 'no call was answered');
  if (utilization.find(({ roles }) => roles.includes('leader'))?.id !== hardware.leader?.id)
    return limit('unknown', 'the lead has moved, or the leader does not tell what it uses');
  const throttled = sum(utilization.map((it) => it.throttled));
  if (throttled >= HELD)
    return limit(
      'snapshots',
      `to let one keep up, the leader held writes back for ${formatShare(throttled)} of the time`,
    );
  const threads = inTheWay(step, hardware, saturatedThreads);
  const computing = threads.length > 0 ? threads : inTheWay(step, hardware, fullProcessors);
  // Disks and links were measured only in the direction of a write.
  if (load.workload === 'read') return agreed(computing) ?? limit('unknown', 'no processor was used up');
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
  return limit('unknown', `nothing was seen to be used up, and ${ofCall}, ${parts}`);
}

/**
 * Finds why an open load has missed a p99. If most of its calls were fast, what they wait for explains nothing. Nor do busy
 * threads, far below the rate of a `closed` load: with time to spare they make smaller batches, so they are busy at any rate.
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
  const starved = agreed(inTheWay(step, hardware, (_, it) => saturatedThreads(step, it, isStarved)));
  if (starved !== undefined) return starved;
  const stalled = lastOfQuorum(hardware, (scribe) => useOf(step, scribe)?.stages.fsync.maxMicros);
  const times = `half of the calls took ${formatMicros(p50)}, and the p99 was ${formatMicros(p99)}`;
  // A disk whose bandwidth is capped stalls whenever a burst exceeds the cap.
  if (stalled !== null && stalled.cost > STALL * p99)
    return closed.limit.kind === 'disk-bandwidth'
      ? closed.limit
      : limit('disk-latency', `${times}; the disk of ${stalled.id} took up to ${formatMicros(stalled.cost)}`);
  const isNearPeak = step.result.throughput > closed.result.throughput / 2;
  if (p50 > p99Micros / 2 || (isNearPeak && !/unknown|latency/.test(kind))) return step.limit;
  return limit('unknown', `short stalls, for which nothing accounts: ${times}`);
}
