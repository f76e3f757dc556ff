/**
 * Creates, lists and deletes the named machines of a running cluster. The configuration of shard 0 holds the list, so
 * every function here talks to the leader of shard 0. Each change completes across a failover, and is safe to repeat.
 */

import { pause, systemClock } from '../../../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { CHANGE_UNDER_WAY, type MachineChange, machineNamed, whyNotMachine } from '../../../core/shards.ts';
import type { NamedMachine } from '../../../core/types.ts';
import { type Contacts, completeMembershipChange, findSettledLeader, type Leader } from './members.ts';

const DEADLINE_MILLIS = 30_000;
const RETRY_MILLIS = 50;

export interface MachineCallOptions {
  /** How long to wait for a leader and for the change, in milliseconds. The default is 30,000. */
  readonly deadlineMillis?: number;
}

const inFirstShard = (contacts: Contacts) => ({ ...contacts, shard: 0 });
const endOf = ({ deadlineMillis = DEADLINE_MILLIS }: MachineCallOptions): number => systemClock.now() + deadlineMillis;
const millisUntil = (end: number): number => Math.max(1, end - systemClock.now());

/** Finds the leader of shard 0 at a moment when its newest configuration is committed. */
const settledLeader = (contacts: Contacts, end: number): Promise<Leader> =>
  findSettledLeader(inFirstShard(contacts), millisUntil(end));

/** Makes the change. The leader makes one change at a time, so this waits for its turn until `end`. */
async function makeChange(contacts: Contacts, change: MachineChange, end: number): Promise<Leader> {
  for (;;) {
    const leader = await settledLeader(contacts, end);
    try {
      const deadlineMillis = millisUntil(end);
      return await completeMembershipChange(inFirstShard(contacts), { leader, change, deadlineMillis });
    } catch (error) {
      const isEarly =
        isScriptoriumError(error) && error.code === 'CHANGE_REFUSED' && error.message.includes(CHANGE_UNDER_WAY);
      if (!isEarly || systemClock.now() >= end) throw error;
    }
    await pause(RETRY_MILLIS);
  }
}

function checkMachine(machine: Pick<NamedMachine, 'name' | 'shards' | 'quotaBytes'>): void {
  const why = whyNotMachine(machine);
  if (why !== null) throw new ScriptoriumError('BAD_OPTION', why);
}

/** Returns the named machines in the leader's committed configuration, in the order of their creation. */
export async function listMachines(
  contacts: Contacts,
  options: MachineCallOptions = {},
): Promise<readonly NamedMachine[]> {
  return (await settledLeader(contacts, endOf(options))).status.configuration.machines ?? [];
}

/** Resolves with whether the leader's committed configuration lists `name` as the name of a deleted machine. */
export async function wasMachineDeleted(
  contacts: Contacts,
  name: string,
  options: MachineCallOptions,
): Promise<boolean> {
  const { deletedNames = [] } = (await settledLeader(contacts, endOf(options))).status.configuration;
  return deletedNames.includes(name);
}

/**
 * Creates a named machine, and resolves with its entry in the list once that entry is committed. If the machine exists
 * with the same number of shards, nothing changes, not even its quota. The name of a deleted machine is refused.
 *
 * Rejects with BAD_OPTION or CHANGE_REFUSED if nothing was changed. After an error with the outcome `unknown`, the
 * machine may still be created: repeat the call.
 */
export async function createMachine(
  contacts: Contacts,
  { name, shards, quotaBytes }: { name: string; shards: number; quotaBytes?: number | undefined },
  options: MachineCallOptions = {},
): Promise<NamedMachine> {
  const wanted = { name, shards, ...(quotaBytes !== undefined && { quotaBytes }) };
  checkMachine(wanted);
  const { status } = await makeChange(contacts, { kind: 'createMachine', ...wanted }, endOf(options));
  const machine = machineNamed(status.configuration, name);
  if (machine?.shards === shards) return machine;
  const why = `the machine ${name} was created, but worker ${status.workerId} does not list it; it may have been deleted since`;
  throw new ScriptoriumError('CHANGE_REFUSED', why, { outcome: 'executed' });
}

/**
 * Deletes a named machine. The scribes then drop the logs and snapshots of its shards for good. Resolves with the
 * deleted machine once the deletion is committed, or with null if no machine had that name.
 *
 * After an error with the outcome `unknown`, the machine may still be deleted: repeat the call.
 */
export async function deleteMachine(
  contacts: Contacts,
  name: string,
  options: MachineCallOptions = {},
): Promise<NamedMachine | null> {
  checkMachine({ name, shards: 1 });
  const end = endOf(options);
  const machine = machineNamed((await settledLeader(contacts, end)).status.configuration, name);
  if (machine === undefined) return null;
  await makeChange(contacts, { kind: 'deleteMachine', name }, end);
  return machine;
}

/**
 * Sets how many bytes of disk each shard of a machine may use on each scribe, or removes the limit with null. Resolves
 * once the change is committed. Rejects with CHANGE_REFUSED if no machine has that name.
 */
export async function setMachineQuota(
  contacts: Contacts,
  name: string,
  quotaBytes: number | null,
  options: MachineCallOptions = {},
): Promise<void> {
  checkMachine({ name, shards: 1, ...(quotaBytes !== null && { quotaBytes }) });
  await makeChange(contacts, { kind: 'machineQuota', name, quotaBytes }, endOf(options));
}
