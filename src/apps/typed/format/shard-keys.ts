/** Finds the key of a call by the `shardKeys` of a machine's definition. Clients route by it, and shards check it. */
import type { InputIssue } from '../../../base/errors.ts';
import type { ShardKey } from './definition.ts';

/** Returns the key in `input`, or the issue that says why there is none. */
export function keyIn(input: unknown, where: NonNullable<ShardKey>): string | InputIssue {
  const key: unknown = where === true ? input : Object(input)[where];
  return typeof key === 'string' ? key : issueAt(where, 'this key picks the shard, so it must be a string');
}

export const issueAt = (where: NonNullable<ShardKey>, message: string): InputIssue => ({
  message,
  path: where === true ? [] : [where],
});
