/** What a benchmark asks of servers: how fast their links are, and how much of their processors and disks they have used. */
import { systemClock } from '../../base/clock.ts';
import { PADDING_BYTES } from '../../wire/client-protocol.ts';
import type { Access } from '../security.ts';
import type { ScribeStatus, WorkerStatus } from '../status/status.ts';
import type { ProcessTimes } from '../status/threads.ts';
import { type Callee, Peer } from './peers.ts';
import { askOnce } from './status-queries.ts';

export interface LinkStats {
  /** The shortest of several requests that ask for nothing. */
  readonly roundTripMicros: number;
  /** Towards the server, on one connection. */
  readonly bytesPerSecond: number;
  /** True if the sender was too busy to fill the link. */
  readonly isLowerBound: boolean;
}

/** Mostly counters that only grow. What a load has used is the difference between two of these. */
export interface Usage extends ProcessTimes {
  /** Of a scribe, only `fsync`. */
  readonly stages: WorkerStatus['stages'];
  /** Only of a scribe. */
  readonly written?: ScribeStatus['written'];
  /** Only of a worker: for how long it has held writes back, so that a snapshot keeps up with them. */
  readonly throttledMillis?: number;
  /** Only of a worker: whether it waits for a snapshot for which the state is rebuilt from the log. */
  readonly isRebuilding?: boolean;
  /** Only of a worker that leads. */
  readonly leadingTerm?: number | undefined;
}

/** On a short link, it takes hundreds until the code on both sides is compiled. */
const ROUND_TRIPS = { count: 5, millis: 150 };
const FILL_MILLIS = 400;
/** TCP needs about so many round trips to reach its speed. */
const FILL_ROUND_TRIPS = 16;
/** Bursts grow until they queue for this long. Much longer ones could hold up heartbeats, and cause an election. */
const QUEUE_MILLIS = 30;
const MAX_BURST_BYTES = 8 * 1024 * 1024;
const BUSY_SENDER = 0.5;
const LINKS_MILLIS = 20_000;

/** Sends so many bytes, and returns the milliseconds until all of them were confirmed. */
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
  // The first bursts measure slow start, or the credit of a traffic shaper.
  const sum = (field: keyof (typeof bursts)[number]): number =>
    bursts.slice(-4).reduce((total, burst) => total + burst[field], 0);
  return {
    roundTripMicros: Math.round(1000 * roundTripMillis),
    bytesPerSecond: Math.round((1000 * sum('bytes')) / sum('millis')),
    isLowerBound: sum('busyMillis') > BUSY_SENDER * sum('millis'),
  };
}

/**
 * Measures the links from here to these servers, by their addresses; one that does not answer is left out. They are filled at
 * the same time, as by a leader, so those that share a network card get their share of it. Never rejects.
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

/** Has a worker measure its links to the scribes. Empty if it does not tell. */
export async function linksOf(worker: string, access: Access): Promise<Map<string, LinkStats>> {
  const links = await askOnce(worker, access, { kind: 'measureLinks' }, LINKS_MILLIS).catch(() => ({}));
  const told: [string, LinkStats][] = Object.entries(links);
  return new Map(told.filter(([, link]) => areNumbers(link?.roundTripMicros, link?.bytesPerSecond)));
}

function isUsage(told: Partial<Usage>): told is Usage {
  const { nowMillis, processors, threads, stages, written, throttledMillis, residentBytes } = told;
  const optional = [written?.bytes, written?.syncs, throttledMillis, residentBytes].map((it) => it ?? 0);
  return (
    areNumbers(nowMillis, processors?.totalMillis, processors?.busyMillis, processors?.stolenMillis, ...optional) &&
    stages instanceof Object &&
    Object.values(stages).every((it) => Object.entries(it ?? {}).every(([at, count]) => areNumbers(+at, count))) &&
    Array.isArray(threads) &&
    threads.every((it) => typeof it?.name === 'string' && areNumbers(it.runMillis, it.waitMillis))
  );
}

/** Null if the server does not tell, as one of an older version, or if its answer is malformed. */
export async function askUsage(server: Callee): Promise<Usage | null> {
  const answer = await server.call({ kind: 'usage' }).catch(() => null);
  const told: Partial<Usage> = answer?.kind === 'statusReply' ? { ...(answer.status as object) } : {};
  return isUsage(told) ? told : null;
}
