/**
 * Checks a requested change of the cluster's configuration, and then passes it to `Members`. It enforces these rules:
 *
 * - A scribe or an archive is not removed while it holds data blobs that have too few other copies.
 * - Only shard 0 changes its members on request. The other shards follow it (R35).
 * - A working scribe is not removed while a shard that lags behind shard 0 relies on it (R36).
 */

import { ScriptoriumError } from '../../base/errors.ts';
import { isSingleEntryChange, keepsStore, type MembershipChange, planChange } from '../../core/membership.ts';
import { scribeKey } from '../../core/messages.ts';
import { laggingShards, whyShardsKeep } from '../../core/shard-lag.ts';
import type { ArchiveSetting, ScribeMember } from '../../core/types.ts';
import { awaitReplicated, dataBlobsOnlyOn, dataBlobsOnNoScribe } from '../../net/rpc/data-blobs.ts';
import { storageOf } from '../../net/rpc/objects.ts';
import { askEach, scribeIn } from '../../net/rpc/status-queries.ts';
import type { Access } from '../../net/security.ts';
import { shardReportsIn } from '../../net/status/shard-reports.ts';
import type { ColdTier } from './built-in-service.ts';
import type { WorkerDriver } from './driver.ts';
import type { Members } from './members.ts';

export const ONLY_IN_FIRST_SHARD =
  'members and machines are changed for the whole cluster, and each shard then follows by itself; repeat the request without naming a shard';

/**
 * Checks and makes the change. Rejects with CHANGE_REFUSED or NOT_LEADER.
 *
 * Before a scribe is removed, this waits until the scribe's data blobs have enough other copies. Cold data blobs need
 * no such copies, since the archive has them. There is no wait if the scribe is replaced by a new one, because the new
 * scribe gets no vote until it has fetched all data blobs that are not cold.
 *
 * @param begin - Called after the checks, just before the change is made. It may throw to stop the change.
 */
export async function changeMembers(
  driver: WorkerDriver,
  members: Members,
  access: Access,
  cold: ColdTier | null,
  change: MembershipChange,
  begin?: () => void,
): Promise<void> {
  const isFirstShard = (access.shard ?? 0) === 0;
  if (!isFirstShard && change.kind !== 'archive' && change.followedIndex === undefined)
    throw new ScriptoriumError('CHANGE_REFUSED', ONLY_IN_FIRST_SHARD);
  if ('scribeId' in change && driver.core.role === 'leader') {
    const { configuration } = driver.core.configuration;
    const leaving = configuration.scribes.find(({ scribeId }) => scribeId === change.scribeId);
    const plan = planChange(configuration, change);
    if (leaving !== undefined && plan.kind === 'append' && !isSingleEntryChange(configuration, change)) {
      // While a scribe is joining, the only possible removal cancels that addition, and no voter leaves.
      if (configuration.machines !== undefined && configuration.target === undefined)
        await checkShardsLetGo(leaving, driver, access);
      const { outgoing: _, ...goal } = plan.configuration;
      if (change.kind === 'remove')
        await awaitReplicated(access, leaving.address, storageOf(goal), configuration.coldThrough);
      // Skip `verifyLastCopies` while a scribe is joining (`target` is set). Only the joining scribe can be removed
      // then, and a joining scribe never has the only copy of a data blob.
      if (cold?.through && configuration.target === undefined)
        await verifyLastCopies(access, leaving, configuration.scribes, cold);
    }
  }
  if (change.kind === 'archive' && driver.core.role === 'leader') {
    const current = () => driver.core.configuration.configuration;
    const leaves = (): boolean => !keepsStore(current(), change.archive);
    const { quorum } = storageOf(current());
    // The cluster must keep its archive while a data blob exists only there. Ask the scribes even if no data blob is
    // cold now: scribes may have deleted a data blob just before the leader lowered the cold mark.
    const absent =
      leaves() && current().archive?.tiering ? await dataBlobsOnNoScribe(access, members.voterAddresses, quorum) : [];
    // Read the cold mark only now, because data blobs may have become cold while the scribes were asked. For the same
    // reason, there must be no `await` between this check and `members.change`.
    if (leaves() && (absent.length > 0 || current().coldThrough !== undefined)) throw stillNeeded(current().archive);
  }
  begin?.();
  await members.change(change);
}

/**
 * Rejects with CHANGE_REFUSED if the leaving voter works, and a shard that has not followed the last change relies on
 * it. The repair of a voter that is dead, full or broken is never held up.
 */
async function checkShardsLetGo(leaving: ScribeMember, { core }: WorkerDriver, access: Access): Promise<void> {
  const { storageUuid, scribeId } = leaving;
  if (!core.linked(scribeKey(storageUuid)) || core.isFenced(storageUuid)) return;
  const { configuration } = core.configuration;
  const addresses = configuration.scribes.flatMap((voter) =>
    core.linked(scribeKey(voter.storageUuid)) ? voter.address : [],
  );
  const statuses = (await askEach(addresses, access)).flatMap((asked) => scribeIn(asked) ?? []);
  const own = statuses.find((status) => status.storageUuid === storageUuid);
  if (own?.noSpace === true || own?.state === 'failed') return;
  const why = whyShardsKeep(laggingShards(configuration, configuration, shardReportsIn(statuses)), storageUuid);
  if (why !== null) throw new ScriptoriumError('CHANGE_REFUSED', `scribe ${scribeId} must stay for now: ${why}`);
}

/**
 * Verifies the archive's copies of the cold data blobs that only the leaving scribe still has. Rejects with
 * CHANGE_REFUSED if that fails. A leaving scribe that does not answer counts as having no data blobs, so this check
 * never blocks the replacement of a dead scribe.
 */
async function verifyLastCopies(
  access: Access,
  leaving: ScribeMember,
  all: readonly ScribeMember[],
  { url, through, verify }: ColdTier,
): Promise<void> {
  const others = all.filter((scribe) => scribe !== leaving).map(({ address }) => address);
  const ids = (await dataBlobsOnlyOn(access, leaving.address, others)).filter((id) => id <= through);
  if (ids.length === 0) return;
  const refusal = (why: string): ScriptoriumError =>
    new ScriptoriumError(
      'CHANGE_REFUSED',
      `no other scribe has ${ids.length} of the data blobs on ${leaving.scribeId}, and their copies in the archive ${url} could not be verified (${why}); fix that, or make room for them on another scribe, then try again`,
    );
  if (verify === undefined) throw refusal('the leader is not writing to that archive');
  await verify(ids).catch((error: Error) => Promise.reject(refusal(error.message)));
}

function stillNeeded(archive: ArchiveSetting | undefined): ScriptoriumError {
  const first = archive?.tiering ? 'run `archive set --archive-tiering off`, and ' : '';
  return new ScriptoriumError(
    'CHANGE_REFUSED',
    `some old records of named logs may exist only in the archive ${archive?.url}, so its URL and key cannot be changed; ${first}try again when \`status\` shows that the records are back on the scribes; if they do not fit, trim those logs or give the scribes larger disks`,
  );
}
