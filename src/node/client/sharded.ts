/** What a caller holds of a named machine: one service for each shard, and the rule that picks a shard for a key. */
import { shardOf } from '../../base/shard-of.ts';

/** The shards of a named machine. Each shard has its own log and its own state. Nothing is atomic across shards. */
export interface Sharded<Service> {
  /** The name of the machine. */
  readonly name: string;
  /** All shards, by position. */
  readonly shards: readonly Service[];
  /**
   * Returns the shard that holds `key`. Its position is `shardOf(key, shards.length)`.
   * @throws BAD_OPTION if `key` is not a string.
   */
  shard(key: string): Service;
}

/** Returns the named machine that consists of these shards, which are given by position. */
export const sharded = <Service>(name: string, shards: readonly Service[]): Sharded<Service> => ({
  name,
  shards,
  shard: (key) => shards[shardOf(key, shards.length)] as Service,
});
