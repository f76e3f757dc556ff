/**
 * `unsafe-recover`: makes a new cluster from the remaining scribes and the archive, after a quorum is permanently lost.
 *
 * Acknowledged entries may be lost, so the command must be run twice. The first run only prints a plan with a
 * confirmation code. The operator passes that code and the cluster's id to the second run, which is refused if the plan
 * has changed in the meantime.
 */
import { readArchiveOptions } from '../../../ops/archive/service/open.ts';
import {
  type LogPlan,
  planRecovery,
  type RecoveryPlan,
  recover,
} from '../../../ops/operator/offline/unsafe-recovery.ts';
import { defineCommand, EXIT } from '../../command.ts';
import {
  badOption,
  clusterIdentifier,
  directoryPath,
  directoryPaths,
  planConfirmation,
  toggle,
  url,
} from '../../options/options.ts';
import { allowBuffered } from '../../options/server-options.ts';
import { json } from '../../options/shared.ts';
import { formatTable, note, print, printJson, stepProgress } from '../../output.ts';
import {
  archiveIn,
  archiveKey,
  archiveOptions,
  archiveSource,
  hold,
  withoutShard,
} from '../../services/archive/options.ts';

const options = {
  from: directoryPaths({
    description: 'Directories of all remaining scribes, which must be stopped; repeat for each.',
  }),
  into: directoryPath({ description: 'Directory to make the new cluster in; it must be empty or absent.' }),
  confirmCluster: clusterIdentifier({ description: 'First confirmation: the id of the lost cluster.' }),
  confirmPlan: planConfirmation({
    description: 'Second confirmation: the code that is printed with the plan.',
  }),
  fromArchive: archiveSource({
    description: 'The archive of the lost cluster; by default the archive that is recorded in its log.',
  }),
  withoutArchive: toggle({ description: 'Do not use the archive, and lose whatever only the archive has.' }),
  withoutShard,
  archiveKey,
  archive: url({ description: 'Archive for the new cluster; it is encrypted with the same key.' }),
  archiveDays: archiveOptions.archiveDays,
  archiveTiering: archiveOptions.archiveTiering,
  hold,
  allowBuffered,
  json,
};

/** Prints what the plan takes from the archive. `through` is the last entry that the new cluster would have. */
function printArchive({ archive, through }: LogPlan): void {
  if (archive === null) {
    print('no archive would be used; if the cluster had one, specify it with --from-archive');
    return;
  }
  print(`the archive ${archive.url} would be used; it ends at entry ${archive.lastIndex}`);
  for (const fault of archive.faults) print(fault);
  if (archive.lastIndex > through.index)
    print(`the archive's entries after ${through.index} cannot be reached, and would be lost`);
  if (archive.dataBlobs > 0) print(`${archive.dataBlobs} data blobs that no disk has would be taken from the archive`);
}

/** Prints what the new cluster would keep and lose of one shard. `lost` is given for shard 0. */
function printLog(plan: LogPlan, lost?: RecoveryPlan['lost']): void {
  const { survivors, chosen, missing, snapshot, through, isBeyondChosen, committed, dataBlobs } = plan;
  print(
    formatTable([
      ['scribe', 'directory', 'term', 'tail', 'committed', 'damaged'],
      ...survivors.map(({ identity, directory, term, tail, commit, damaged }) => [
        identity.scribeId,
        directory,
        term,
        `${tail.index} of term ${tail.term}`,
        commit.index,
        damaged,
      ]),
    ]),
  );
  const { identity, tail } = chosen;
  if (lost !== undefined)
    print(`lost: ${lost.map(({ scribeId, address }) => `${scribeId} at ${address}`).join(', ') || 'no scribe'}`);
  printArchive(plan);
  const start = snapshot?.snapshot.id.index ?? 0;
  if (snapshot !== null) print(`a snapshot of entries 1 to ${start} would be taken from ${snapshot.directory}`);
  const entries =
    through.index === start ? 'which has no entries after it' : `entries ${start + 1} to ${through.index}`;
  print(`the new cluster would take the log of ${isBeyondChosen ? 'the archive' : identity.scribeId}, ${entries}`);
  for (const { index, term, knownBy } of missing)
    print(
      `entry ${index} of term ${term}, which ${knownBy} knows to be committed, is not in that log; ` +
        `to use the log of ${knownBy} instead, pass only its directory to --from`,
    );
  if (!isBeyondChosen && through.index < tail.index)
    print(
      `none of the disks can read entry ${through.index + 1}: it would be lost, ` +
        `with all later entries up to ${tail.index}`,
    );
  if (through.index > committed)
    print(`entries ${committed + 1} to ${through.index} are kept, although it is unknown whether they were committed`);
  if (dataBlobs.found > 0)
    print(`${dataBlobs.found} data blobs would be copied; a block that is damaged in every copy stays unreadable`);
  if (dataBlobs.lost > 0) print(`${dataBlobs.lost} data blobs have no copy left: reads of their records would fail`);
}

/** Prints what the new cluster would keep and lose, and the flags that confirm the plan. */
function printPlan(plan: RecoveryPlan): void {
  const { chosen, lost, shards = [], unlistedShards, confirmation } = plan;
  if (shards.length > 0) print('shard 0:');
  printLog(plan, lost);
  for (const { label, log } of shards) {
    print(`\nshard ${label}:`);
    if (log === null) print('it would begin EMPTY, and all that it has held would be lost');
    else printLog(log);
  }
  if (shards.length > 0) print('\neach shard is recovered by itself, so the shards may end at different times');
  if (unlistedShards !== undefined)
    print(`the shards numbered ${unlistedShards.join(', ')} would be LOST: shard 0's log ends before their creation`);
  print('any later entries that were acknowledged and exist only on the lost scribes would be lost permanently');
  print('to recover, run this command again with --into DIR and these confirmations:');
  print(`  --confirm-cluster ${chosen.identity.clusterId} --confirm-plan ${confirmation}`);
}

export const unsafeRecover = defineCommand({
  name: 'unsafe-recover',
  examples: ['--from data/a'],
  options,
  async run(settings) {
    const {
      from,
      into,
      confirmCluster,
      confirmPlan,
      fromArchive,
      withoutArchive,
      allowBuffered: buffered,
      json: asJson,
    } = settings;
    if (withoutArchive && fromArchive !== undefined)
      throw badOption('--from-archive cannot be combined with --without-archive');
    if (from.length === 0) throw badOption('--from is needed, once for each remaining scribe');
    const given = [into, confirmCluster, confirmPlan].filter((value) => value !== undefined).length;
    if (given > 0 && given < 3) throw badOption('--into, --confirm-cluster and --confirm-plan must be given together');
    const { wanted: own } = await readArchiveOptions(archiveIn(settings));
    const reading = { keyFile: settings.archiveKey, progress: stepProgress() };
    const archiveUrl = withoutArchive ? null : fromArchive;
    const plan = await planRecovery(from, buffered, { ...reading, archiveUrl, withoutShards: settings.withoutShard });
    if (into === undefined) {
      if (asJson) printJson(plan);
      else printPlan(plan);
      return EXIT.done;
    }
    if (confirmCluster !== plan.chosen.identity.clusterId)
      throw badOption(`--confirm-cluster: the directories belong to cluster ${plan.chosen.identity.clusterId}`);
    if (confirmPlan !== plan.confirmation)
      throw badOption('--confirm-plan: the plan is now different from what was confirmed');
    const file = await recover(plan, into, buffered, { ...reading, own: own ?? undefined, hold: settings.hold });
    if (own === null && plan.archive !== null)
      note('the new cluster will be archived only if its nodes or workers have the option `archive`, or --archive');
    if (asJson) printJson(file);
    else print(`made cluster ${file.clusterId} in ${into}; start its scribe with peers whose directories are empty`);
    return EXIT.done;
  },
});
