/** Observes a running cluster without changing it: asks servers for their status and waits for a leader. */

import type { NativeDiskProbe } from '../../base/addon/addon.ts';
import { pause, setStallAwareTimeout, systemClock } from '../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import type { ClientCall } from '../../wire/client-protocol.ts';
import { ANY_CLUSTER } from '../../wire/handshake.ts';
import { hostAndPort, workerAt } from '../address.ts';
import { callerKey } from '../links/client-limits.ts';
import { selectTransport } from '../links/transport/select.ts';
import type { Access, Security } from '../security.ts';
import { type DiskTimes, type ScribeStatus, type WorkerStatus, WRONG_MACHINE } from '../status/status.ts';
import { Connection, type ConnectionOptions } from './connection.ts';
import { isRefusal } from './server-refusal.ts';

/** Milliseconds to wait for the status of a server. The time must suffice for four round trips between continents. */
const ANSWER_MILLIS = 4000;
const TIMEOUT_MILLIS = 15_000;
/**
 * The pause between polls in `awaitLeader` is `Math.min(max, min + share * timeWaitedSoFar)`. The pause grows because
 * each poll takes time from workers that may be busy replaying the log.
 */
const POLL_MILLIS = { min: 10, max: 100, share: 1 / 4 };

/** Connection settings that use no TLS, and accept a server of any cluster. */
export const ANYBODY: Access = { clusterId: ANY_CLUSTER };

/**
 * Returns connection settings for a caller that knows addresses but no cluster id. The settings remember the cluster of
 * the first server that answers, and from then on refuse servers of any other cluster. This matters if another cluster
 * later reuses one of the addresses.
 */
export function firstCluster(security?: Security, shard?: number): Access {
  let known = ANY_CLUSTER;
  return {
    get clusterId() {
      return known;
    },
    shard,
    security,
    keepTo(clusterId) {
      if (known === ANY_CLUSTER) known = clusterId;
      if (known === clusterId) return;
      throw new ScriptoriumError(
        'WRONG_CLUSTER',
        `the server belongs to cluster ${clusterId}, but the first server that answered belongs to cluster ${known}`,
      );
    },
  };
}

/** Connects to one server. Rejects with UNREACHABLE after 4 s, or with the error that the server sent. */
export async function connectTo(
  address: string,
  access: Access,
  { signal, ...timeouts }: Pick<ConnectionOptions, 'responseTimeoutMillis'> & { signal?: AbortSignal } = {},
): Promise<Connection> {
  const transport = await selectTransport('ws', access.security);
  const identity = {
    role: 'client',
    id: access.callerId ?? 'observer',
    key: callerKey(access.security),
    address: null,
  } as const;
  const controller = new AbortController();
  const abort = (): void => controller.abort();
  signal?.throwIfAborted();
  signal?.addEventListener('abort', abort);
  const cancel = setStallAwareTimeout(systemClock, ANSWER_MILLIS, abort);
  try {
    return await Connection.open({ ...access, transport, address, identity, ...timeouts }, controller.signal);
  } finally {
    cancel();
    signal?.removeEventListener('abort', abort);
  }
}

/**
 * Calls `use` with a new connection, and closes it afterwards. For repeated requests, use `Peers` (peers.ts) instead.
 * The server may be silent for 4 s. A client gives up much sooner, but only because it can turn to another server.
 */
export async function withConnection<T>(
  address: string,
  access: Access,
  use: (connection: Connection) => Promise<T>,
): Promise<T> {
  const connection = await connectTo(address, access, { responseTimeoutMillis: ANSWER_MILLIS });
  return await use(connection).finally(() => connection.close());
}

/** The clock of a server, compared with that of this machine. */
export interface ClockReading {
  /** How far the clock of the server is ahead, in milliseconds; negative if it is behind. */
  readonly aheadMillis: number;
  /** The maximum error of `aheadMillis`: half the time of the request's round trip. */
  readonly withinMillis: number;
}

/** Returns the status of one server. Rejects with UNREACHABLE after 4 s, or with the error that the server sent. */
export const askStatus = (address: string, access: Access): Promise<ScribeStatus | WorkerStatus> =>
  withConnection(address, access, statusOver);

/**
 * Returns a server's status, and how its clock differs from the local clock. Rejects if the request fails. Rejects with
 * UNREACHABLE if a part of the status is missing.
 */
export async function askStatusAndClock(
  address: string,
  access: Access,
): Promise<{
  readonly status: ScribeStatus | WorkerStatus;
  readonly clock: ClockReading;
  readonly sharesPort: boolean;
}> {
  const connection = await connectTo(address, access, { responseTimeoutMillis: ANSWER_MILLIS });
  const askedMillis = systemClock.wallMillis();
  const status = await statusOver(connection).finally(() => connection.close());
  if (!hasAllParts(status))
    throw new ScriptoriumError('UNREACHABLE', `${hostAndPort(address)}: its status is malformed`);
  const answeredMillis = systemClock.wallMillis();
  const aheadMillis = status.host.wallMillis - (askedMillis + answeredMillis) / 2;
  const clock = { aheadMillis, withinMillis: Math.abs(answeredMillis - askedMillis) / 2 };
  return { status, clock, sharesPort: connection.sharesPort };
}

const isObject = (value: unknown): boolean => typeof value === 'object' && value !== null;

function hasAllParts(status: ScribeStatus | WorkerStatus): boolean {
  const lists = isScribe(status)
    ? [status.damaged, status.objects?.damaged, status.objects?.missing]
    : [status.digests, status.scribes];
  const parts = isScribe(status)
    ? [status.logStart, status.tail, status.written, status.links]
    : [status.lease, status.snapshots];
  return (
    (!isScribe(status) || typeof status.address === 'string') &&
    [...lists, status.workers, status.configuration?.scribes, status.history?.events].every(Array.isArray) &&
    [...parts, status.host, status.history.activity].every(isObject)
  );
}

/** Returns the message of `error`, prefixed with the server's address unless the message already contains it. */
export function reasonAt(address: string, error: unknown): string {
  const reason = error instanceof Error ? error.message : String(error);
  return reason.includes(hostAndPort(address)) ? reason : `${address}: ${reason}`;
}

/** Returns the message of `error` without the server's address at its start, for a text that shows the address itself. */
export function reasonWithout(address: string, error: unknown): string {
  const reason = error instanceof Error ? error.message : String(error);
  const prefix = `${hostAndPort(address)}: `;
  return reason.startsWith(prefix) ? reason.slice(prefix.length) : reason;
}

/** Makes a call that is answered with a JSON object. Returns null if the answer is anything else. */
async function askForJson(connection: Connection, call: ClientCall, timeoutMillis: number): Promise<object | null> {
  const answer = await connection.call(call, timeoutMillis).catch((error: unknown) => {
    if (!isScriptoriumError(error)) throw error;
    throw new ScriptoriumError(error.code, reasonAt(connection.address, error), { outcome: error.outcome });
  });
  return answer.kind === 'statusReply' && isObject(answer.status) ? (answer.status as object) : null;
}

/**
 * Requests a server's status over `connection`. If no answer arrives within 4 s, closes the connection and rejects.
 */
export async function statusOver(connection: Connection): Promise<ScribeStatus | WorkerStatus> {
  const status = await askForJson(connection, { kind: 'status' }, ANSWER_MILLIS);
  if (status === null) throw new ScriptoriumError('UNREACHABLE', `${connection.address} gave no valid status`);
  return status as ScribeStatus | WorkerStatus;
}

/**
 * Opens a connection, makes one request, and returns the JSON object with which the server answers. Rejects with the
 * error that the server sent, or with the error of the connection.
 */
export async function askOnce(
  address: string,
  access: Access,
  call: ClientCall,
  timeoutMillis = ANSWER_MILLIS,
): Promise<object> {
  const answer = await withConnection(address, access, (connection) => askForJson(connection, call, timeoutMillis));
  if (answer !== null) return answer;
  throw new ScriptoriumError('BAD_FRAME', `${address} gave no valid answer to ${call.kind}`, { outcome: 'unknown' });
}

/**
 * The time limit of a disk probe. It suffices for a disk that takes 200 ms for each write, or writes 2 MiB a second.
 */
const PROBE_MILLIS = 30_000;

/**
 * Asks a scribe to benchmark its disk, as the command `bench disk` does. That takes a few seconds, and slows down
 * log writes. Rejects with FORBIDDEN, with NO_SPACE if the disk is nearly full, or with a disk or connection error.
 */
export async function probeDiskOf(address: string, access: Access): Promise<NativeDiskProbe> {
  const probe = await askOnce(address, access, { kind: 'probeDisk' }, PROBE_MILLIS);
  const { rows } = probe as Partial<NativeDiskProbe>;
  if (Array.isArray(rows) && rows.every((row) => typeof row?.bytes === 'number')) return probe as NativeDiskProbe;
  throw new ScriptoriumError('BAD_FRAME', `${address} gave no valid measurements of its disk`, { outcome: 'unknown' });
}

/**
 * Asks a scribe to time a few synced writes. Returns null on failure. The scribe ends the measurement after 1 s, even
 * if its disk hangs.
 */
export async function measureDisk(address: string, access: Access): Promise<DiskTimes | null> {
  const reported = await askOnce(address, access, { kind: 'measureDisk' }).catch(() => ({}));
  const { p50Micros, maxMicros } = reported as Partial<DiskTimes>;
  return typeof p50Micros === 'number' && typeof maxMicros === 'number' ? { p50Micros, maxMicros } : null;
}

export const isScribe = (status: ScribeStatus | WorkerStatus): status is ScribeStatus => 'scribeId' in status;

/** The result of asking an address for its status. */
export interface Asked {
  readonly address: string;
  readonly status: ScribeStatus | WorkerStatus | null;
  /** The error with which the server refused the request. If `status` and `refusal` are null, no server answered. */
  readonly refusal: ScriptoriumError | null;
}

export const askedAt = (address: string, answer: Promise<ScribeStatus | WorkerStatus>): Promise<Asked> =>
  answer.then(
    (status) => ({ address, status, refusal: null }),
    (error: unknown) => {
      const isAbsent = !isScriptoriumError(error) || error.code === 'UNREACHABLE' || error.code === 'CONNECTION_LOST';
      return { address, status: null, refusal: isAbsent ? null : error };
    },
  );

export const askEach = (addresses: readonly string[], access: Access): Promise<Asked[]> =>
  Promise.all(addresses.map((address) => askedAt(address, askStatus(address, access))));

export const scribeIn = ({ status }: Asked): ScribeStatus | null =>
  status !== null && isScribe(status) ? status : null;
export const workerIn = ({ status }: Asked): WorkerStatus | null =>
  status === null || isScribe(status) ? null : status;
export const refusalAmong = (asked: readonly Asked[]): ScriptoriumError | null =>
  asked.find(({ refusal }) => refusal !== null)?.refusal ?? null;

/**
 * Throws if no server gave a status and at least one server refused the caller for a reason that a retry cannot fix.
 * The thrown error is that server's refusal.
 */
export function checkAdmitted(asked: readonly Asked[]): void {
  const refusal = asked.map((result) => result.refusal).find(isRefusal);
  if (refusal !== undefined && asked.every(({ status }) => status === null)) throw refusal;
}

/**
 * Returns a scribe's status, or null if no scribe answers or the scribe refuses the caller. Use this only for polling.
 * To conclude that a scribe is down, use `askEach`, which distinguishes a refusal from silence.
 */
export const scribeStatus = (address: string, access: Access = ANYBODY): Promise<ScribeStatus | null> =>
  askedAt(address, askStatus(address, access)).then(scribeIn);

/** Returns the status of the worker at `host:port`, or null if no worker answers or the worker refuses the caller. */
export const workerStatus = (address: string, access: Access = ANYBODY): Promise<WorkerStatus | null> =>
  askedAt(address, askStatus(workerAt(address), access)).then(workerIn);

export interface PeerAnswer<Status> {
  readonly address: string;
  readonly status: Status;
}

export type FoundScribe = PeerAnswer<ScribeStatus>;

export const scribesAmong = (asked: readonly Asked[]): FoundScribe[] =>
  asked.flatMap(({ address, status }) => (status !== null && isScribe(status) ? { address, status } : []));

/** Returns the scribe with the highest commit index. If no scribe answers, rejects with a refusal or UNREACHABLE. */
export async function furthestScribe(access: Access, addresses: readonly string[]): Promise<FoundScribe> {
  const asked = await askEach(addresses, access);
  const found = scribesAmong(asked);
  const [best] = found.toSorted((one, other) => other.status.commitIndex - one.status.commitIndex);
  if (best === undefined)
    throw refusalAmong(asked) ?? new ScriptoriumError('UNREACHABLE', `no scribe answers at ${addresses.join(', ')}`);
  return best;
}

/** Returns the current leader: the worker with the highest term among those that claim to be the leader. */
export const leaderAmong = (workers: readonly WorkerStatus[]): WorkerStatus | null =>
  workers.reduce<WorkerStatus | null>(
    (best, worker) => (worker.role === 'leader' && worker.term > (best?.term ?? -1) ? worker : best),
    null,
  );

/**
 * Returns the workers that could lead. A process with only named machines also has a worker for shard 0. That worker
 * stops following the log once the log names a state machine, but it still answers.
 */
export const electableAmong = (workers: readonly WorkerStatus[]): WorkerStatus[] =>
  workers.filter(({ isIdle, configuration }) => isIdle !== true || configuration.scribes.length > 0);

/** How far the workers have read and applied the log. Each index is the highest that any worker has reported. */
export interface Replay {
  readonly appliedIndex: number;
  /** Index of the last log entry that any worker knows. */
  readonly tailIndex: number;
}

export interface AwaitLeaderOptions {
  /** How to reach the cluster. By default, no TLS is used, and the first cluster that answers is accepted. */
  readonly access?: Access;
  /** Abort to stop waiting; `awaitLeader` then rejects with ABORTED. */
  readonly signal?: AbortSignal;
  /** Milliseconds without any progress after which `awaitLeader` gives up; default 15000. */
  readonly timeoutMillis?: number;
  /** Called whenever a worker has read or applied more of the log. */
  readonly onReplay?: (replay: Replay) => void;
}

/**
 * Waits for a leader that has applied all committed entries. The leader need not be listed in `workers`. Rejects with
 * NO_LEADER if no worker reads or applies more of the log for `timeoutMillis`. Rejects immediately with HALTED if the
 * log belongs to a different state machine than the one that the leader runs.
 */
export async function awaitLeader(
  workers: readonly string[],
  { access = firstCluster(), signal, timeoutMillis = TIMEOUT_MILLIS, onReplay }: AwaitLeaderOptions = {},
): Promise<WorkerStatus> {
  const known = new Set(workers.map(workerAt));
  let before: Replay = { appliedIndex: 0, tailIndex: 0 };
  const since = systemClock.now();
  let end = since + timeoutMillis;
  let reasons = '';
  let firstSeen: WorkerStatus | undefined;
  while (systemClock.now() < end) {
    if (signal?.aborted === true)
      throw new ScriptoriumError('ABORTED', 'the wait for a leader was aborted', { outcome: 'not-executed' });
    const asked = await askEach([...known], access);
    checkAdmitted(asked);
    const statuses = asked.flatMap((result) => workerIn(result) ?? []);
    const leader = leaderAmong(statuses);
    const [, mismatch] = leader?.notReady?.split(`${WRONG_MACHINE}: `) ?? [];
    if (mismatch !== undefined) throw new ScriptoriumError('HALTED', mismatch, { outcome: 'not-executed' });
    // A new leader's commit index may still be too low. So the leader must also have applied all entries that its log
    // held when a poll first saw it lead in this term (`firstSeen`).
    if (leader !== null && leader.term !== firstSeen?.term) firstSeen = leader;
    if (leader !== null && leader.appliedIndex >= Math.max(leader.commitIndex, firstSeen?.tailIndex ?? 0))
      return leader;
    reasons = statuses.map(({ workerId, notReady }) => `; ${workerId}: ${notReady}`).join('');
    for (const status of statuses) if (status.leader !== null) known.add(workerAt(status.leader.address));
    const appliedIndex = Math.max(0, ...statuses.map((status) => status.appliedIndex));
    const tailIndex = Math.max(0, ...statuses.map((status) => status.tailIndex));
    if (appliedIndex > before.appliedIndex || tailIndex > before.tailIndex) {
      before = { appliedIndex, tailIndex };
      end = systemClock.now() + timeoutMillis;
      onReplay?.(before);
    }
    const { min, max, share } = POLL_MILLIS;
    await pause(Math.min(max, min + share * (systemClock.now() - since)));
  }
  throw new ScriptoriumError(
    'NO_LEADER',
    `no leader is ready among ${workers.join(', ')}, and no worker has made progress for ${timeoutMillis / 1000} s${reasons}`,
  );
}
