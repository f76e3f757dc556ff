/** The public types of the option `machines` of `startNode`, and of `node.machines`. */
import type { MachineClient, MachineType } from '../../apps/typed/client/machine-client.ts';
import type { SettingsOf, SettingsOption } from '../../apps/typed/format/definition.ts';
import type { ShardOptions } from '../../apps/typed/shard-options.ts';
import type { Sharded } from '../../node/client/sharded.ts';
import type { MachineOptions } from '../../node/machine/host.ts';
import type { BuiltMachine } from '../../node/machine/programs/built-machine.ts';
import type { EmbeddedShard } from './shard-handle.ts';

/**
 * A state machine, which must be in a module of its own: the machine as imported from that module, the module's file
 * URL, or the output of `scriptorium build`. It may also be an options object such as `NAMED_LOGS`, whose field `module`
 * is one of those three.
 */
export type MachineOption<Of extends MachineType = MachineType> =
  | Of
  | BuiltMachine<Of>
  | URL
  | (Omit<MachineOptions, 'module' | 'settings'> & { readonly module: Of | BuiltMachine<Of> | URL });

/** A named machine with its options. */
export interface NamedMachineOptions extends ShardOptions {
  /** The state machine. Each shard runs it on a state of its own. */
  readonly machine: MachineOption;
}

/** The option `machines` of `startNode`: the named machines, by their names. */
export type NamedMachines = Readonly<Record<string, MachineOption | NamedMachineOptions>>;

/** The type of the state machine in an entry of `machines`. It is plain `MachineType` for a URL. */
export type MachineIn<Entry> = Entry extends MachineType
  ? Entry
  : Entry extends BuiltMachine<infer Of>
    ? Of extends MachineType
      ? Of
      : MachineType
    : Entry extends { readonly machine: infer Inner } | { readonly module: infer Inner }
      ? MachineIn<Inner>
      : MachineType;

/** Makes the compiler check the settings of each named machine against its schema, and refuse unknown options. */
export type CheckedMachines<Machines> = {
  readonly [Name in keyof Machines]: SettingsOption<MachineIn<Machines[Name]>> &
    (Machines[Name] extends { readonly machine: unknown }
      ? { readonly settings?: SettingsOf<MachineIn<Machines[Name]>> | undefined } & {
          readonly [Unknown in Exclude<keyof Machines[Name], keyof NamedMachineOptions>]: never;
        }
      : unknown);
};

/**
 * A named machine of an embedded node, as the set of its shards. A call of its `commands`, `queries` or `watch` goes to
 * the shard of the call's key, as the machine's `shardKeys` find it.
 */
export interface EmbeddedMachine<Of extends MachineType = MachineType>
  extends Sharded<EmbeddedShard<Of>>,
    Pick<MachineClient<Of>, 'commands' | 'queries' | 'watch'> {
  /**
   * One method for each query. It puts the query to all shards at once, and resolves with their answers, by position.
   * Each answer is linearizable within its shard, but the answers are not from one moment. It rejects if any shard does.
   */
  readonly queryAll: {
    readonly [Name in keyof MachineClient<Of>['queries']]: (
      ...call: Parameters<MachineClient<Of>['queries'][Name]>
    ) => Promise<Awaited<ReturnType<MachineClient<Of>['queries'][Name]>>[]>;
  };
}

/** The type of `node.machines`. A machine without the option `shards` can also be called directly, as its only shard. */
export type EmbeddedMachines<Machines> = {
  readonly [Name in keyof Machines]: EmbeddedMachine<MachineIn<Machines[Name]>> &
    ('shards' extends keyof Machines[Name] ? unknown : EmbeddedShard<MachineIn<Machines[Name]>>);
};
