/**
 * Finds a shard by the name that an operator gives it, such as `billing` or `seats/3`. The operations of this folder act
 * on the shard that their `Contacts` name by number, and know nothing else of shards.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import { membersOf } from '../../../core/quorum.ts';
import {
  labelOf,
  type MachineList,
  machineNamed,
  type Shard,
  shardLabelled,
  shardsOfMachine,
} from '../../../core/shards.ts';
import { hostAndPort, workerAt } from '../../../net/address.ts';
import { askEach, askStatus, electableAmong, refusalAmong } from '../../../net/rpc/status-queries.ts';
import type { IndexedConfiguration } from '../../../net/status/status.ts';
import { type ClusterStatus, ClusterWatch } from '../monitor/cluster-status.ts';
import type { Contacts } from './members.ts';

export interface ShardContacts {
  /** The shard's name, such as `seats/3`. */
  readonly label: string;
  readonly contacts: Contacts;
}

export const contactsOfShards = (contacts: Contacts, shards: readonly Shard[]): readonly ShardContacts[] =>
  shards.map(({ label, shard }) => ({ label, contacts: { ...contacts, shard } }));

const addressesIn = ({ scribes, workers }: Contacts): string[] => [...scribes, ...workers.map(workerAt)];

/** Lists the shards for an error message, such as `billing, seats/0 to seats/7`. */
export const describeShards = ({ machines = [] }: MachineList): string =>
  machines
    .map((machine) => [...new Set([0, machine.shards - 1])].map((position) => labelOf(machine, position)).join(' to '))
    .join(', ');

/** Returns the newest configuration of shard 0 that a server reports. It needs no leader of shard 0. */
async function newestList(contacts: Contacts): Promise<IndexedConfiguration> {
  const asked = await askEach(addressesIn(contacts), contacts);
  const [newest] = asked
    .flatMap(({ status }) => status?.configuration ?? [])
    .toSorted((one, other) => other.index - one.index);
  if (newest !== undefined) return newest;
  const silent = addressesIn(contacts).map(hostAndPort).join(', ');
  throw refusalAmong(asked) ?? new ScriptoriumError('UNREACHABLE', `no server answers at ${silent}`);
}

/**
 * Returns the shard with the label `name`, or all shards of the machine `name`, by position. Throws BAD_OPTION, which
 * lists the shards, if nothing has that name.
 */
function shardsNamed(list: MachineList, name: string): readonly Shard[] {
  const machine = machineNamed(list, name);
  const shards = machine === undefined ? [shardLabelled(list, name) ?? []].flat() : shardsOfMachine(machine);
  if (shards.length > 0) return shards;
  const known = list.machines === undefined ? 'it has no named machines' : `its shards are ${describeShards(list)}`;
  throw new ScriptoriumError('BAD_OPTION', `this cluster has no shard ${name}; ${known}`);
}

/** Like `shardsNamed`, but also throws BAD_OPTION if `name` is a machine with several shards. */
export function oneShardNamed(list: MachineList, name: string): Shard {
  const shards = shardsNamed(list, name);
  if (shards.length === 1) return shards[0]!;
  const labels = `${shards[0]!.label} to ${shards.at(-1)!.label}`;
  throw new ScriptoriumError('BAD_OPTION', `the machine ${name} has ${shards.length} shards; name one of ${labels}`);
}

const withMembers = (contacts: Contacts, list: IndexedConfiguration): Contacts => ({
  ...contacts,
  scribes: [...new Set([...contacts.scribes, ...membersOf(list).map(({ address }) => address)])],
});

/** Asks a running cluster for `shardsNamed`. `contacts` are those of shard 0. */
export async function findShards(contacts: Contacts, name: string): Promise<readonly ShardContacts[]> {
  const list = await newestList(contacts);
  return contactsOfShards(withMembers(contacts, list), shardsNamed(list, name));
}

/** Asks a running cluster for `oneShardNamed`. `contacts` are those of shard 0. */
export async function findShard(contacts: Contacts, name: string): Promise<Contacts> {
  const list = await newestList(contacts);
  return { ...withMembers(contacts, list), shard: oneShardNamed(list, name).shard };
}

/**
 * Throws BAD_OPTION if the cluster has only named machines, so that an operation on shard 0 would find no state machine.
 * @param option - The name of the option that chooses a shard, for the message.
 */
export function checkHasMachine({ configuration, workers }: ClusterStatus, option: string): void {
  const electable = electableAmong(workers);
  const areAllIdle = electable.length > 0 && electable.every(({ isIdle }) => isIdle);
  if (configuration?.machines === undefined || !areAllIdle) return;
  const shards = describeShards(configuration);
  throw new ScriptoriumError(
    'BAD_OPTION',
    `this cluster has only named machines; give ${option} with one of ${shards}`,
  );
}

/** Asks the cluster for `checkHasMachine`. A cluster that does not answer passes, and the operation then says so. */
export async function checkShardZeroHasMachine(contacts: Contacts, option: string): Promise<void> {
  const first = await Promise.any(addressesIn(contacts).map((at) => askStatus(at, contacts))).catch(() => null);
  if (first?.configuration?.machines === undefined) return;
  checkHasMachine(await new ClusterWatch().pollShard({ ...contacts, access: contacts }), option);
}
