/** Finds the key of a call by the `shardKeys` of a machine's definition. Clients route by it, and shards check it. */
import type { InputIssue } from '../../../base/errors.ts';
import type { ShardKey } from './definition.ts';

/** Returns the key in `input`, or the issue that says why there is none. */
export function keyIn(input: unknown, where: NonNullable<ShardKey>): string | InputIssue {
  const key: unknown = where === true ? input : Object(input)[where];
  return typeof key === 'string' ? key : issueAt(where, 'this key picks the shard, so it must be a string');
}

const OTHER_SHARD = 'this key belongs to shard';

/** The issue with which the shard `position` refuses a key of the shard `owner`. */
export const otherShardIssue = (where: NonNullable<ShardKey>, owner: number, position: number): InputIssue =>
  issueAt(
    where,
    `${OTHER_SHARD} ${owner}, not to shard ${position}; call the machine itself, without \`shard\` or \`queryAll\``,
  );

export const isOfOtherShard = ({ message }: InputIssue): boolean => message.startsWith(OTHER_SHARD);

const issueAt = (where: NonNullable<ShardKey>, message: string): InputIssue => ({
  message,
  path: where === true ? [] : [where],
});
