/**
 * `members list | add | remove | replace | quorums`: shows or changes the scribes of a running cluster.
 *
 * The leader carries out a change through the log. These subcommands only request the change, wait until it is
 * complete, and write the new addresses of the scribes into the cluster file.
 */

import { systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import type { MembershipChange } from '../../../core/membership.ts';
import { membersOf, quorumsOf } from '../../../core/quorum.ts';
import type { Voters } from '../../../core/types.ts';
import type { Access } from '../../../net/security.ts';
import type { IndexedConfiguration } from '../../../net/status/status.ts';
import { whyWorseLayout } from '../../../ops/operator/control/layout.ts';
import {
  awaitShards,
  awaitStart,
  type Contacts,
  completeMembershipChange,
  describeMembers,
  findLeader,
  isChanging,
  type Leader,
  type Member,
  nonVoterAt,
} from '../../../ops/operator/control/members.ts';
import { writeContacts } from '../../../ops/operator/files/cluster-file.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { address, badOption, identifier, integer, type Settings, toggle } from '../../options/options.ts';
import { chosenQuorums, quorumChoice } from '../../options/quorum-options.ts';
import { clusterOptions, DEFAULT_CLUSTER_FILE, json, readContacts, workers } from '../../options/shared.ts';
import { formatTable, note, print, printJson } from '../../output.ts';

const parent = 'members';

/** The options that say which cluster is meant, and how to authenticate to it. */
const contactOptions = { ...clusterOptions, workers };
const waitSeconds = integer({
  description:
    'How long to wait once the change is requested; after a timeout, the cluster still continues the change.',
  defaultValue: 600,
  minimum: 1,
  maximum: 600,
  unit: 's',
});
/** The options that `carryOut` needs, in addition to `contactOptions`. */
const changeOptions = {
  allowZoneRisk: toggle({
    description: 'Make the change even if it leaves the cluster more vulnerable to the loss of a zone.',
  }),
  waitSeconds,
  json,
};
/** How long to wait for a server that is still starting. A mistyped address fails only after this time. */
const START_TIMEOUT_SECONDS = 60;
const START_DESCRIPTION = `The command first waits up to ${START_TIMEOUT_SECONDS} s for it to start, or --wait-seconds if that is less.`;
const NON_VOTER_DESCRIPTION = 'Address of the new node or `scribe --spare`, which was started on a blank directory';

const contacts = ({ workers: named, ...settings }: Settings<typeof contactOptions>): Promise<Contacts> =>
  readContacts(settings, named);

/**
 * Returns a scribe's state for the table. `another-disk` means that the storage uuid of the scribe at the address
 * differs from the uuid in the cluster's configuration, for example because its disk was replaced.
 */
const stateOf = ({ storageUuid, status, refusal }: Member): string => {
  if (status === null) return refusal === null ? 'unreachable' : 'refuses';
  return status.storageUuid === storageUuid ? status.state : 'another-disk';
};

/** Returns the last durable index on the member's disk. Null if no scribe with that disk answers at the address. */
const durableOf = (member: Member): number | null =>
  member.status?.storageUuid === member.storageUuid ? member.status.durableIndex : null;

/**
 * Describes the quorum sizes. During a change, `outgoing` holds the old voters, whose quorum must agree too, and
 * `target` holds the voters that the cluster is about to change to.
 */
function describeQuorums({ outgoing, target, ...now }: IndexedConfiguration): string {
  const of = (voters: Voters): string => {
    const { commit, vote } = quorumsOf(voters);
    const how = voters.quorums === undefined ? 'by majorities' : 'by choice';
    return `${commit} of ${voters.scribes.length} commit, ${vote} elect (${how})`;
  };
  if (outgoing !== undefined) return `quorums: ${of(outgoing)}, and ${of(now)}: both must agree`;
  return `quorums: ${of(now)}${target === undefined ? '' : `; to come: ${of(target)}`}`;
}

/** Prints the members in the leader's configuration, each with the status that it reports itself. */
async function show(access: Access, { status }: Leader, asJson: boolean): Promise<void> {
  const { clusterId } = access;
  const { configuration, workerId, commitIndex } = status;
  const members = await describeMembers(access, configuration);
  const changing = isChanging(configuration);
  if (asJson) {
    const rows = members.map((member) => {
      const { scribeId, storageUuid, address, part } = member;
      return { scribeId, storageUuid, address, part, state: stateOf(member), durableIndex: durableOf(member) };
    });
    printJson({
      clusterId,
      leader: workerId,
      configurationIndex: configuration.index,
      commitIndex,
      changing,
      quorums: { ...quorumsOf(configuration), chosen: configuration.quorums !== undefined },
      members: rows,
    });
    return;
  }
  print(`cluster ${clusterId}: leader ${workerId}, commit ${commitIndex}${changing ? ', a change is under way' : ''}`);
  print(describeQuorums(configuration));
  const rows = members.map((member) => {
    const { scribeId, part, address, storageUuid } = member;
    return [scribeId, part, address, stateOf(member), durableOf(member) ?? '', storageUuid];
  });
  print(formatTable([['scribe', 'part', 'address', 'state', 'durable', 'disk'], ...rows]));
  for (const { scribeId, refusal } of members) if (refusal !== null) note(`${scribeId} at ${refusal}`);
  for (const member of members.filter((listed) => stateOf(listed) === 'another-disk'))
    note(
      `${member.scribeId}: the disk at its address, ${member.status?.storageUuid}, is not a member and has no vote; ` +
        `if the old disk is lost, run \`members replace --id ${member.scribeId}\` to admit the new one`,
    );
}

/** Waits for servers that the operator has only just started. Returns true if any server was silent at first. */
function awaitNewServers(addresses: readonly string[], access: Access, maxSeconds: number): Promise<boolean> {
  const seconds = Math.min(START_TIMEOUT_SECONDS, maxSeconds);
  return awaitStart(addresses, access, seconds * 1000, (silent) =>
    note(`waiting up to ${seconds} s for an answer from ${silent.join(', ')}; no change has been requested yet`),
  );
}

/** `beforeWait` is the configuration before the command waited for the new scribe, or null if it did not wait. */
type ChooseChange = (
  configuration: IndexedConfiguration,
  access: Access,
  beforeWait: IndexedConfiguration | null,
) => Promise<MembershipChange | null>;

/**
 * Requests the membership change that `choose` returns, waits until it is complete, and prints the members. A change
 * that makes the loss of one zone more harmful is refused unless `--allow-zone-risk` is given. `choose` returns null
 * if there is nothing to change. `newAddress` returns the address of the scribe that joins, which may still be starting.
 */
async function carryOut(
  settings: Settings<typeof contactOptions & typeof changeOptions>,
  choose: ChooseChange,
  newAddress?: (configuration: IndexedConfiguration) => string | undefined,
): Promise<number> {
  const known = await contacts(settings);
  const first = await findLeader(known);
  const where = newAddress?.(first.status.configuration);
  const hasWaited = where !== undefined && (await awaitNewServers([where], known, settings.waitSeconds));
  // The leader and its configuration can change during the wait.
  const leader = hasWaited ? await findLeader(known) : first;
  const change = await choose(leader.status.configuration, known, hasWaited ? first.status.configuration : null);
  const deadlineMillis = settings.waitSeconds * 1000;
  if (change === null) {
    await awaitShards(known, leader.status.configuration, systemClock.now() + deadlineMillis, note);
    await show(known, leader, settings.json);
    return EXIT.done;
  }
  const risk = await whyWorseLayout(known, leader.status, change);
  if (risk !== null && !settings.allowZoneRisk)
    throw new ScriptoriumError(
      'CHANGE_REFUSED',
      `after this change, ${risk}; choose another zone, or give --allow-zone-risk if this is one step of several`,
    );
  if (risk !== null) note(`after this change, ${risk}`);
  const finalLeader = await completeMembershipChange(known, {
    leader,
    change,
    deadlineMillis,
    onWait: note,
  });
  await updateClusterFile(settings, finalLeader.status.configuration);
  await show(known, finalLeader, settings.json);
  return EXIT.done;
}

/** Writes the members' addresses into the cluster file, if one is used. A failure is only a warning. */
async function updateClusterFile(
  { cluster: file = DEFAULT_CLUSTER_FILE, peers }: Settings<typeof contactOptions>,
  configuration: IndexedConfiguration,
): Promise<void> {
  if (peers.length > 0) return;
  try {
    await writeContacts(
      file,
      membersOf(configuration).map((member) => member.address),
    );
  } catch (error) {
    note(`${file} could not be updated, so later commands get the old addresses: ${(error as Error).message}`);
  }
}

const unreachableNonVoter = (where: string, cause: unknown): ScriptoriumError =>
  new ScriptoriumError(
    'UNREACHABLE',
    `no scribe answers at ${where}: check the address, start the scribe on a blank directory, and try again; ` +
      'if it already runs, its log output says what it waits for; ' +
      'a node starts as usual, with the new list of peers; only if your scribes are separate processes, use ' +
      `\`scriptorium scribe --dir DIRECTORY --peers PEERS --spare --advertise ${where}\``,
    { cause },
  );

/** Asks the joining scribe at the address `where` for its identity. */
async function joiningMember(where: string, access: Access, configuration: IndexedConfiguration) {
  try {
    return await nonVoterAt(where, access, configuration);
  } catch (error) {
    if (isScriptoriumError(error) && error.code === 'UNREACHABLE') throw unreachableNonVoter(where, error);
    throw error;
  }
}

const listMembers = defineCommand({
  parent,
  name: 'list',
  summary: "show the scribes in the leader's configuration, and the status of each",
  examples: ['--cluster data/cluster.json'],
  options: { ...contactOptions, json },
  async run(settings) {
    const known = await contacts(settings);
    await show(known, await findLeader(known), settings.json);
    return EXIT.done;
  },
});

const addMember = defineCommand({
  parent,
  name: 'add',
  summary: 'add a scribe to the cluster',
  examples: ['--cluster data/cluster.json --non-voter 127.0.0.1:7104'],
  options: {
    ...contactOptions,
    nonVoter: address({ description: `${NON_VOTER_DESCRIPTION}. ${START_DESCRIPTION}` }),
    ...quorumChoice,
    ...changeOptions,
  },
  async run(settings) {
    const { nonVoter: where } = settings;
    if (where === undefined)
      throw badOption(
        '--non-voter is needed: the address of the new node, or of a scribe started with `scribe --spare`',
      );
    const quorums = chosenQuorums(settings);
    const choose: ChooseChange = async (configuration, access) => ({
      kind: 'add',
      member: await joiningMember(where, access, configuration),
      ...(quorums === null ? {} : { quorums }),
    });
    return await carryOut(settings, choose, () => where);
  },
});

const removeMember = defineCommand({
  parent,
  name: 'remove',
  summary: 'remove a scribe, or cancel the addition of a scribe that is still joining',
  examples: ['--cluster data/cluster.json --id c'],
  options: {
    ...contactOptions,
    id: identifier({ description: 'Id of the scribe to remove.' }),
    ...quorumChoice,
    ...changeOptions,
  },
  async run(settings) {
    const { id: scribe } = settings;
    if (scribe === undefined) throw badOption('--id is needed: the scribe to remove');
    const quorums = chosenQuorums(settings);
    return await carryOut(settings, async () => ({
      kind: 'remove',
      scribeId: scribe,
      ...(quorums === null ? {} : { quorums }),
    }));
  },
});

const replaceMember = defineCommand({
  parent,
  name: 'replace',
  summary: 'replace a scribe with a new scribe that has a blank disk',
  examples: ['--cluster data/cluster.json --id c --non-voter 127.0.0.1:7104'],
  options: {
    ...contactOptions,
    id: identifier({ description: 'Id of the scribe to replace.' }),
    nonVoter: address({
      description: `${NON_VOTER_DESCRIPTION}; by default the address of the old scribe. ${START_DESCRIPTION}`,
    }),
    ...changeOptions,
  },
  async run(settings) {
    const { id: scribe } = settings;
    if (scribe === undefined) throw badOption('--id is needed: the scribe to replace');
    const oldIn = (configuration: IndexedConfiguration) =>
      membersOf(configuration).find(({ scribeId }) => scribeId === scribe);
    const newAddress = (configuration: IndexedConfiguration) => settings.nonVoter ?? oldIn(configuration)?.address;
    const choose: ChooseChange = async (configuration, access, beforeWait) => {
      const old = oldIn(configuration);
      const where = newAddress(configuration);
      if (where === undefined) {
        // A repeated command finds the old id gone if the new scribe has another id.
        const members = await describeMembers(access, configuration);
        if (members.some((member) => durableOf(member) === null))
          throw badOption(`--id: no scribe is called ${scribe}; run \`members list\` for the ids`);
        note(`no scribe is called ${scribe}, and the disk of every member answers, so nothing is left to replace`);
        return null;
      }
      const joining = await joiningMember(where, access, configuration);
      if (joining.storageUuid === old?.storageUuid && where !== old.address)
        throw badOption(`scribe ${scribe} has its old disk at ${where}; the leader records its new address by itself`);
      if (beforeWait !== null && joining.storageUuid === oldIn(beforeWait)?.storageUuid)
        throw new ScriptoriumError(
          'CHANGE_REFUSED',
          `scribe ${scribe} has come back at ${where} with its own disk, so nothing was replaced; keep that disk, or ` +
            'give the address of another scribe as --non-voter',
        );
      if (joining.storageUuid === old?.storageUuid)
        note(
          `the disk at ${where} already is the member ${scribe}; to replace that disk, give the address of another ` +
            'scribe as --non-voter',
        );
      return { kind: 'replace', scribeId: scribe, member: joining };
    };
    return await carryOut(settings, choose, newAddress);
  },
});

const setQuorums = defineCommand({
  parent,
  name: 'quorums',
  summary: 'set how many scribes commit an entry and elect a leader, or go back to majorities',
  examples: ['--cluster data/cluster.json --commit-quorum 2 --vote-quorum 4'],
  options: { ...contactOptions, ...quorumChoice, ...changeOptions },
  async run(settings) {
    const quorums = chosenQuorums(settings);
    if (quorums === null) throw badOption('give either --commit-quorum with --vote-quorum, or --majorities');
    return await carryOut(settings, async () => ({ kind: 'quorums', quorums }));
  },
});

export const MEMBERS_COMMANDS = [listMembers, addMember, removeMember, replaceMember, setQuorums];
