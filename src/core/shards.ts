/**
 * The list of named machines and their shards. A shard is one replicated log with its own leader, state machine and
 * snapshots. All shards live on the same scribes. Shard 0 is the cluster's first log, and its configuration lists all
 * other shards. Scribes run no state machine, but they read configurations, and so learn which logs to open or drop.
 *
 * The shards of a machine have consecutive numbers. A number is never used twice, so that the old log of a deleted
 * machine can never be taken for the log of a new machine. A name is never used twice either. Readers keep positions and
 * fencing tokens under a machine's name, and a new machine of that name would give the same numbers to other records.
 */
import { MAX_SHARD_NUMBER, MAX_SHARDS } from './limits.ts';
import type { Configuration, NamedMachine, Plan, Voters } from './types.ts';

/** A change of the named machines. Only the leader of shard 0 makes such changes. */
export type MachineChange =
  /** Create a machine with 1 to 64 shards. If it exists with that number of shards, nothing changes. */
  | { readonly kind: 'createMachine'; readonly name: string; readonly shards: number; readonly quotaBytes?: number }
  /** Delete a machine and all its data. No later machine can have its name. */
  | { readonly kind: 'deleteMachine'; readonly name: string }
  /** Set the disk quota of each shard of a machine, or remove the quota with null. */
  | { readonly kind: 'machineQuota'; readonly name: string; readonly quotaBytes: number | null };

export const isMachineChange = (change: { readonly kind: string }): change is MachineChange =>
  change.kind === 'createMachine' || change.kind === 'deleteMachine' || change.kind === 'machineQuota';

/** A name begins with a letter and has no slash or dot, so that it can be part of a label or of a path. */
export const MACHINE_NAME_PATTERN = /^[A-Za-z][A-Za-z0-9_-]{0,63}$/;

/** The reason for refusing a change that may succeed as soon as the change before it is complete. */
export const CHANGE_UNDER_WAY = 'another change of the members is under way';

/** Part of the reason for refusing to create a machine whose name a deleted machine has had. */
export const NAME_USED_UP = 'was deleted, and its name cannot be used again';

/**
 * The most characters of the machines and the deleted names as JSON. Both must fit into a status and a snapshot's
 * manifest. A name is shorter than its machine's entry, so a deletion always fits.
 */
const MAX_LIST_LENGTH = 56 * 1024;

/** Anything that lists machines: a configuration of shard 0, or the field `cluster` of a scribe's status. */
export interface MachineList {
  readonly machines?: readonly NamedMachine[] | undefined;
}

/** One shard of a named machine. */
export interface Shard {
  /** The shard's number in the cluster, from 1. */
  readonly shard: number;
  /** The machine that the shard belongs to. */
  readonly machine: NamedMachine;
  /** The shard's position within its machine, from 0. */
  readonly position: number;
  /** The name by which operators know the shard: `billing` if the machine has one shard, or else like `seats/3`. */
  readonly label: string;
}

export const labelOf = ({ name, shards }: Pick<NamedMachine, 'name' | 'shards'>, position: number): string =>
  shards === 1 ? name : `${name}/${position}`;

export const machineNamed = ({ machines }: MachineList, name: string): NamedMachine | undefined =>
  machines?.find((machine) => machine.name === name);

const shardAt = (machine: NamedMachine, position: number): Shard => ({
  shard: machine.firstShard + position,
  machine,
  position,
  label: labelOf(machine, position),
});

/** The shards of one machine, by position. */
export const shardsOfMachine = (machine: NamedMachine): Shard[] =>
  Array.from({ length: machine.shards }, (_, position) => shardAt(machine, position));

/** All shards except shard 0, by rising number. */
export const shardsOf = ({ machines = [] }: MachineList): Shard[] => machines.flatMap(shardsOfMachine);

/** Returns the shard with this number. Returns undefined for shard 0, and for a shard that is not listed. */
export function shardNumbered({ machines }: MachineList, shard: number): Shard | undefined {
  const machine = machines?.find(({ firstShard, shards }) => shard >= firstShard && shard < firstShard + shards);
  return machine && shardAt(machine, shard - machine.firstShard);
}

/** Returns the shard with a label like `seats/3`. The only shard of `billing` may also be called `billing/0`. */
export const shardLabelled = (list: MachineList, text: string): Shard | undefined =>
  shardsOf(list).find(({ label, machine, position }) => text === label || text === `${machine.name}/${position}`);

/** True if the shard has existed and was deleted. A shard that is still to be created has a higher number. */
export const isDeletedShard = (list: MachineList & { readonly nextShard?: number }, shard: number): boolean =>
  shard > 0 && shard < (list.nextShard ?? 1) && shardNumbered(list, shard) === undefined;

/** Returns the fields about named machines, which every other change of a configuration must preserve. */
export const machineFieldsOf = ({
  machines,
  deletedNames,
  nextShard,
  followedIndex,
}: Configuration): Partial<Configuration> => ({
  ...(machines && { machines }),
  ...(deletedNames && { deletedNames }),
  ...(nextShard !== undefined && { nextShard }),
  ...(followedIndex !== undefined && { followedIndex }),
});

/** The configuration as if the cluster had never had a named machine. */
export function withoutMachines(configuration: Configuration): Configuration {
  const { machines: _machines, deletedNames: _names, nextShard: _next, followedIndex: _index, ...rest } = configuration;
  return rest;
}

/** Returns why no machine can have this name, number of shards and quota; null if they are all valid. */
export function whyNotMachine(machine: Pick<NamedMachine, 'name' | 'shards' | 'quotaBytes'>): string | null {
  const { name, shards, quotaBytes } = machine;
  if (typeof name !== 'string' || !MACHINE_NAME_PATTERN.test(name))
    return 'the name of a machine must begin with a letter, and have at most 64 letters, digits, `_` and `-`';
  if (!Number.isInteger(shards) || shards < 1 || shards > MAX_SHARDS)
    return `the machine ${name} must have 1 to ${MAX_SHARDS} shards`;
  if (quotaBytes !== undefined && !(Number.isSafeInteger(quotaBytes) && quotaBytes > 0))
    return `the quota of the machine ${name} must be a whole number of bytes above 0`;
  return null;
}

const refused = (reason: string): Plan => ({ kind: 'refused', reason });

function listing({ machines: _, ...rest }: Configuration, machines: readonly NamedMachine[]): Plan {
  return { kind: 'append', configuration: { ...rest, ...(machines.length > 0 && { machines }) } };
}

/**
 * Plans a change of the named machines, which always takes one log entry. A deletion or a new quota may be the remedy
 * for a change of the voters that cannot finish, so both are allowed during such a change.
 */
export function planMachines(configuration: Configuration, change: MachineChange): Plan {
  if (change.kind === 'createMachine') return planCreation(configuration, change);
  const { machines = [], deletedNames = [] } = configuration;
  const machine = machineNamed(configuration, change.name);
  if (change.kind === 'deleteMachine') {
    if (machine === undefined) return { kind: 'same' };
    const others = machines.filter((other) => other !== machine);
    return listing({ ...configuration, deletedNames: [...deletedNames, machine.name] }, others);
  }
  if (machine === undefined) return refused(`no machine is called ${change.name}`);
  const { quotaBytes = null, ...unlimited } = machine;
  if (quotaBytes === change.quotaBytes) return { kind: 'same' };
  const changed = change.quotaBytes === null ? unlimited : { ...unlimited, quotaBytes: change.quotaBytes };
  const why = whyNotMachine(changed);
  return why === null ? listing(configuration, machines.with(machines.indexOf(machine), changed)) : refused(why);
}

/** A new shard begins with the voters of shard 0, so these voters must not be changing. */
function planCreation(configuration: Configuration, change: Extract<MachineChange, { kind: 'createMachine' }>): Plan {
  const { name, shards, quotaBytes } = change;
  const { scribes, quorums, machines = [], deletedNames = [], nextShard: firstShard = 1 } = configuration;
  const why = whyNotMachine(change);
  if (why !== null) return refused(why);
  if (deletedNames.includes(name))
    return refused(
      `the machine ${name} ${NAME_USED_UP}, because readers with saved positions would miss records; choose another name`,
    );
  const existing = machineNamed(configuration, name);
  if (existing?.shards === shards) return { kind: 'same' };
  if (existing !== undefined)
    return refused(
      `the machine ${name} was created with shards: ${existing.shards}, and cannot have ${shards}, because its keys ` +
        `would move to other shards; ask for ${existing.shards}, or create a machine with another name`,
    );
  if (configuration.target !== undefined || configuration.outgoing !== undefined) return refused(CHANGE_UNDER_WAY);
  const used = shardsOf(configuration).length;
  if (used + shards > MAX_SHARDS)
    return refused(
      `the named machines of a cluster can have ${MAX_SHARDS} shards in all, and have ${used}, so ${name} cannot ` +
        `get ${shards}; ask for fewer shards, or delete a machine`,
    );
  if (firstShard + shards - 1 > MAX_SHARD_NUMBER)
    return refused(`this cluster has used up its ${MAX_SHARD_NUMBER} shard numbers; create ${name} in another cluster`);
  const firstVoters: Voters = quorums === undefined ? { scribes } : { scribes, quorums };
  const all = [...machines, { name, firstShard, shards, firstVoters, ...(quotaBytes !== undefined && { quotaBytes }) }];
  if (JSON.stringify([...all, ...deletedNames]).length > MAX_LIST_LENGTH)
    return refused(
      `with ${scribes.length} scribes and ${deletedNames.length} names of deleted machines, the list of machines has ` +
        `no room for ${name}; delete a machine, or create ${name} in another cluster`,
    );
  return listing({ ...configuration, nextShard: firstShard + shards }, all);
}
