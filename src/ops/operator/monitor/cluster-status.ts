/**
 * Collects the status of every server of a running cluster into one `ClusterStatus`. The caller needs to know only some
 * addresses: the scribes are found through the configuration, and the workers through their links to other servers
 * or through the scribe of their node. Each shard of a named machine is polled too, and gets a `ClusterStatus` of its own.
 *
 * The other files of this folder present that status:
 * - overview.ts summarizes it for the dashboard and `top`, with the help of charts.ts, timeline.ts and outages.ts.
 * - overview-text.ts, shards-text.ts and zones-text.ts format the summary as text.
 * - check.ts polls for persistent alarms, and report.ts writes them into a file for a bug report.
 */
import { pause } from '../../../base/clock.ts';
import type { ErrorCode } from '../../../base/errors.ts';
import { failureTolerance, isCommitQuorum, isVoter, membersOf } from '../../../core/quorum.ts';
import { shardsOf } from '../../../core/shards.ts';
import type { StorageUuid } from '../../../core/types.ts';
import { workerAt } from '../../../net/address.ts';
import { isRefusal } from '../../../net/rpc/server-refusal.ts';
import {
  ANYBODY,
  askStatusAndClock,
  type ClockReading,
  isScribe,
  leaderAmong,
  reasonWithout,
} from '../../../net/rpc/status-queries.ts';
import type { Access } from '../../../net/security.ts';
import type { IndexedConfiguration, ScribeStatus, WorkerStatus } from '../../../net/status/status.ts';
import { ANY_CLUSTER } from '../../../wire/handshake.ts';
import { newestAmong } from '../control/members.ts';

/** A scribe that has not answered the request for its status. */
export interface SilentScribe {
  /** The scribe's id in the configuration; null if the configuration has no scribe at this address. */
  readonly scribeId: string | null;
  readonly address: string;
  readonly state: 'unreachable';
  /** Why the request failed. */
  readonly why: string;
  /** Another address at which this scribe answers; null if none is known. */
  readonly answersAt: string | null;
}

export type ScribeReport = ScribeStatus | SilentScribe;

/** A connection to `address` that could not be made. */
export interface BrokenLink {
  /** Id of the server that tried to connect; null if it was this program, when it asked for the status. */
  readonly from: string | null;
  readonly address: string;
  readonly why: string;
  /** The error code, if the server is running but has refused this program. */
  readonly refusal?: ErrorCode;
}

export interface ClusterStatus {
  readonly clusterId: string | null;
  readonly term: number;
  readonly leader: string | null;
  /** True if a quorum of scribes answers and has disk space, so that new log entries can be committed. */
  readonly quorum: boolean;
  /**
   * How many more voters may be lost before writes stop in any shard. Negative if too many are lost already.
   */
  readonly failureTolerance: number;
  readonly commitIndex: number;
  /** The highest index that any worker has applied; null if no worker has answered. */
  readonly appliedIndex: number | null;
  /** The newest configuration that any server has reported; null if none has. */
  readonly configuration: IndexedConfiguration | null;
  readonly scribes: readonly ScribeReport[];
  readonly workers: readonly WorkerStatus[];
  /** Addresses of the workers that have not answered. */
  readonly unreachableWorkers: readonly string[];
  readonly brokenLinks: readonly BrokenLink[];
  /** The offset of each server's clock from this machine's clock. */
  readonly clocks: readonly ServerClock[];
  /** The shards of the named machines; absent if there are none. The other fields describe shard 0. */
  readonly shards?: readonly ShardStatus[];
}

/** One shard of a named machine. */
export interface ShardStatus {
  /** The name by which operators know the shard, such as `billing` or `seats/3`. */
  readonly label: string;
  /** The name of the shard's machine. */
  readonly machine: string;
  /** The disk space that the shard takes on the scribe where it takes most. */
  readonly usedBytes: number;
  /** The disk space that the shard may take on each scribe; null if the machine sets no quota. */
  readonly quotaBytes: number | null;
  /** What the servers report about this shard. */
  readonly status: ClusterStatus;
}

interface ServerClock extends ClockReading {
  /** Id of the scribe or worker. */
  readonly server: string;
}

export interface ClusterContacts {
  /** The cluster id and TLS settings. If absent, servers of any cluster are accepted, and TLS is not used. */
  readonly access?: Access | undefined;
  /** Addresses of some scribes and workers. The others are learned from them. */
  readonly scribes: readonly string[];
  readonly workers: readonly string[];
}

type Status = ScribeStatus | WorkerStatus;
type Answer = Status | Pick<BrokenLink, 'why' | 'refusal'>;

/** True if the leader no longer counts this scribe, because its disk has lost entries that it acknowledged (R26). */
export const isFenced = ({ scribeId }: ScribeStatus, leader: WorkerStatus | null): boolean =>
  leader?.scribes.some((follower) => follower.scribeId === scribeId && follower.isFenced) === true;

/** True if the scribe can store new entries, and the leader counts them. */
export const canStore = (scribe: ScribeStatus, leader: WorkerStatus | null): boolean =>
  scribe.state === 'ok' && !scribe.noSpace && !isFenced(scribe, leader);

export const answered = (report: ScribeReport): report is ScribeStatus => report.state !== 'unreachable';

/** Returns the scribes that a quorum can rely on now: they can store entries, and keep up with the leader, if any. */
export function countingAmong({ scribes, workers }: Pick<ClusterStatus, 'scribes' | 'workers'>): Set<StorageUuid> {
  const leader = leaderAmong(workers);
  const keepsUp = ({ scribeId, notReady }: ScribeStatus): boolean =>
    leader === null ||
    (notReady === null &&
      leader.scribes.some(
        (follower) => follower.scribeId === scribeId && follower.durableIndex >= leader.settledIndex,
      ));
  const counting = scribes.filter(answered).filter((scribe) => canStore(scribe, leader) && keepsUp(scribe));
  return new Set(counting.map(({ storageUuid }) => storageUuid));
}

/** Returns the addresses of the workers that a server knows of. */
const linkedTo = ({ leader, workers }: Pick<ScribeStatus, 'leader' | 'workers'>): readonly string[] =>
  [...(leader === null ? [] : [leader]), ...workers].map(({ address }) => address);

/** Returns the address of the worker that runs in one node with the answering scribe, if there is such a worker. */
const workerBeside = (answer: Answer): readonly string[] =>
  'hasWorker' in answer && answer.hasWorker === true ? [workerAt(answer.address)] : [];

/** Each shard takes a connection to each of its servers. Polling all shards at once would flood the servers' ports. */
const SHARDS_AT_ONCE = 8;

/** Returns how many times longer than a poll of shard 0 alone the poll that gave `status` should be expected to take. */
export const roundsOf = ({ shards = [] }: ClusterStatus): number =>
  Math.max(1, Math.ceil(shards.length / SHARDS_AT_ONCE));

/** Polls a cluster, once or repeatedly. Servers are queried in parallel, each with its own timeout. */
export class ClusterWatch {
  readonly #timeoutMillis: number;
  /** Requests in flight, by shard and address. Later polls reuse them, so requests to a hung server do not pile up. */
  readonly #asked = new Map<string, Promise<Answer>>();
  readonly #clocks = new WeakMap<Status, ClockReading>();
  /** The statuses that came from a port that a node's scribe and worker share. */
  readonly #onSharedPorts = new WeakSet<Status>();

  /** `timeoutMillis` is how long to wait for each server. By default only the request's own timeout of 4 s applies. */
  constructor(timeoutMillis = Number.POSITIVE_INFINITY) {
    this.#timeoutMillis = timeoutMillis;
  }

  /** Returns the status of the cluster with all its shards. If `contacts.access` names a shard, polls only that one. */
  async poll(contacts: ClusterContacts): Promise<ClusterStatus> {
    const { access = ANYBODY } = contacts;
    const cluster = await this.pollShard(contacts);
    const listed = cluster.configuration === null || access.shard ? [] : shardsOf(cluster.configuration);
    if (listed.length === 0) return cluster;
    const scribes = cluster.scribes.map(({ address }) => address);
    // A server that has not answered for shard 0 is not asked again, or a hung server would delay every round.
    const silent = new Map(
      cluster.brokenLinks.flatMap(({ from, address, ...failure }) => (from === null ? [[address, failure]] : [])),
    );
    const pollOne = async ({ shard, label, machine }: (typeof listed)[number]): Promise<ShardStatus> => {
      const status = await this.#pollShard({ access: { ...access, shard }, scribes, workers: [] }, silent);
      const { name, quotaBytes = null } = machine;
      return { label, machine: name, usedBytes: usedBytesOf(cluster, shard), quotaBytes, status };
    };
    const shards: ShardStatus[] = [];
    for (let at = 0; at < listed.length; at += SHARDS_AT_ONCE)
      shards.push(...(await Promise.all(listed.slice(at, at + SHARDS_AT_ONCE).map(pollOne))));
    const tolerances = shards.map(({ status }) => status.failureTolerance);
    return { ...cluster, failureTolerance: Math.min(cluster.failureTolerance, ...tolerances), shards };
  }

  /**
   * Queries the given servers, then all further servers that their answers name, and returns the combined status. Only
   * the shard that `contacts.access` names is polled, which is shard 0 by default.
   */
  pollShard(contacts: ClusterContacts): Promise<ClusterStatus> {
    return this.#pollShard(contacts, new Map());
  }

  /** `silent` has the failures of addresses that need not be asked. */
  async #pollShard(
    { access = ANYBODY, scribes: listed, workers: named }: ClusterContacts,
    silent: ReadonlyMap<string, Answer>,
  ): Promise<ClusterStatus> {
    const answers = new Map<string, Answer>();
    const ask = async (addresses: readonly string[]): Promise<void> => {
      const others = [...new Set(addresses)].filter((address) => !answers.has(address));
      const replies = await Promise.all(others.map((address) => silent.get(address) ?? this.#ask(address, access)));
      for (const [at, address] of others.entries()) answers.set(address, replies[at] as Answer);
    };
    const statuses = (): (ScribeStatus | WorkerStatus)[] =>
      [...answers.values()].flatMap((answer) => ('why' in answer ? [] : answer));
    const askWorker = async (address: string) => ({ address, answer: await this.#ask(workerAt(address), access) });
    const [, ...replies] = await Promise.all([ask(listed), ...named.map(askWorker)]);
    for (const { address, answer } of replies)
      if (!('why' in answer)) answers.set(this.#onSharedPorts.has(answer) ? workerAt(address) : address, answer);
    const configuration = newestKnown(answers);
    const scribes = configuration === null ? listed : membersOf(configuration).map(({ address }) => address);
    // Record which of the caller's workers have failed to answer. Skip a scribe's address, for two reasons:
    // 1. A node may run a scribe without a worker.
    // 2. Recording a failure for that address would stop `ask` from querying the scribe.
    for (const { address, answer } of replies)
      if ('why' in answer && !scribes.includes(address) && !answers.has(address)) answers.set(address, answer);
    // Scribes and workers report the workers that are connected to them. Query those workers, and then any further
    // workers that they report.
    await ask([...scribes, ...statuses().flatMap(linkedTo)]);
    // A node's scribe answers before its worker has connected to any server. Query that worker too, or the node would
    // look ready too early. For the shards of named machines, `awaitedShards` in the status has that purpose.
    const ofNodes = access.shard ? [] : scribes.flatMap((address) => workerBeside(answers.get(address)!));
    await ask([...statuses().flatMap(linkedTo), ...ofNodes]);
    const elsewhere = new Map<string, Answer>();
    for (const address of listed)
      if (!scribes.includes(address)) {
        elsewhere.set(address, answers.get(address)!);
        answers.delete(address); // not in the configuration, so the scribe has moved or was removed
      }
    const clusterId = access.clusterId === ANY_CLUSTER ? undefined : access.clusterId;
    const clocks = statuses().map((status) => ({ server: nameOf(status), ...this.#clocks.get(status)! }));
    return { ...summarize({ clusterId, configuration, scribes, answers, elsewhere }), clocks };
  }

  #ask(address: string, access: Access): Promise<Answer> {
    const key = `${access.shard ?? 0} ${address}`;
    let asked = this.#asked.get(key);
    if (asked === undefined) {
      asked = askStatusAndClock(address, access)
        .then(({ status, clock, sharesPort }) => {
          if (sharesPort) this.#onSharedPorts.add(status);
          this.#clocks.set(status, clock);
          return status;
        })
        .catch((error: unknown) => ({
          why: reasonWithout(address, error),
          ...(isRefusal(error) && { refusal: error.code }),
        }))
        .finally(() => this.#asked.delete(key));
      this.#asked.set(key, asked);
    }
    if (this.#timeoutMillis === Number.POSITIVE_INFINITY) return asked;
    const why = `no answer within ${this.#timeoutMillis} ms`;
    return Promise.race([asked, pause(this.#timeoutMillis).then(() => ({ why }))]);
  }
}

/** Returns a shard's use of disk space, which each scribe reports in its status for shard 0. */
function usedBytesOf({ scribes }: ClusterStatus, shard: number): number {
  const summaries = scribes.filter(answered).flatMap(({ shards }) => (Array.isArray(shards) ? shards : []));
  return Math.max(0, ...summaries.flatMap((summary) => (summary?.shard === shard ? summary.usedBytes : [])));
}

/** Returns the newest configuration that any scribe or worker has reported. */
function newestKnown(answers: ReadonlyMap<string, Answer>): IndexedConfiguration | null {
  const replies = [...answers].flatMap(([address, status]) => ('why' in status ? [] : { address, status }));
  const met = replies.flatMap(({ address, status }) => (isScribe(status) ? { address, status } : []));
  const configurations = replies.flatMap(({ status }) => (isScribe(status) ? [] : status.configuration));
  return [newestAmong(met), ...configurations].reduce(
    (best, one) => ((one?.index ?? 0) > (best?.index ?? 0) ? one : best),
    null,
  );
}

interface Found {
  readonly clusterId: string | undefined;
  readonly configuration: IndexedConfiguration | null;
  /** Addresses of the scribes, in the order of the configuration's members if there is one. All other answers are those of workers. */
  readonly scribes: readonly string[];
  readonly answers: ReadonlyMap<string, Answer>;
  /** Answers from addresses that the caller listed as scribes, but that the configuration does not contain. */
  readonly elsewhere: ReadonlyMap<string, Answer>;
}

function summarize({
  clusterId,
  configuration,
  scribes: addresses,
  answers,
  elsewhere,
}: Found): Omit<ClusterStatus, 'clocks'> {
  const members = configuration === null ? [] : membersOf(configuration);
  const scribes = addresses.map((address, at): ScribeReport => {
    const answer = answers.get(address);
    const member = members[at];
    const found = answer !== undefined && !('why' in answer) && isScribe(answer) ? answer : null;
    // Another voter may have moved to the address of a member that is down. That voter must not be counted twice.
    const isTaken =
      found !== null &&
      found.storageUuid !== member?.storageUuid &&
      configuration !== null &&
      isVoter(configuration, found.storageUuid);
    if (found !== null && !isTaken) return found;
    const other = found === null ? 'no scribe answers there' : `scribe ${found.scribeId} has moved to this address`;
    const why = answer !== undefined && 'why' in answer ? answer.why : other;
    const answersAt = [...elsewhere].find(
      ([, other]) => !('why' in other) && isScribe(other) && other.storageUuid === member?.storageUuid,
    )?.[0];
    return {
      scribeId: member?.scribeId ?? null,
      address,
      state: 'unreachable',
      why,
      answersAt: answersAt ?? null,
    };
  });
  const others = [...answers].filter(([address]) => !addresses.includes(address));
  const workers = others
    .flatMap(([, answer]) => ('why' in answer || isScribe(answer) ? [] : answer))
    // Avoid `localeCompare`: loading a locale would take a tenth of the run time of the command `status`.
    .toSorted((one, other) => Number(one.workerId > other.workerId) - Number(one.workerId < other.workerId));
  const reports = scribes.filter(answered);
  const leader = leaderAmong(workers);
  const storing = new Set(reports.filter((scribe) => canStore(scribe, leader)).map((scribe) => scribe.storageUuid));
  const counting = countingAmong({ scribes, workers });
  const silent = others.flatMap(([address, answer]) => ('why' in answer ? { address, why: answer.why } : []));
  return {
    clusterId: clusterId ?? workers[0]?.clusterId ?? null,
    term: Math.max(0, ...reports.map(({ term }) => term), ...workers.map(({ term }) => term)),
    leader: leader?.workerId ?? null,
    quorum: configuration !== null && isCommitQuorum(configuration, (uuid) => storing.has(uuid)),
    failureTolerance: failureTolerance(configuration ?? { scribes: [] }, (uuid) => counting.has(uuid)),
    commitIndex: Math.max(
      0,
      ...reports.map((server) => server.commitIndex),
      ...workers.map((server) => server.commitIndex),
    ),
    appliedIndex: workers.length === 0 ? null : Math.max(...workers.map((worker) => worker.appliedIndex)),
    configuration,
    scribes,
    workers,
    unreachableWorkers: silent.map(({ address }) => address),
    brokenLinks: [
      ...[...scribes.flatMap((scribe) => (answered(scribe) ? [] : scribe)), ...silent].map(({ address, why }) => ({
        from: null,
        address,
        why,
        ...refusalIn(answers.get(address)),
      })),
      ...[...reports, ...workers].flatMap(brokenLinksOf),
    ],
  };
}

const refusalIn = (answer: Answer | undefined): Pick<BrokenLink, 'refusal'> =>
  answer !== undefined && 'why' in answer && answer.refusal !== undefined ? { refusal: answer.refusal } : {};

const nameOf = (status: Status): string => (isScribe(status) ? status.scribeId : status.workerId);

function brokenLinksOf(status: Status): readonly BrokenLink[] {
  const from = nameOf(status);
  return (status.links?.wanted ?? []).flatMap(({ address, state, failure }) =>
    failure === null || state === 'up' || state === 'covered' ? [] : { from, address, why: failure },
  );
}
