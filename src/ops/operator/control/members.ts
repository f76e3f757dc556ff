/**
 * Finds the leader of a running cluster, and changes the cluster's members. A change completes even across a failover.
 *
 * This folder has the operations that an operator performs on a cluster. They run outside the servers, mostly in
 * `scriptorium` commands, and most of them start with `findLeader`. The other files:
 * - snapshots.ts, upgrade-code.ts, reload.ts and skip.ts make the cluster take a snapshot, change code or skip an
 *   entry.
 * - machines.ts creates, lists and deletes named machines.
 * - layout.ts checks a membership change against the scribes' zones.
 * - history.ts, log-source.ts, replay.ts, compare-logs.ts and committed-commands.ts read the log.
 */

import { pause, systemClock } from '../../../base/clock.ts';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import {
  archivesTo,
  decidesBy,
  isSingleEntryChange,
  isStable,
  type MembershipChange,
  withAddress,
} from '../../../core/membership.ts';
import { isVoter, membersOf } from '../../../core/quorum.ts';
import { describeLag, laggingShards } from '../../../core/shard-lag.ts';
import { isMachineChange, planMachines } from '../../../core/shards.ts';
import type { ScribeMember, StorageUuid, Voters } from '../../../core/types.ts';
import { hostAndPort, namesWorker, workerAt } from '../../../net/address.ts';
import { Peers } from '../../../net/rpc/peers.ts';
import {
  type Asked,
  askEach,
  askStatus,
  checkAdmitted,
  isScribe,
  leaderAmong,
  refusalAmong,
  scribeIn,
  scribesAmong,
  workerIn,
} from '../../../net/rpc/status-queries.ts';
import type { Access } from '../../../net/security.ts';
import { LOOPBACK_ONLY } from '../../../net/security.ts';
import { clusterIn, shardReportsIn } from '../../../net/status/shard-reports.ts';
import type { IndexedConfiguration, ScribeStatus, WorkerStatus } from '../../../net/status/status.ts';
import { Client } from '../../../node/client/client.ts';

/**
 * The id and TLS settings of a cluster, and the `host:port` of some of its servers. The other servers are found through
 * the listed ones.
 */
export interface Contacts extends Access {
  readonly scribes: readonly string[];
  readonly workers: readonly string[];
}

export interface Leader {
  readonly address: string;
  readonly status: WorkerStatus;
}

/** How long `findLeader` keeps trying by default. It retries because an election may be in progress. */
const TIMEOUT_MILLIS = 5_000;
const POLL_MILLIS = 50;
const SHARDS_POLL_MILLIS = 250;
const START_POLL_MILLIS = 250;

/** Errors that leave the outcome of a membership change unknown. The next leader knows the outcome. */
const OUTCOME_UNKNOWN: ReadonlySet<ErrorCode> = new Set(['LEADERSHIP_LOST', 'CONNECTION_LOST', 'UNREACHABLE']);

/**
 * Finds the leader. If no leader is found within `timeoutMillis`, rejects with NO_LEADER, or with UNREACHABLE if no
 * server answers. If the servers or the leader refuse the caller, rejects with their error.
 */
export async function findLeader(contacts: Contacts, timeoutMillis = TIMEOUT_MILLIS): Promise<Leader> {
  const { scribes, workers } = contacts;
  const end = systemClock.now() + timeoutMillis;
  for (;;) {
    // First ask the known servers which worker leads. Their answers may be out of date, so then ask each worker that
    // they name, and each known worker, whether it leads.
    const answers = await askEach([...scribes, ...workers.map(workerAt)], contacts);
    checkAdmitted(answers);
    const addresses = new Set(
      [...answers.flatMap(({ status }) => status?.leader?.address ?? []), ...workers].map(workerAt),
    );
    const asked = await askEach([...addresses], contacts);
    const leader = leaderAmong(asked.flatMap((one) => workerIn(one) ?? []));
    const at = asked.find(({ status }) => status === leader);
    if (leader !== null && at !== undefined) {
      // `workerAt` has added the suffix `/worker` to the address. Keep the suffix only if the worker shares its port
      // with a scribe, as in a node, where the plain address would reach the scribe.
      const sharesPort = namesWorker(leader.leader?.address ?? '');
      return { address: sharesPort ? at.address : hostAndPort(at.address), status: leader };
    }
    if (systemClock.now() >= end) throw refusalAmong(asked) ?? nobodyLeads(answers);
    await pause(POLL_MILLIS);
  }
}

/** As `findLeader`, but waits for a moment at which the leader's newest configuration is committed. */
export async function findSettledLeader(contacts: Contacts, timeoutMillis: number): Promise<Leader> {
  const end = systemClock.now() + timeoutMillis;
  for (;;) {
    const leader = await findLeader(contacts, Math.max(1, end - systemClock.now()));
    if (leader.status.commitIndex >= leader.status.configuration.index) return leader;
    if (systemClock.now() >= end) {
      const why = 'the newest configuration is not committed yet; check that a quorum of scribes runs, and try again';
      throw new ScriptoriumError('DEADLINE_EXCEEDED', why, { outcome: 'not-executed' });
    }
    await pause(POLL_MILLIS);
  }
}

function nobodyLeads(asked: readonly Asked[]): ScriptoriumError {
  const hasWorker = asked.some(({ status }) => status !== null && (!isScribe(status) || status.workers?.length > 0));
  const remedy = hasWorker ? ', although workers run:' : ': start a worker, and';
  return asked.some(({ status }) => status !== null)
    ? new ScriptoriumError(
        'NO_LEADER',
        `no worker leads${remedy} check that a vote quorum (by default a majority) of scribes is running`,
      )
    : (refusalAmong(asked) ??
        new ScriptoriumError(
          'UNREACHABLE',
          `no server answers at ${asked.map(({ address }) => hostAndPort(address)).join(', ')}`,
        ));
}

/**
 * Returns the newest configuration that the scribes at `addresses` know, or null if none of them answers. Rejects if
 * they refuse the caller. The result may be out of date or not committed: only a leader knows which configuration is in
 * force.
 */
export async function newestConfiguration(
  addresses: readonly string[],
  access: Access,
): Promise<IndexedConfiguration | null> {
  const answers = await askEach(addresses, access);
  const newest = newestAmong(scribesAmong(answers));
  const refusal = refusalAmong(answers);
  if (newest === null && refusal !== null) throw refusal;
  return newest;
}

/** Returns the newest configuration that any of these scribes has, updated to the addresses at which they answered. */
export function newestAmong(met: readonly MetScribe[]): IndexedConfiguration | null {
  const newest = met
    .map(({ status }) => status.configuration)
    .reduce<IndexedConfiguration | null>((best, one) => (best === null || one.index > best.index ? one : best), null);
  return newest === null ? null : whereMet(newest, met);
}

/** A scribe that has answered, and the address at which it did. */
export interface MetScribe {
  readonly address: string;
  readonly status: ScribeStatus;
}

/** Returns the configuration with corrected addresses: each scribe in `met` has the address at which it answered. */
function whereMet(configuration: IndexedConfiguration, met: readonly MetScribe[]): IndexedConfiguration {
  return met.reduce((known, { address, status: { scribeId, storageUuid } }) => {
    return withAddress(known, { scribeId, storageUuid, address }) ?? known;
  }, configuration);
}

/**
 * Waits until servers that were only just started answer at `addresses`. Returns true if any server was silent at first.
 * A timeout is no error here, because the caller's next request to that server reports the cause.
 *
 * @param onWait - Called once with the silent addresses, if there are any.
 */
export async function awaitStart(
  addresses: readonly string[],
  access: Access,
  timeoutMillis: number,
  onWait?: (silent: readonly string[]) => void,
): Promise<boolean> {
  const findSilent = async (): Promise<string[]> =>
    (await askEach(addresses, access))
      .filter(({ status, refusal }) => status === null && refusal === null)
      .map(({ address }) => address);
  const silent = await findSilent();
  if (silent.length === 0) return false;
  onWait?.(silent);
  const end = systemClock.now() + timeoutMillis;
  do await pause(START_POLL_MILLIS);
  while (systemClock.now() < end && (await findSilent()).length > 0);
  return true;
}

/** Role of a scribe in the cluster. `joining` and `leaving`: a membership change is adding or removing the scribe. */
type Part = 'voter' | 'joining' | 'leaving';

export interface Member extends ScribeMember {
  readonly part: Part;
  /** The status of the scribe that answers at this member's address, even if it is not this member. Null if none. */
  readonly status: ScribeStatus | null;
  /** The error message if a server at this address has refused to give its status; otherwise null. */
  readonly refusal: string | null;
}

/** Queries every member of the configuration, and returns its role and its status. */
export async function describeMembers(access: Access, configuration: IndexedConfiguration): Promise<Member[]> {
  const goal = (configuration.target ?? configuration).scribes;
  const members = membersOf(configuration);
  const asked = await askEach(
    members.map(({ address }) => address),
    access,
  );
  return members.map((member, position) => {
    const answer = asked[position] as Asked;
    const stays = goal.some(({ storageUuid }) => storageUuid === member.storageUuid);
    const part = !stays ? 'leaving' : isVoter(configuration, member.storageUuid) ? 'voter' : 'joining';
    return { ...member, part, status: scribeIn(answer), refusal: answer.refusal?.message ?? null };
  });
}

export const isChanging = (configuration: IndexedConfiguration): boolean => !isStable(configuration);

/**
 * Returns the scribe at `address` as a member to be added. Rejects unless that scribe is waiting to join a cluster. A
 * scribe that is already a member is accepted too, so that a change can be repeated.
 */
export async function nonVoterAt(
  address: string,
  access: Access,
  configuration: IndexedConfiguration,
): Promise<ScribeMember> {
  const status = await askStatus(address, access);
  if (!isScribe(status))
    throw new ScriptoriumError('BAD_OPTION', `${address} is a worker (${status.workerId}), not a scribe`);
  const { scribeId, storageUuid, state } = status;
  const isKnown = membersOf(configuration).some((member) => member.storageUuid === storageUuid);
  if (!isKnown && state !== 'not-member' && state !== 'joining') {
    const why = state === 'failed' ? 'its journal has failed' : 'its directory holds the log of an earlier member';
    throw new ScriptoriumError(
      'NOT_EMPTY',
      `scribe ${scribeId} at ${address} cannot join: ${why}; start it on a blank directory`,
    );
  }
  return { scribeId, storageUuid, address };
}

/**
 * Returns whether `configuration` shows that `change` is complete. `leavingUuid` is the storage uuid of the scribe that
 * the change removes or replaces, if there is one.
 */
function isComplete(
  change: MembershipChange,
  leavingUuid: string | undefined,
  configuration: IndexedConfiguration,
): boolean {
  if (isMachineChange(change)) return planMachines(configuration, change).kind === 'same';
  if (change.kind === 'archive') return archivesTo(configuration, change.archive);
  const has = (storageUuid: StorageUuid | undefined): boolean =>
    configuration.scribes.some((member) => member.storageUuid === storageUuid);
  const isMove = change.kind === 'replace' && change.member.storageUuid === leavingUuid;
  if (isMove) return has(leavingUuid) && withAddress(configuration, change.member) === null;
  return (
    isStable(configuration) &&
    decidesBy(configuration, change) &&
    (!('scribeId' in change) || !has(leavingUuid)) &&
    (!('member' in change) || has(change.member.storageUuid))
  );
}

/**
 * Waits until every shard has the voters of shard 0 (R36). `configuration` is a committed configuration of shard 0. At
 * the time `end`, rejects with DEADLINE_EXCEEDED, and names the shards that lag.
 *
 * @param onWait - Called whenever the reason for waiting changes.
 */
export async function awaitShards(
  access: Access,
  configuration: IndexedConfiguration,
  end: number,
  onWait?: (why: string) => void,
): Promise<void> {
  let goal = { index: configuration.index, voters: configuration as Voters, machines: configuration.machines ?? [] };
  if (goal.machines.length === 0) return;
  const peers = new Peers(access);
  using _ = { [Symbol.dispose]: peers.close };
  for (let before = ''; ; await pause(SHARDS_POLL_MILLIS)) {
    const found = await peers.scribes(goal.voters.scribes.map(({ address }) => address));
    const statuses = found.map(({ status }) => status);
    // Meanwhile the members may change again, or a machine may be deleted.
    for (const cluster of statuses.map(clusterIn)) if (cluster !== null && cluster.index > goal.index) goal = cluster;
    // After the deletion of the last machine, a status has no field `cluster`.
    const hasNoMachines = ({ configuration: own, commitIndex }: ScribeStatus): boolean =>
      own.index > goal.index && commitIndex >= own.index && own.machines === undefined;
    const why = describeLag(laggingShards(goal.voters, goal, shardReportsIn(statuses)));
    if (why === null || statuses.some(hasNoMachines)) return;
    if (systemClock.now() >= end) {
      const message = `the change is not finished, so give up no scribe's disk yet: ${why}`;
      throw new ScriptoriumError('DEADLINE_EXCEEDED', message, { outcome: 'unknown' });
    }
    if (why !== before) onWait?.(why);
    before = why;
  }
}

interface ChangeRequest {
  readonly leader: Leader;
  readonly change: MembershipChange;
  readonly deadlineMillis: number;
  /** Called with the reason while shard 0 has made the change, and other shards have not followed yet. */
  readonly onWait?: (why: string) => void;
}

/**
 * Requests a membership change and waits until it is complete in every shard. If the leader is lost, the request is sent again to the
 * next leader. This is safe, because repeating a completed change has no effect.
 *
 * Rejects with CHANGE_REFUSED, FORBIDDEN or BAD_OPTION if nothing was changed. After an error with the outcome
 * `unknown`, the change may still complete.
 */
export async function completeMembershipChange(contacts: Contacts, request: ChangeRequest): Promise<Leader> {
  const { leader, change, deadlineMillis, onWait } = request;
  const end = systemClock.now() + deadlineMillis;
  const isAboutVoters = change.kind !== 'archive' && !isSingleEntryChange(leader.status.configuration, change);
  const finalLeader = await changeOneLog(contacts, request, end);
  if (isAboutVoters) await awaitShards(contacts, finalLeader.status.configuration, end, onWait);
  return finalLeader;
}

async function changeOneLog(contacts: Contacts, { leader, change }: ChangeRequest, end: number): Promise<Leader> {
  const leaving = 'scribeId' in change ? change.scribeId : undefined;
  const leavingUuid = leader.status.configuration.scribes.find(({ scribeId }) => scribeId === leaving)?.storageUuid;
  const findLeaderAgain = (outcome: 'executed' | 'unknown'): Promise<Leader> =>
    findLeader(contacts).catch((cause: unknown) => {
      if (!isScriptoriumError(cause)) throw cause;
      const what = outcome === 'executed' ? 'the change is complete' : 'the change may still complete';
      throw new ScriptoriumError(cause.code, `${what}, but now ${cause.message}`, { cause, outcome });
    });
  for (let asked = leader; ; asked = await findLeaderAgain('unknown')) {
    const { configuration, commitIndex } = asked.status;
    const isCommitted = commitIndex >= configuration.index;
    if (asked !== leader && isCommitted && isComplete(change, leavingUuid, configuration)) return asked;
    await using client = await Client.connect({
      workers: [asked.address],
      clusterId: contacts.clusterId,
      shard: contacts.shard,
      tls: { ...(contacts.security ?? LOOPBACK_ONLY), isApplication: false },
    });
    try {
      await client.changeMembers(change, { deadlineMillis: Math.max(1, end - systemClock.now()) });
    } catch (error) {
      if (!isScriptoriumError(error) || !OUTCOME_UNKNOWN.has(error.code) || systemClock.now() >= end) throw error;
      continue;
    }
    return await findLeaderAgain('executed');
  }
}
