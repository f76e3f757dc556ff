/** What a restore and a recovery have in common when a cluster has named machines. */
import { ScriptoriumError } from '../../../base/errors.ts';
import { type MachineList, machineNamed, type Shard, shardLabelled, shardsOfMachine } from '../../../core/shards.ts';

/**
 * Returns the numbers of the shards that the operator has given up with `--without-shard`. A name is the label of a
 * shard, or the name of a machine. Throws BAD_OPTION for any other name.
 */
export function shardsLeftOut(list: MachineList, names: readonly string[] = []): Set<number> {
  const numbersOf = (name: string): number[] => {
    const machine = machineNamed(list, name);
    const shards = machine === undefined ? [shardLabelled(list, name) ?? []].flat() : shardsOfMachine(machine);
    if (shards.length > 0) return shards.map(({ shard }) => shard);
    const known = list.machines?.map((listed) => listed.name).join(', ') ?? 'none';
    throw new ScriptoriumError(
      'BAD_OPTION',
      `--without-shard: there is no shard ${name}; the named machines are: ${known}`,
    );
  };
  return new Set(names.flatMap(numbersOf));
}

/** Returns a function that rethrows an error with the shard's name. If data is lost, it adds the way to go on. */
export const blaming =
  ({ label }: Pick<Shard, 'label'>) =>
  (cause: unknown): never => {
    if (!(cause instanceof ScriptoriumError)) throw cause;
    const isLost = ['BAD_OPTION', 'CORRUPT', 'RANGE_GONE'].includes(cause.code);
    const remedy = isLost ? `; to give up this shard's data and let it begin empty, add --without-shard ${label}` : '';
    throw new ScriptoriumError(cause.code, `shard ${label}: ${cause.message}${remedy}`, {
      cause,
      outcome: cause.outcome,
    });
  };
