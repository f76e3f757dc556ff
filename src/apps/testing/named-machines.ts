/** The option `machines`, which `testMachines` and `testCluster` take as `startNode` does. */
import { ScriptoriumError } from '../../base/errors.ts';
import { checkArgument, OBJECT } from '../../base/options.ts';
import { whyNotMachine } from '../../core/shards.ts';
import { checkReceives, type Receive } from '../typed/deliveries/options.ts';
import type { Machine } from '../typed/format/definition.ts';
import { checkMachineEntry, type ShardOptions } from '../typed/shard-options.ts';

/**
 * A named machine in a test. The fields are those of `startNode`, so that a test can pass the program's own object.
 * `quotaBytes` and `memoryBytes` have no effect in a test.
 */
export interface TestMachineEntry extends ShardOptions {
  /** The result of `defineMachine`. */
  readonly machine: Machine;
}

/** The named machines of a test, by their names. */
export type TestMachineEntries = Readonly<Record<string, Machine | TestMachineEntry>>;

/** The type of the state machine in an entry. */
export type MachineOfEntry<Entry> = Entry extends Machine
  ? Entry
  : Entry extends { readonly machine: infer Of extends Machine }
    ? Of
    : never;

export interface CheckedEntry extends Pick<TestMachineEntry, 'machine' | 'settings'> {
  readonly name: string;
  readonly shards: number;
  readonly receives: readonly Receive[];
}

/** Throws BAD_OPTION if an entry is wrong, or receives from a machine that is not among the entries. */
export function checkedEntries(machines: TestMachineEntries): CheckedEntry[] {
  checkArgument('machines', machines, OBJECT);
  const refuse = (name: string, why: string): never => {
    throw new ScriptoriumError('BAD_OPTION', `machines.${name}: ${why}`);
  };
  const entries = Object.entries(machines).map(([name, given]): CheckedEntry => {
    const entry = typeof given === 'function' ? { machine: given } : given;
    checkMachineEntry(entry, `machines.${name}`);
    const { machine, shards = 1, settings, receives = [] } = entry as TestMachineEntry;
    const why = machine.definition === undefined ? 'give the result of defineMachine' : whyNotMachine({ name, shards });
    if (why !== null) refuse(name, why);
    return { name, machine, shards, settings, receives };
  });
  for (const { name, machine, shards, receives } of entries) {
    const definitionOf = (from: string) =>
      entries.find((other) => other.name === from)?.machine.definition ??
      refuse(name, `it receives from ${from}, which is not among the machines`);
    checkReceives(`machines.${name}.receives`, receives, { shards, receiver: machine.definition, definitionOf });
  }
  return entries;
}
