/** Finds the leader of a running cluster and changes its scribes, even if the leader changes meanwhile. */

import { pause, systemClock } from '../../base/clock.ts';
import { Client } from '../../client/client.ts';
import { decidesBy, isStable, type MembershipChange, withAddress } from '../../core/membership.ts';
import { isMember, isVoter, membersOf } from '../../core/quorum.ts';
import type { ScribeMember, StorageUuid } from '../../core/types.ts';
import { type ErrorCode, isScriptoriumError, ScriptoriumError } from '../../errors.ts';
import type { Access } from '../../net/security.ts';
import { askStatus, isScribe, leaderAmong, scribeStatus, workerStatus } from '../../rpc/status-queries.ts';
import type { IndexedConfiguration, ScribeStatus, WorkerStatus } from '../../status/status.ts';

export interface Contacts extends Access {
  readonly scribes: readonly string[];
  readonly workers: readonly string[];
}

export interface Leader {
  readonly address: string;
  readonly status: WorkerStatus;
}

/** Milliseconds to look for a leader, because an election may be in progress. */
const TIMEOUT_MILLIS = 5_000;
const POLL_MILLIS = 50;

/** Errors that leave the outcome of a membership change unknown. The next leader knows the outcome. */
const LOST_SIGHT: ReadonlySet<ErrorCode> = new Set(['LEADERSHIP_LOST', 'CONNECTION_LOST', 'UNREACHABLE']);

/** Finds the leader. If there is none for so long, rejects with NO_LEADER, or with UNREACHABLE if no server answers. */
export async function findLeader(contacts: Contacts, timeoutMillis = TIMEOUT_MILLIS): Promise<Leader> {
  const { scribes, workers } = contacts;
  const end = systemClock.now() + timeoutMillis;
  for (;;) {
    const told = await Promise.all([
      ...scribes.map((address) => scribeStatus(address, contacts)),
      ...workers.map((address) => workerStatus(address, contacts)),
    ]);
    const addresses = new Set([...told.flatMap((status) => status?.leader?.address ?? []), ...workers]);
    const asked = await Promise.all(
      [...addresses].map(async (address) => ({ address, status: await workerStatus(address, contacts) })),
    );
    const leader = leaderAmong(asked.flatMap(({ status }) => status ?? []));
    const at = asked.find(({ status }) => status === leader);
    if (leader !== null && at !== undefined) return { address: at.address, status: leader };
    if (systemClock.now() >= end)
      throw nobodyLeads(
        [...scribes, ...workers],
        told.some((status) => status !== null),
      );
    await pause(POLL_MILLIS);
  }
}

function nobodyLeads(asked: readonly string[], anybodyAnswers: boolean): ScriptoriumError {
  return anybodyAnswers
    ? new ScriptoriumError(
        'NO_LEADER',
        'no worker leads: start a worker, and see that a vote quorum of the scribes runs, a majority if no other is configured',
      )
    : new ScriptoriumError('UNREACHABLE', `nobody answers at ${asked.join(', ')}`);
}

/** Returns the newest configuration that these scribes know. Only a leader knows which configuration is in force. */
export async function newestConfiguration(
  addresses: readonly string[],
  access?: Access,
): Promise<IndexedConfiguration | null> {
  const told = await Promise.all(addresses.map((address) => scribeAt(address, access)));
  return newestAmong(told.flatMap((scribe) => scribe ?? []));
}

/** Returns the newest configuration that one of these scribes has, with the addresses at which they have answered. */
export function newestAmong(met: readonly MetScribe[]): IndexedConfiguration | null {
  const newest = met
    .map(({ status }) => status.configuration)
    .reduce<IndexedConfiguration | null>((best, one) => (best === null || one.index > best.index ? one : best), null);
  return newest === null ? null : whereMet(newest, met);
}

export interface MetScribe {
  readonly address: string;
  readonly status: ScribeStatus;
}

async function scribeAt(address: string, access?: Access): Promise<MetScribe | null> {
  const status = await scribeStatus(address, access);
  return status === null ? null : { address, status };
}

/** Returns the configuration with updated addresses of those scribes that answered at a new address. */
function whereMet(configuration: IndexedConfiguration, met: readonly MetScribe[]): IndexedConfiguration {
  return met.reduce((known, { address, status: { scribeId, storageUuid } }) => {
    return withAddress(known, { scribeId, storageUuid, address }) ?? known;
  }, configuration);
}

/** Returns the scribe with its disk. Rejects unless it answers at this address, and is a member by its own log. */
export async function movedScribe(
  { scribeId, address }: Pick<ScribeMember, 'scribeId' | 'address'>,
  access: Access,
): Promise<ScribeMember> {
  const status = await askStatus(address, access);
  const found = isScribe(status) ? `scribe ${status.scribeId}` : `worker ${status.workerId}`;
  if (!isScribe(status) || status.scribeId !== scribeId)
    throw new ScriptoriumError('BAD_OPTION', `${found} is at ${address}, not scribe ${scribeId}`);
  const { storageUuid, configuration } = status;
  if (!isMember(configuration, storageUuid))
    throw new ScriptoriumError(
      'BAD_OPTION',
      `${found} at ${address} has a disk that is no member; see \`members replace\``,
    );
  return { scribeId, storageUuid, address };
}

/** Role of a scribe in the cluster. `joining` and `leaving`: a membership change is adding or removing the scribe. */
type Part = 'voter' | 'joining' | 'leaving';

export interface Member extends ScribeMember {
  readonly part: Part;
  /** Status of the scribe at this member's address, which may be a different scribe by now; null without an answer. */
  readonly status: ScribeStatus | null;
}

export async function describeMembers(access: Access, configuration: IndexedConfiguration): Promise<Member[]> {
  const goal = (configuration.target ?? configuration).scribes;
  return await Promise.all(
    membersOf(configuration).map(async (member) => {
      const stays = goal.some(({ storageUuid }) => storageUuid === member.storageUuid);
      const part = !stays ? 'leaving' : isVoter(configuration, member.storageUuid) ? 'voter' : 'joining';
      return { ...member, part, status: await scribeStatus(member.address, access) };
    }),
  );
}

export const isChanging = (configuration: IndexedConfiguration): boolean => !isStable(configuration);

/** Returns the scribe at `address` as a new member. Accepts a current member, so that a change can be repeated. */
export async function nonVoterAt(
  address: string,
  access: Access,
  configuration: IndexedConfiguration,
): Promise<ScribeMember> {
  const status = await askStatus(address, access);
  if (!isScribe(status)) throw new ScriptoriumError('BAD_OPTION', `${address} is a worker, ${status.workerId}`);
  const { scribeId, storageUuid, state } = status;
  const isKnown = membersOf(configuration).some((member) => member.storageUuid === storageUuid);
  if (!isKnown && state !== 'not-member' && state !== 'joining') {
    const why = state === 'failed' ? 'its journal has failed' : 'its directory holds the log of an earlier member';
    throw new ScriptoriumError(
      'NOT_EMPTY',
      `scribe ${scribeId} at ${address} is no non-voter: ${why}; start it on a blank one`,
    );
  }
  return { scribeId, storageUuid, address };
}

function isOver(
  change: MembershipChange,
  leavingUuid: string | undefined,
  configuration: IndexedConfiguration,
): boolean {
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
 * Requests a membership change and waits until it is complete. If the leader is lost, asks the next one again. This is
 * safe, because a completed change has no further effect. Rejects like `Client.changeMembers`.
 */
export async function seeThrough(
  contacts: Contacts,
  { leader, change, deadlineMillis }: { leader: Leader; change: MembershipChange; deadlineMillis: number },
): Promise<Leader> {
  const end = systemClock.now() + deadlineMillis;
  const leaving = 'scribeId' in change ? change.scribeId : undefined;
  const leavingUuid = leader.status.configuration.scribes.find(({ scribeId }) => scribeId === leaving)?.storageUuid;
  for (let asked = leader; ; asked = await findLeader(contacts)) {
    if (asked !== leader && isOver(change, leavingUuid, asked.status.configuration)) return asked;
    await using client = await Client.connect({
      workers: [asked.address],
      clusterId: contacts.clusterId,
      tls: contacts.security,
    });
    try {
      await client.changeMembers(change, { deadlineMillis: Math.max(1, end - systemClock.now()) });
      return await findLeader(contacts);
    } catch (error) {
      if (!isScriptoriumError(error) || !LOST_SIGHT.has(error.code) || systemClock.now() >= end) throw error;
    }
  }
}
