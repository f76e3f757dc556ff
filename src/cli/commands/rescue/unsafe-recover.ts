/** `unsafe-recover`: makes a new cluster after a quorum is lost for ever. The user must first confirm the plan. */
import { ScriptoriumError } from '../../../base/errors.ts';
import { planRecovery, type RecoveryPlan, recover } from '../../../ops/operator/offline/unsafe-recovery.ts';
import { defineCommand, EXIT } from '../../command.ts';
import {
  badOption,
  clusterIdentifier,
  directoryPath,
  directoryPaths,
  planConfirmation,
  toggle,
} from '../../options/options.ts';
import { allowBuffered, json } from '../../options/shared.ts';
import { formatTable, packProgress, print, printJson } from '../../output.ts';

const options = {
  from: directoryPaths({
    description: 'Directories of all scribes that are left, none of them running; repeat for each.',
  }),
  into: directoryPath({ description: 'Directory to make the new cluster in, blank or absent.' }),
  confirmCluster: clusterIdentifier({ description: 'First confirmation: the id of the lost cluster.' }),
  confirmPlan: planConfirmation({
    description: 'Second confirmation: the number that is printed with what would be done.',
  }),
  withoutColdRecords: toggle({
    description: 'Go on although old records of named logs are only in the archive. The new cluster cannot read them.',
  }),
  allowBuffered,
  json,
};

function printPlan({ survivors, chosen, missing, snapshot, through, lost, packs, confirmation }: RecoveryPlan): void {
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
  const { identity, commit, tail } = chosen;
  print(`lost: ${lost.map(({ scribeId, address }) => `${scribeId} at ${address}`).join(', ') || 'no scribe'}`);
  const start = snapshot?.snapshot.id.index ?? 0;
  if (snapshot !== null) print(`a snapshot of entries 1 to ${start} would be taken from ${snapshot.directory}`);
  const entries =
    through.index === start ? 'which has no entries after it' : `entries ${start + 1} to ${through.index}`;
  print(`the log of ${identity.scribeId} would be gone on with, ${entries}`);
  for (const { index, term, knownBy } of missing)
    print(
      `entry ${index} of term ${term}, which ${knownBy} knows to be committed, is not in it; to go on with the log of ${knownBy}, name that directory alone`,
    );
  if (through.index < tail.index)
    print(
      `none of the disks can read entry ${through.index + 1}: it would be lost, and all behind it to ${tail.index}`,
    );
  if (through.index > commit.index)
    print(`entries ${commit.index + 1} to ${through.index} are kept; whether they were committed is not known here`);
  if (packs.found > 0) print(`${packs.found} packs would be copied; a block that no disk can read stays unreadable`);
  if (packs.lost > 0) print(`${packs.lost} packs are on none of the disks: reads of their records would fail`);
  if (packs.cold !== undefined) print(`${packs.cold} packs are only in the archive: reads of their records would fail`);
  print('whatever was acknowledged after that and is on lost scribes alone would be lost for ever');
  print('to do it: --into DIR, and as confirmations');
  print(`  --confirm-cluster ${identity.clusterId} --confirm-plan ${confirmation}`);
}

function onlyInArchive({ packs, configuration }: RecoveryPlan): ScriptoriumError {
  const url = configuration.configuration.archive?.url;
  return new ScriptoriumError(
    'CHANGE_REFUSED',
    `${packs.cold} packs of named logs are only in the archive ${url}: restore with \`init --from ${url}\`; if the archive is lost too, add --without-cold-records`,
  );
}

export const unsafeRecover = defineCommand({
  name: 'unsafe-recover',
  summary: 'go on with one scribe when a quorum is lost for ever; acknowledged entries may be lost',
  examples: ['--from data/a'],
  options,
  async run({ from, into, confirmCluster, confirmPlan, withoutColdRecords, allowBuffered: buffered, json: asJson }) {
    if (from.length === 0) throw badOption('--from is needed, once for each scribe that is left');
    const given = [into, confirmCluster, confirmPlan].filter((it) => it !== undefined).length;
    if (given > 0 && given < 3) throw badOption('--into, --confirm-cluster and --confirm-plan go together');
    const plan = await planRecovery(from, buffered);
    if (plan.packs.cold !== undefined && !withoutColdRecords) throw onlyInArchive(plan);
    if (into === undefined) {
      if (asJson) printJson(plan);
      else printPlan(plan);
      return EXIT.done;
    }
    if (confirmCluster !== plan.chosen.identity.clusterId)
      throw badOption(`--confirm-cluster: the directories are of cluster ${plan.chosen.identity.clusterId}`);
    if (confirmPlan !== plan.confirmation) throw badOption('--confirm-plan: what is found is not what was confirmed');
    const file = await recover(plan, into, buffered, packProgress('copied'));
    if (asJson) printJson(file);
    else print(`made cluster ${file.clusterId} in ${into}; start its scribe, and workers with its cluster.json`);
    return EXIT.done;
  },
});
