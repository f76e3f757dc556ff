/** `members list | add | remove | replace | moved | quorums`: shows or changes the scribes of a running cluster. */

import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { MAX_SCRIBES } from '../../../core/limits.ts';
import type { MembershipChange } from '../../../core/membership.ts';
import { membersOf, quorumsOf } from '../../../core/quorum.ts';
import type { Voters } from '../../../core/types.ts';
import type { Access } from '../../../net/security.ts';
import type { IndexedConfiguration } from '../../../net/status/status.ts';
import { whyWorseLayout } from '../../../ops/operator/control/layout.ts';
import {
  type Contacts,
  completeMembershipChange,
  describeMembers,
  findLeader,
  isChanging,
  type Leader,
  type Member,
  movedScribe,
  nonVoterAt,
} from '../../../ops/operator/control/members.ts';
import { writeContacts } from '../../../ops/operator/files/cluster-file.ts';
import { defineCommand, EXIT } from '../../command.ts';
import {
  address,
  badOption,
  filePath,
  identifier,
  integer,
  parseScribe,
  type Settings,
  scribeList,
  toggle,
} from '../../options/options.ts';
import { chosenQuorums, quorumChoice } from '../../options/quorum-options.ts';
import { accessOptions, json, readContacts, workers } from '../../options/shared.ts';
import { formatTable, note, print, printJson } from '../../output.ts';

const parent = 'members';

const whom = {
  cluster: filePath({
    description: 'Cluster file; changes note in it where the scribes are.',
    defaultValue: './data/cluster.json',
  }),
  workers,
  ...accessOptions,
};
const waitSeconds = integer({
  description: 'How long to wait until the change is over; it goes on without anybody waiting.',
  defaultValue: 600,
  minimum: 1,
  maximum: 600,
  unit: 's',
});
/** The last options of each command that calls `carryOut`. */
const carrying = {
  allowZoneRisk: toggle({ description: 'Make the change even if the loss of one zone does more harm afterwards.' }),
  waitSeconds,
  json,
};
/** Scribes that have all moved look for the workers first. */
const ELECTION_TIMEOUT_MILLIS = 30_000;
const NON_VOTER_DESCRIPTION = 'Where the non-voter listens, started with `scribe --join`';

const contacts = ({ workers: named, ...settings }: Settings<typeof whom>): Promise<Contacts> =>
  readContacts(settings, named);

/** Returns a scribe's state. `another-disk`: the cluster configuration lists another storage uuid for the scribe. */
const stateOf = ({ storageUuid, status, refusal }: Member): string => {
  if (status === null) return refusal === null ? 'unreachable' : 'refuses';
  return status.storageUuid === storageUuid ? status.state : 'another-disk';
};

const durableOf = (member: Member): number | null =>
  member.status?.storageUuid === member.storageUuid ? member.status.durableIndex : null;

function describeQuorums({ outgoing, target, ...now }: IndexedConfiguration): string {
  const of = (voters: Voters): string => {
    const { commit, vote } = quorumsOf(voters);
    const how = voters.quorums === undefined ? 'by majorities' : 'by choice';
    return `${commit} of ${voters.scribes.length} commit, ${vote} elect (${how})`;
  };
  if (outgoing !== undefined) return `quorums: ${of(outgoing)}, and ${of(now)}: both must agree`;
  return `quorums: ${of(now)}${target === undefined ? '' : `; to come: ${of(target)}`}`;
}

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
  for (const member of members.filter((one) => stateOf(one) === 'another-disk'))
    note(
      `${member.scribeId}: the disk ${member.status?.storageUuid} answers there, which no vote counts; ` +
        `\`members replace --id ${member.scribeId}\` lets it in where the old one is lost`,
    );
}

async function carryOut(
  settings: Settings<typeof whom & typeof carrying>,
  choose: (configuration: IndexedConfiguration, access: Access) => Promise<MembershipChange>,
): Promise<number> {
  const known = await contacts(settings);
  const leader = await findLeader(known);
  const change = await choose(leader.status.configuration, known);
  const risk = await whyWorseLayout(known, leader.status, change);
  if (risk !== null && !settings.allowZoneRisk)
    throw new ScriptoriumError(
      'CHANGE_REFUSED',
      `after this change, ${risk}; choose another zone, or give --allow-zone-risk, as for one step of several`,
    );
  if (risk !== null) note(`after this change, ${risk}`);
  const over = await completeMembershipChange(known, { leader, change, deadlineMillis: settings.waitSeconds * 1000 });
  await noteContacts(settings, over.status.configuration);
  await show(known, over, settings.json);
  return EXIT.done;
}

async function noteContacts(
  { cluster: file, peers }: Settings<typeof whom>,
  configuration: IndexedConfiguration,
): Promise<void> {
  if (peers.length > 0) return;
  try {
    await writeContacts(
      file,
      membersOf(configuration).map((member) => member.address),
    );
  } catch (error) {
    note(`${file} could not be updated; workers look for scribes where it says: ${(error as Error).message}`);
  }
}

const unreachableNonVoter = (where: string, id: string, cause: unknown): ScriptoriumError =>
  new ScriptoriumError(
    'UNREACHABLE',
    `no scribe answers at ${where}: start it on a blank directory with ` +
      `\`scriptorium scribe --dir DIRECTORY --join CLUSTER_FILE --id ${id} --listen ${where}\`, and try again`,
    { cause },
  );

async function member(where: string, access: Access, configuration: IndexedConfiguration, id: string) {
  try {
    return await nonVoterAt(where, access, configuration);
  } catch (error) {
    if (isScriptoriumError(error) && error.code === 'UNREACHABLE') throw unreachableNonVoter(where, id, error);
    throw error;
  }
}

const listMembers = defineCommand({
  parent,
  name: 'list',
  summary: 'show the scribes by the word of the leader, and what each of them says',
  examples: ['--cluster data/cluster.json'],
  options: { ...whom, json },
  async run(settings) {
    const known = await contacts(settings);
    await show(known, await findLeader(known), settings.json);
    return EXIT.done;
  },
});

const addMember = defineCommand({
  parent,
  name: 'add',
  summary: 'let one more scribe in',
  examples: ['--cluster data/cluster.json --non-voter 127.0.0.1:7104'],
  options: {
    ...whom,
    nonVoter: address({ description: `${NON_VOTER_DESCRIPTION}.` }),
    ...quorumChoice,
    ...carrying,
  },
  async run(settings) {
    const { nonVoter: where } = settings;
    if (where === undefined)
      throw badOption('--non-voter is needed: the address of a scribe started with `scribe --join`');
    const quorums = chosenQuorums(settings);
    return await carryOut(settings, async (configuration, access) => ({
      kind: 'add',
      member: await member(where, access, configuration, 'ID'),
      ...(quorums === null ? {} : { quorums }),
    }));
  },
});

const removeMember = defineCommand({
  parent,
  name: 'remove',
  summary: 'take a scribe out, or call off that one joins',
  examples: ['--cluster data/cluster.json --id c'],
  options: {
    ...whom,
    id: identifier({ description: 'The scribe that leaves.' }),
    ...quorumChoice,
    ...carrying,
  },
  async run(settings) {
    const { id: scribe } = settings;
    if (scribe === undefined) throw badOption('--id is needed: who is to leave');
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
  summary: "let a blank disk take a scribe's place",
  examples: ['--cluster data/cluster.json --id c --non-voter 127.0.0.1:7104'],
  options: {
    ...whom,
    id: identifier({ description: 'The scribe whose disk is to go.' }),
    nonVoter: address({ description: `${NON_VOTER_DESCRIPTION}; without it where the old one did.` }),
    ...carrying,
  },
  async run(settings) {
    const { id: scribe } = settings;
    if (scribe === undefined) throw badOption('--id is needed: whose disk is to go');
    return await carryOut(settings, async (configuration, access) => {
      const old = membersOf(configuration).find(({ scribeId }) => scribeId === scribe);
      const where = settings.nonVoter ?? old?.address;
      if (where === undefined) throw badOption(`--id: no scribe is called ${scribe}; see \`members list\``);
      const joining = await member(where, access, configuration, scribe);
      if (joining.storageUuid === old?.storageUuid)
        throw badOption(
          `scribe ${scribe} runs on the disk that the configuration names; --non-voter says who takes its place, ` +
            'and `members moved` where it is now',
        );
      return { kind: 'replace', scribeId: scribe, member: joining };
    });
  },
});

const moveMembers = defineCommand({
  parent,
  name: 'moved',
  summary: 'say where scribes are now, one or all of them',
  examples: ['--cluster data/cluster.json --scribe c=10.0.0.7:7101'],
  options: {
    ...whom,
    scribe: scribeList({ description: 'A scribe that runs at another address, and this address; repeat for each.' }),
    waitSeconds,
    json,
  },
  async run(settings) {
    if (settings.scribe.length === 0) throw badOption('--scribe id=host:port is needed: who has moved, and where to');
    const access = await contacts(settings);
    const moved = await Promise.all(settings.scribe.map((one) => movedScribe(parseScribe(one), access)));
    // Workers that were started with this file look there for scribes, and no worker can lead before it finds them.
    const addresses = new Set([...moved.map((member) => member.address), ...access.scribes]);
    if (settings.peers.length === 0) await writeContacts(settings.cluster, [...addresses].slice(0, MAX_SCRIBES));
    const known = { ...access, scribes: [...addresses] };
    let leader = await findLeader(known, ELECTION_TIMEOUT_MILLIS);
    for (const member of moved) {
      const change = { kind: 'replace', scribeId: member.scribeId, member } as const;
      leader = await completeMembershipChange(known, { leader, change, deadlineMillis: settings.waitSeconds * 1000 });
    }
    await noteContacts(settings, leader.status.configuration);
    await show(known, leader, settings.json);
    return EXIT.done;
  },
});

const setQuorums = defineCommand({
  parent,
  name: 'quorums',
  summary: 'say how many scribes commit and how many elect, or let majorities decide',
  examples: ['--cluster data/cluster.json --commit-quorum 2 --vote-quorum 4'],
  options: { ...whom, ...quorumChoice, ...carrying },
  async run(settings) {
    const quorums = chosenQuorums(settings);
    if (quorums === null) throw badOption('--commit-quorum with --vote-quorum is needed, or --majorities');
    return await carryOut(settings, async () => ({ kind: 'quorums', quorums }));
  },
});

export const MEMBERS_COMMANDS = [listMembers, addMember, removeMember, replaceMember, moveMembers, setQuorums];
