/**
 * The option `--shard`, which points a command at a shard of a named machine. Without the option, a command acts on
 * shard 0, where the workers' `--machine` runs. Every command that acts on one log gets its contacts from this file.
 */

import { ANYBODY } from '../../net/rpc/status-queries.ts';
import { actOnEachShard, type ChosenShard } from '../../ops/operator/control/each-shard.ts';
import type { Contacts } from '../../ops/operator/control/members.ts';
import { checkShardZeroHasMachine, findShard, findShards } from '../../ops/operator/control/shard-contacts.ts';
import type { ClusterContacts } from '../../ops/operator/monitor/cluster-status.ts';
import { EXIT } from '../command.ts';
import { print } from '../output.ts';
import { clusterContacts } from './cluster-contacts.ts';
import { text } from './options.ts';
import { type ClusterAccess, readContacts } from './shared.ts';

const shardName = text({
  placeholder: 'name',
  rule: 'the name of a machine or of one of its shards, like billing or seats/3',
  test: (value) => /^[A-Za-z][\w-]*(\/\d+)?$/.test(value),
});

export const oneShard = shardName({ description: 'Act on this shard of a named machine, like billing or seats/3.' });
export const someShards = shardName({
  description: 'Act on this shard of a named machine, like seats/3, or on each shard of a machine in turn, like seats.',
});
export const keyedShard = shardName({
  description:
    'Call this shard of a named machine, like seats/3, or the shard of this machine that holds the key, like seats.',
});
export const watchedShard = shardName({
  description: 'Show only this shard, like billing or seats/3, in full detail.',
});

/** The options of a command that calls one shard's state machine. */
export const shardContacts = { ...clusterContacts, shard: oneShard };

interface ShardAccess extends ClusterAccess {
  readonly shard: string | undefined;
}

async function shardZero(contacts: Contacts): Promise<Contacts> {
  await checkShardZeroHasMachine(contacts, '--shard');
  return contacts;
}

/** Returns the contacts of the one shard that the options name. `workers` are the addresses in `--workers`. */
export async function readShard(settings: ShardAccess, workers: readonly string[] = []): Promise<Contacts> {
  const contacts = await readContacts(settings, workers);
  return await (settings.shard === undefined ? shardZero(contacts) : findShard(contacts, settings.shard));
}

/** Like `readShard`, but the name of a machine stands for all its shards. */
export async function readShards(
  settings: ShardAccess,
  workers: readonly string[] = [],
): Promise<readonly ChosenShard[]> {
  if (settings.shard === undefined) return [{ label: null, contacts: await readShard(settings, workers) }];
  return await findShards(await readContacts(settings, workers), settings.shard);
}

/** Narrows the result of `contactsIn` to the shard `name`, if one is given. */
export async function inShard(contacts: ClusterContacts, name: string | undefined): Promise<ClusterContacts> {
  if (name === undefined) return contacts;
  const { access = ANYBODY, ...addresses } = contacts;
  const { shard, scribes } = await findShard({ ...access, ...addresses }, name);
  // The workers in `--workers` may not serve this shard. The scribes know those that do.
  return { access: { ...access, shard }, scribes, workers: [] };
}

/** Returns the labels of the shards of the machine `name`, by position. `contacts` is the result of `contactsIn`. */
export async function labelsIn({ access = ANYBODY, ...addresses }: ClusterContacts, name: string): Promise<string[]> {
  return (await findShards({ ...access, ...addresses }, name)).map(({ label }) => label);
}

/** Prints a command's result for one shard. With `--shard`, each line and each JSON object names the shard. */
export interface ShardOutput {
  readonly label: string | null;
  print(text: string): void;
  /** Returns `value` with the field `shard`. */
  named<Value extends object>(value: Value): Value;
}

export const outputOf = ({ label }: ChosenShard): ShardOutput => ({
  label,
  print: (text) => print(label === null ? text : text.replace(/^/gm, `${label}: `)),
  named: (value) => (label === null ? value : { shard: label, ...value }),
});

/**
 * Calls `act` for one shard after the other, and returns the first exit code other than `EXIT.done`, if there is one.
 * Nothing is atomic across shards. So the first error ends the loop, and then says which shards were done before it.
 */
export async function eachShard<Shard extends ChosenShard>(
  shards: readonly Shard[],
  act: (shard: Shard, output: ShardOutput) => Promise<number>,
): Promise<number> {
  const codes = await actOnEachShard(shards, (shard) => act(shard, outputOf(shard)));
  return codes.find((code) => code !== EXIT.done) ?? EXIT.done;
}
