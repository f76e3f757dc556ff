/**
 * A state machine must compute the same results on every worker, so it can know only what its log tells it. But two of
 * its rules depend on where it runs: which keys belong to its shard, and how much memory its tables may take. So the
 * leader writes these facts to the log, with the command `place` (service.ts). Typed machines have that command from
 * version 6 of their runtime on, and the named logs from their version 7 on.
 */
import * as codec from '../../wire/codec.ts';

const { struct, tagged, u8, u64 } = codec;

/** The first byte of each command. No other command of a typed machine or of the named logs begins with it. */
export const PLACEMENT_COMMAND = { place: 221, evictKeys: 222 } as const;

export interface Placement {
  /** The position of the shard in its machine, from 0. */
  readonly position: number;
  /** The number of the machine's shards. */
  readonly shards: number;
  /** The memory that the state lives in. */
  readonly memoryBytes: number;
}

/** A machine that has not been told otherwise takes every key, and sizes its tables by their options alone. */
export const UNPLACED: Placement = { position: 0, shards: 1, memoryBytes: Number.MAX_SAFE_INTEGER };
/** With this much memory, no default size of a table depends on the memory. */
export const AMPLE_MEMORY_BYTES = 2 ** 30;
const MIN_MEMORY_BYTES = 2 ** 24;

export const PLACEMENT: codec.Codec<Placement> = struct({ position: u8, shards: u8, memoryBytes: u64 })
  .refuse('a position that no shard has', ({ position, shards }) => position >= shards)
  .refuse('too little memory for a state', ({ memoryBytes }) => memoryBytes < MIN_MEMORY_BYTES);
export const PLACE = tagged(PLACEMENT_COMMAND.place, PLACEMENT);

/** What the state machine reports to the leader's service while its placement matters. */
export interface PlacementReport extends Placement {
  /** Whether the machine has `shardKeys`. */
  readonly checksKeys: boolean;
  /** Whether the command `evictKeys` would free memory. */
  readonly hasLingeringKeys: boolean;
}
