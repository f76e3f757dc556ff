/**
 * Explains to clients that a log stands still for lack of space. A scribe that has no room for an append just does not
 * acknowledge it. If the leader went on appending, each command would end at its deadline, with an unknown outcome and
 * no reason. So the leader refuses new commands instead, and their clients retry them until there is room.
 */
import { FULL_QUOTA } from '../../../base/alarms/kinds.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { votersOf } from '../../../core/quorum.ts';
import type { Configuration } from '../../../core/types.ts';
import { storageOf } from '../../../net/rpc/objects.ts';
import type { ScribeStatus } from '../../../net/status/status.ts';

/** Returns the refusal if quotas or full disks leave too few of the answering voters for a quorum, and otherwise null. */
export function noSpaceIn(configuration: Configuration, answers: readonly ScribeStatus[]): ScriptoriumError | null {
  const voters = answers.filter((scribe) =>
    votersOf(configuration).some(({ storageUuid }) => storageUuid === scribe.storageUuid),
  );
  const namesWith = (wanted: ScribeStatus['shortage']): string[] =>
    voters.filter(({ shortage }) => shortage === wanted).map(({ scribeId }) => `scribe ${scribeId}`);
  const atQuota = namesWith('QUOTA');
  const full = namesWith('NO_SPACE');
  const count = atQuota.length + full.length;
  if (count === 0 || voters.length - count >= storageOf(configuration).quorum) return null;
  const why =
    full.length > 0
      ? `the disk is full on ${full.join(', ')}; free some space, or run \`scriptorium snapshot take\``
      : `this shard has reached its disk quota on ${atQuota.join(', ')}; ${FULL_QUOTA.remedy}`;
  return new ScriptoriumError('NO_SPACE', `the command was refused, because ${why}`);
}
