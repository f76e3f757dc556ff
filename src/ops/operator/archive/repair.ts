/**
 * Lets an operator repair a whole archive at full speed. Every object is read, and damaged or missing objects are
 * rewritten from the scribes of the running cluster. The leader does the same in the background, but slowly.
 */

import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { membersOf } from '../../../core/quorum.ts';
import { shardsOf } from '../../../core/shards.ts';
import { storageOf } from '../../../net/rpc/objects.ts';
import { HistoryOnScribes } from '../../../node/worker/stored-history.ts';
import type { Archive } from '../../archive/archive.ts';
import { AT_ONCE, Scrubber } from '../../archive/scrub/scrubber.ts';
import { archiveStats } from '../../archive/service/status.ts';
import { isLockedBy } from '../../archive/service/writer-lock.ts';
import { type Contacts, findLeader } from '../control/members.ts';

/**
 * Repairs shard 0, and then each shard of the named machines. Resolves with one message for each repaired object, which says what was wrong. Rejects with CHANGE_REFUSED if the
 * cluster does not write to this archive. May also reject with NO_LEADER or STORE_FAILED. Repairs that were made before
 * an error are kept.
 */
export async function repairArchive(
  archive: Archive,
  contacts: Contacts,
  progress?: (step: string, share: number) => void,
): Promise<readonly string[]> {
  const { status } = await findLeader(contacts);
  const { configuration } = status;
  const index = archiveStats(status)?.progress?.index ?? null;
  // Only the cluster that holds the archive's writer lock may repair. Comparing cluster ids would not be enough: a
  // clone of that cluster has the same id, but must not write to the archive.
  if (index === null || !(await isLockedBy(archive, status.incarnation)))
    throw new ScriptoriumError(
      'CHANGE_REFUSED',
      'nothing was repaired, because the leader does not write to this archive; run `scriptorium status` to see why',
    );
  const members = {
    memberAddresses: membersOf(configuration).map(({ address }) => address),
    voterAddresses: storageOf(configuration).scribes,
  };
  const ending = new AbortController();
  const repaired: string[] = [];
  const now = systemClock.wallMillis();
  const { signal } = ending;
  const scrubber = new Scrubber({
    archive,
    scribes: new HistoryOnScribes(
      { access: contacts, members, configuration: () => configuration, lastOutOfLineEntry: () => null },
      signal,
    ),
    signal,
    archivedIndex: () => index,
    liveDataBlobs: () => new Map(),
    nowMillis: () => now,
    repaired: (message) => repaired.push(message),
  });
  try {
    await scrubber.starts(AT_ONCE);
    let start: number | undefined;
    for await (const millis of scrubber.pass(null, AT_ONCE)) {
      start ??= millis;
      progress?.('repairing the archive', Math.min(1, (millis - start) / Math.max(1, now - start)));
    }
  } finally {
    ending.abort();
  }
  for (const { shard, label } of shardsOf(configuration)) {
    const ofShard = await repairArchive(archive.forShard(shard), { ...contacts, shard }, progress).catch(
      (cause: unknown) => {
        if (!(cause instanceof ScriptoriumError)) throw cause;
        const message = `shard ${label}: ${cause.message}; the shards before it have been repaired`;
        throw new ScriptoriumError(cause.code, message, { cause, outcome: cause.outcome });
      },
    );
    repaired.push(...ofShard);
  }
  return repaired;
}
