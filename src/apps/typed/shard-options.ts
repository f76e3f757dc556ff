/** The options of an entry of `machines`, and their check. `startNode` and the test kit take the same entries. */
import { ANYTHING, integer, OBJECT, optionsCheck, required } from '../../base/options.ts';
import { MAX_SHARDS } from '../../core/limits.ts';
import type { Receive } from './deliveries/options.ts';

const MEBIBYTE = 1024 * 1024;

/** How many shards a named machine has, and the options that apply to each shard. */
export interface ShardOptions {
  /**
   * The number of shards, from 1 to 64. It is fixed when the machine is created. All named machines of a cluster
   * together have at most 64 shards.
   * @defaultValue 1
   */
  readonly shards?: number;
  /**
   * The machine's settings, like the option `settings` of `startNode`. All its shards have the same.
   * @defaultValue `{}`
   */
  readonly settings?: object | undefined;
  /**
   * The events of other machines that are delivered to this typed machine as commands, in order and exactly once. At most
   * 16 items. All nodes should have the same. See docs/guides/shards.md.
   * @defaultValue none
   */
  readonly receives?: readonly Receive[] | undefined;
  /**
   * How many bytes of disk each shard may use on each scribe. It applies when the machine is created. Change it later
   * with `scriptorium machines quota`.
   * @defaultValue none: a shard may fill 7/8 of the space that the other shards leave it
   */
  readonly quotaBytes?: number | undefined;
  /**
   * How many bytes of heap and buffers the state of each shard may use in this node: at least 32 MiB. At three quarters
   * of this quota, the shard refuses commands with MEMORY_FULL.
   * @defaultValue an equal part of half the process's memory, or of a quarter if the node has `machine` too; at least 64
   * MiB and at most 4 GiB
   */
  readonly memoryBytes?: number | undefined;
}

export const checkMachineEntry = optionsCheck<ShardOptions & { readonly machine: unknown }>({
  machine: required(ANYTHING),
  shards: integer(1, MAX_SHARDS),
  settings: OBJECT,
  receives: ANYTHING, // `checkReceives` needs all entries
  quotaBytes: integer(1),
  memoryBytes: integer(32 * MEBIBYTE),
});
