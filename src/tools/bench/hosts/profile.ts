/** Looks at the hosts of a running cluster right before a load: their disks alone, the round trips, and what both allow. */

import { once } from 'node:events';
import { connect } from 'node:net';
import { hostname } from 'node:os';
import { scribeKey } from '../../../core/messages.ts';
import { commitValue, membersOf } from '../../../core/quorum.ts';
import type { ScribeMember } from '../../../core/types.ts';
import { isLoopback, splitAddress } from '../../../net/address.ts';
import { probeDiskOf, scribeStatus, workerStatus } from '../../../net/rpc/status-queries.ts';
import type { HostStatus } from '../../../net/status/process-status.ts';
import { stagesBetween } from '../../../node/worker/health/stages.ts';
import { type Contacts, findLeader, type Leader } from '../../../ops/operator/control/members.ts';
import { OtherPrograms } from '../../load/other-programs.ts';
import type { MeasuredSystem } from '../../load/subject.ts';
import { aloneIn, type DiskAlone } from '../disk-alone.ts';

/** By the address of a host, the name by which the user knows it. */
export type HostNames = Readonly<Record<string, string>>;

interface HostFacts {
  readonly name: string;
  readonly address: string;
  /** Null if none of its servers answers. */
  readonly cpu: string | null;
  readonly cores: number | null;
}

interface DiskFigures extends DiskAlone {
  /** The most that was written durably, in large blocks. */
  readonly bytesPerSecond: number;
  readonly fileSystem: string;
  readonly device: string | null;
}

interface HostFigures extends HostFacts {
  /** The ids of its scribes and workers. */
  readonly servers: readonly string[];
  /** That of its slowest scribe. Null without a scribe that tells. */
  readonly disk: DiskFigures | null;
  /** From the leader; 0 on its own host, null if unknown. */
  readonly roundTripMicros: number | null;
}

export interface ClusterFigures {
  readonly loadHost: string;
  readonly leader: string;
  /** Between the load and the leader; 0 on one host. */
  readonly loadRoundTripMicros: number;
  /** `leader`: the smoothed estimate of its kernel, which includes the time that scribes take to answer. */
  readonly roundTripsBy: 'handshakes' | 'leader';
  readonly hosts: readonly HostFigures[];
  /** Each figure is that of the best commit quorum, and null if it is not known of so many scribes. */
  readonly allows: {
    /** The round trips of a call: to the leader, and from there to a quorum. */
    readonly networkMicros: number | null;
    /** These and a write to each disk: what a call would take if the servers took no time. */
    readonly latencyMicros: number | null;
    readonly diskBytesPerSecond: number | null;
  };
  /** How busy the processors of `loadHost` were during the load, from 0 to 1. Absent before a load. */
  readonly busyShare?: number;
}

interface Watched {
  readonly cluster: ClusterFigures;
  /** Null if the leader has not led to the end. */
  readonly stages: ReturnType<MeasuredSystem['stages']>;
}

export interface HostProfile {
  readonly figures: ClusterFigures;
  /** The slowest disk of the fastest commit quorum. */
  readonly diskAlone: DiskAlone | null;
  /** Call it when a load begins, and its result when the load has ended. */
  watch(): () => Promise<Watched>;
}

interface ScribeFigures extends ScribeMember {
  readonly host: HostFacts;
  readonly disk: DiskFigures | null;
  readonly roundTripMicros: number | null;
}

/** A disk that was measured so lately is not measured again for the next load. */
const DISK_FRESH_MILLIS = 40_000;

/** Null if the scribe does not tell, as for a caller who is no operator. */
async function diskOf(address: string, contacts: Contacts, device: string | null): Promise<DiskFigures | null> {
  const probe = await probeDiskOf(address, contacts).catch(() => null);
  const alone = probe && aloneIn(probe);
  if (probe === null || alone === null) return null;
  const speeds = probe.rows.flatMap((row) => (row.failure === null ? row.writesPerSecond * row.bytes : []));
  return { ...alone, bytesPerSecond: Math.round(Math.max(...speeds)), fileSystem: probe.fileSystem, device };
}

function hostAt(server: string, told: HostStatus | undefined, names: HostNames): HostFacts {
  const { host: address } = splitAddress(server);
  return { name: names[address] ?? told?.name ?? address, address, cpu: told?.cpu ?? null, cores: told?.cores ?? null };
}

/** The kernel's estimate grows while the scribe is busy. So it is cut off at `indirectMicros`, the way through this host. */
function estimatedRoundTrip({ address, status }: Leader, scribe: ScribeMember, indirectMicros: number): number | null {
  if (splitAddress(address).host === splitAddress(scribe.address).host) return 0;
  const line = status.links?.peers.find(({ key }) => key === scribeKey(scribe.storageUuid))?.line;
  return line == null ? null : Math.min(line.roundTripMicros, indirectMicros);
}

/** The highest figure that all scribes of a commit quorum reach; null if too few have one. */
function reachedBy(
  { status }: Leader,
  scribes: readonly ScribeFigures[],
  figure: (scribe: ScribeFigures) => number | undefined,
): number | null {
  const figures = new Map(scribes.map((scribe) => [scribe.storageUuid, figure(scribe)]));
  const value = commitValue(status.configuration, (uuid) => figures.get(uuid) ?? Number.NEGATIVE_INFINITY);
  return Number.isFinite(value) ? value : null;
}

function allowedBy(leader: Leader, scribes: readonly ScribeFigures[], toLeader: number): ClusterFigures['allows'] {
  const shortest = (work: (scribe: ScribeFigures) => number | undefined): number | null => {
    const negated = reachedBy(leader, scribes, (scribe) => {
      const micros = work(scribe);
      return micros === undefined || scribe.roundTripMicros === null ? undefined : -(scribe.roundTripMicros + micros);
    });
    return negated === null ? null : toLeader - negated;
  };
  return {
    networkMicros: shortest(() => 0),
    latencyMicros: shortest(({ disk }) => disk?.latencyMicros.p50),
    diskBytesPerSecond: reachedBy(leader, scribes, ({ disk }) => disk?.bytesPerSecond),
  };
}

function byHost(scribes: readonly ScribeFigures[], leaderHost: HostFacts, { address, status }: Leader): HostFigures[] {
  const workers = [{ workerId: status.workerId, address }, ...status.workers];
  const hosts = new Map([...scribes.map(({ host }) => host), leaderHost].map((host) => [host.address, host]));
  return [...hosts.values()].map((host) => {
    const own = scribes.filter((scribe) => scribe.host.address === host.address);
    const disks = own
      .flatMap(({ disk }) => disk ?? [])
      .toSorted((one, other) => one.writesPerSecond - other.writesPerSecond);
    const leads = host.address === leaderHost.address;
    return {
      ...host,
      servers: [
        ...own.map(({ scribeId }) => scribeId),
        ...workers.flatMap((it) => (splitAddress(it.address).host === host.address ? it.workerId : [])),
      ],
      disk: disks[0] ?? null,
      roundTripMicros: leads ? 0 : (own[0]?.roundTripMicros ?? null),
    };
  });
}

function watchLoad(leader: Leader, contacts: Contacts, figures: ClusterFigures): () => Promise<Watched> {
  const programs = new OtherPrograms([]);
  const asked = workerStatus(leader.address, contacts);
  return async () => {
    const cluster = { ...figures, busyShare: programs.share };
    const [before, after] = [await asked, await workerStatus(leader.address, contacts)];
    const hasLed = before?.role === 'leader' && after?.term === before.term;
    return { cluster, stages: hasLed ? stagesBetween(before.stages, after.stages) : null };
  };
}

export interface HostProfileOptions {
  readonly names: HostNames;
  progress(text: string): void;
}

interface RoundTrip {
  /** The shortest of several; 0 if the server runs on this host. */
  readonly micros: number;
  readonly isHere: boolean;
}

const HANDSHAKES = 9;
const TIMEOUT_MILLIS = 2000;

async function handshake(host: string, port: number): Promise<{ micros: number; from: string; to: string }> {
  const socket = connect({ host, port });
  const start = performance.now();
  try {
    await once(socket, 'connect', { signal: AbortSignal.timeout(TIMEOUT_MILLIS) });
    const micros = Math.round((performance.now() - start) * 1000);
    return { micros, from: socket.localAddress ?? '', to: socket.remoteAddress ?? host };
  } finally {
    socket.destroy();
  }
}

/**
 * Measures the round trip to a server by the handshakes of TCP connections. The other kernel answers them, so the time
 * does not depend on how busy the server is. A proxy that accepts connections itself hides the way behind it. Null if
 * the server cannot be reached.
 */
async function measureRoundTrip(address: string): Promise<RoundTrip | null> {
  const { host, port } = splitAddress(address);
  try {
    const { from, to } = await handshake(host, port); // only this one looks up the name
    if (from === to || isLoopback(to)) return { micros: 0, isHere: true };
    let micros = Number.POSITIVE_INFINITY;
    for (let count = 0; count < HANDSHAKES; count += 1) micros = Math.min(micros, (await handshake(to, port)).micros);
    return { micros, isHere: false };
  } catch {
    return null;
  }
}

/** Returns a function that makes a host profile, and rejects with NO_LEADER, UNREACHABLE or a server's refusal. */
export function hostProfiler(contacts: Contacts, { names, progress }: HostProfileOptions): () => Promise<HostProfile> {
  const disks = new Map<string, { readonly disk: DiskFigures | null; readonly at: number }>();

  async function freshDisk(address: string, host: HostFacts, device: string | null): Promise<DiskFigures | null> {
    const known = disks.get(address);
    if (known !== undefined && performance.now() - known.at < DISK_FRESH_MILLIS) return known.disk;
    progress(`measuring the disk at ${address} (${host.name}) alone`);
    const disk = await diskOf(address, contacts, device);
    disks.set(address, { disk, at: performance.now() });
    return disk;
  }

  return async () => {
    const leader = await findLeader(contacts);
    const toLeader = await measureRoundTrip(leader.address);
    const isAtLeader = toLeader?.isHere === true;
    const leaderHost = hostAt(leader.address, leader.status.host, names);
    const scribes: ScribeFigures[] = [];
    let loadHost = isAtLeader ? leaderHost.name : hostname();
    // One after the other, since scribes may share a disk.
    for (const scribe of membersOf(leader.status.configuration)) {
      const trip = await measureRoundTrip(scribe.address);
      const status = trip && (await scribeStatus(scribe.address, contacts));
      const host = hostAt(scribe.address, status?.host, names);
      if (trip?.isHere === true) loadHost = host.name;
      const indirectMicros =
        trip === null || toLeader === null ? Number.POSITIVE_INFINITY : trip.micros + toLeader.micros;
      const roundTripMicros = isAtLeader ? (trip?.micros ?? null) : estimatedRoundTrip(leader, scribe, indirectMicros);
      const disk = status && (await freshDisk(scribe.address, host, status.disk.device));
      scribes.push({ ...scribe, host, disk, roundTripMicros });
    }
    const loadRoundTripMicros = toLeader?.micros ?? 0;
    const figures: ClusterFigures = {
      loadHost,
      leader: leader.status.workerId,
      loadRoundTripMicros,
      roundTripsBy: isAtLeader ? 'handshakes' : 'leader',
      hosts: byHost(scribes, leaderHost, leader),
      allows: allowedBy(leader, scribes, loadRoundTripMicros),
    };
    const speed = reachedBy(leader, scribes, ({ disk }) => disk?.writesPerSecond);
    const diskAlone = scribes.find(({ disk }) => disk?.writesPerSecond === speed)?.disk ?? null;
    return { figures, diskAlone, watch: () => watchLoad(leader, contacts, figures) };
  };
}
