/** Measurements for benchmarks: the speed of the links to servers, and the servers' use of processors and disks. */
import { systemClock } from '../../base/clock.ts';
import { PADDING_BYTES } from '../../wire/client-protocol.ts';
import type { Access } from '../security.ts';
import type { ScribeStatus, WorkerStatus } from '../status/status.ts';
import type { ProcessTimes } from '../status/threads.ts';
import { type Callee, Peer } from './peers.ts';
import { askOnce } from './status-queries.ts';

export interface LinkStats {
  /** The shortest round trip of several empty requests. */
  readonly roundTripMicros: number;
  /** The throughput towards the server, on one connection. */
  readonly bytesPerSecond: number;
  /** True if the sender's processor was the bottleneck, so that the link may be faster than `bytesPerSecond`. */
  readonly isLowerBound: boolean;
}

/**
 * A server's use of resources. Most fields are running totals, so subtract two readings to measure a benchmark's load.
 */
export interface Usage extends ProcessTimes {
  /** A histogram of the time spent in each stage of a write. A scribe reports only the stage `fsync`. */
  readonly stages: WorkerStatus['stages'];
  /** The number of bytes that a scribe has written to its disk, and the number of syncs. Absent for a worker. */
  readonly written?: ScribeStatus['written'];
  /** The number of segment files that a scribe has ready for later use. Absent for a worker. */
  readonly freeSegments?: number;
  /** How long a worker has delayed writes so that a snapshot or a scribe could keep up. Absent for a scribe. */
  readonly throttledMillis?: number;
  /** Whether some worker is replaying the log in order to take a snapshot that is due. Absent for a scribe. */
  readonly isRebuilding?: boolean;
  /** The current term if the server is the leader; otherwise absent. */
  readonly leadingTerm?: number | undefined;
}

/**
 * Round trips are measured at least `count` times, and for at least `millis`. On a fast link, `count` alone would end
 * the measurement before the JIT compiler has warmed up.
 */
const ROUND_TRIPS = { count: 5, millis: 150 };
/** Throughput is measured for this many milliseconds, plus the time of `FILL_ROUND_TRIPS` round trips. */
const FILL_MILLIS = 400;
/** TCP needs about this many round trips to reach its full speed. */
const FILL_ROUND_TRIPS = 16;
/**
 * Throughput is measured with bursts of data. The bursts double in size until sending one takes about this long. Much
 * larger bursts could delay heartbeats on the same link, and cause an election.
 */
const QUEUE_MILLIS = 30;
const MAX_BURST_BYTES = 8 * 1024 * 1024;
/** The sender counts as the bottleneck if its event loop was busy for more than this fraction of the time. */
const BUSY_SENDER = 0.5;
const LINKS_MILLIS = 20_000;

/** Sends `bytes` bytes of padding, and returns the milliseconds until the server has acknowledged all of them. */
async function send(peer: Callee, bytes: number): Promise<number> {
  const padding = new Uint8Array(Math.min(bytes, PADDING_BYTES));
  const length = Math.max(1, bytes / PADDING_BYTES);
  const start = systemClock.now();
  await Promise.all(Array.from({ length }, () => peer.call({ kind: 'padding', padding })));
  return systemClock.now() - start;
}

async function roundTripTo(peer: Callee): Promise<number> {
  let millis = Number.POSITIVE_INFINITY;
  const end = systemClock.now() + ROUND_TRIPS.millis;
  for (let count = 0; count < ROUND_TRIPS.count || systemClock.now() < end; count += 1)
    millis = Math.min(millis, await send(peer, 0));
  return millis;
}

/** Measures a link's throughput by sending bursts of growing size. */
async function fill(peer: Callee, roundTripMillis: number): Promise<LinkStats> {
  const bursts: { bytes: number; millis: number; busyMillis: number }[] = [];
  const end = systemClock.now() + FILL_MILLIS + FILL_ROUND_TRIPS * roundTripMillis;
  let bytes = 16 * 1024;
  do {
    const before = performance.eventLoopUtilization();
    const millis = Math.max(0.01, (await send(peer, bytes)) - roundTripMillis);
    bursts.push({ bytes, millis, busyMillis: performance.eventLoopUtilization(before).active });
    if (millis < QUEUE_MILLIS + roundTripMillis) bytes = Math.min(2 * bytes, MAX_BURST_BYTES);
  } while (systemClock.now() < end);
  // Use only the last four bursts. Earlier ones measure TCP's slow start, or the burst allowance of a traffic shaper.
  const sum = (field: keyof (typeof bursts)[number]): number =>
    bursts.slice(-4).reduce((total, burst) => total + burst[field], 0);
  return {
    roundTripMicros: Math.round(1000 * roundTripMillis),
    bytesPerSecond: Math.round((1000 * sum('bytes')) / sum('millis')),
    isLowerBound: sum('busyMillis') > BUSY_SENDER * sum('millis'),
  };
}

/**
 * Measures the links from this process to these servers, and returns the results by address. A server that does not
 * answer is left out. Data is sent on all links concurrently, as a leader would send it. So if several links share a
 * network card, each result is that link's share of the card's bandwidth. Never rejects.
 */
export async function measureLinks(addresses: readonly string[], access: Access): Promise<Record<string, LinkStats>> {
  const peers = addresses.map((address) => new Peer(access, address));
  const roundTrips = new Map<Peer, number>();
  await Promise.allSettled(peers.map((peer) => peer.open()));
  for (const peer of peers.filter(({ isOpen }) => isOpen)) {
    const millis = await roundTripTo(peer).catch(() => null);
    if (millis !== null) roundTrips.set(peer, millis);
  }
  const links = new Map<string, LinkStats>();
  await Promise.allSettled(
    [...roundTrips].map(async ([peer, millis]) => links.set(peer.address, await fill(peer, millis))),
  );
  for (const peer of peers) peer.close();
  return Object.fromEntries(links);
}

const areNumbers = (...values: readonly unknown[]): boolean => values.every(Number.isFinite);

/** Asks a worker to measure its links to the scribes. The result is empty if the request fails. */
export async function linksOf(worker: string, access: Access): Promise<Map<string, LinkStats>> {
  const links = await askOnce(worker, access, { kind: 'measureLinks' }, LINKS_MILLIS).catch(() => ({}));
  const reported: [string, LinkStats][] = Object.entries(links);
  return new Map(reported.filter(([, link]) => areNumbers(link?.roundTripMicros, link?.bytesPerSecond)));
}

function isUsage(reported: Partial<Usage>): reported is Usage {
  const { nowMillis, processors, threads, stages, written, throttledMillis, residentBytes } = reported;
  const optional = [written?.bytes, written?.syncs, throttledMillis, residentBytes].map((value) => value ?? 0);
  return (
    areNumbers(nowMillis, processors?.totalMillis, processors?.busyMillis, processors?.stolenMillis, ...optional) &&
    stages instanceof Object &&
    Object.values(stages).every((stage) =>
      Object.entries(stage ?? {}).every(([at, count]) => areNumbers(+at, count)),
    ) &&
    Array.isArray(threads) &&
    threads.every((thread) => typeof thread?.name === 'string' && areNumbers(thread.runMillis, thread.waitMillis))
  );
}

/** Asks a server for its use of resources. Returns null if the request fails or the answer is malformed. */
export async function askUsage(server: Callee): Promise<Usage | null> {
  const answer = await server.call({ kind: 'usage' }).catch(() => null);
  const reported: Partial<Usage> = answer?.kind === 'statusReply' ? { ...(answer.status as object) } : {};
  return isUsage(reported) ? reported : null;
}
