/** `verify`: checks one scribe's directory for damage, or compares the committed logs of all scribes in a cluster. */
import { ScriptoriumError } from '../../../base/errors.ts';
import { compareLogs } from '../../../ops/operator/control/compare-logs.ts';
import { newestConfiguration } from '../../../ops/operator/control/members.ts';
import { contactsOf } from '../../../ops/operator/files/cluster-file.ts';
import { verifyBlobs } from '../../../ops/operator/offline/offline-data-blobs.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, directoryPath } from '../../options/options.ts';
import { type ClusterAccess, clusterOptions, isClusterGiven, json, readCluster } from '../../options/shared.ts';
import { formatTable, print, printJson } from '../../output.ts';
import { describeVerdict, inspectJournal } from './inspect.ts';

const options = {
  dir: directoryPath({
    description: "A scribe's directory: read and check every block, without writing anything.",
  }),
  ...clusterOptions,
  json,
};

/** Checks the journal and the blobs of one scribe, and prints the result. Returns false if it finds a fault. */
async function verifyDirectory(directory: string, asJson: boolean): Promise<boolean> {
  const found = await inspectJournal(directory, 0);
  const { verdict, report, failure, damage } = found;
  const blobs =
    found.identity === null ? { held: 0, damaged: [] } : await verifyBlobs(directory, found.identity.clusterId);
  const place = failure?.file === undefined ? {} : { file: failure.file, offset: failure.offset };
  if (asJson)
    printJson({
      verdict,
      code: failure?.error.code ?? null,
      ...place,
      damage,
      damagedBlocks: report.damagedBlocks,
      rebuiltBlocks: report.rebuiltBlocks,
      batches: report.batches,
      blocks: report.blocks,
      ...(blobs.held > 0 && { blobs }),
    });
  else print(`${directory}: ${describeVerdict(found)} (${report.blocks} blocks, ${report.batches} batches read)`);
  if (!asJson && blobs.held > 0) print(`${blobs.held} blobs read; damaged: ${blobs.damaged.join(', ') || 'none'}`);
  // The journal has a fault if needed entries are unreadable (`damage`), or if a block's header had to be rebuilt.
  // `report.damagedBlocks` alone is no fault, because the log may no longer need the unreadable parts of those blocks.
  return verdict !== 'refused' && damage.length === 0 && report.rebuiltBlocks === 0 && blobs.damaged.length === 0;
}

/** Compares the committed logs of all scribes, and prints the result. Returns false if it finds a fault. */
async function verifyCluster(settings: ClusterAccess, asJson: boolean): Promise<boolean> {
  const { file: cluster, access } = await readCluster(settings);
  const { clusterId } = cluster;
  const compared = await compareLogs(access, (await newestConfiguration(contactsOf(cluster), access)) ?? cluster);
  if (compared.scribes.every(({ state }) => state === 'unreachable'))
    throw new ScriptoriumError(
      'UNREACHABLE',
      `no scribe answers at ${compared.scribes.map(({ address }) => address).join(', ')}; nothing was compared`,
    );
  if (asJson) printJson({ clusterId, ...compared });
  else {
    const rows = compared.scribes.map(({ address, state, through }) => [address, state, through]);
    print(formatTable([['scribe', 'committed log', 'through'], ...rows]));
    const { droppedIndex, commitIndex, sound } = compared;
    const dropped =
      droppedIndex === 0 ? '' : ` (entries 1 to ${droppedIndex} were dropped, since a snapshot replaces them)`;
    print(`commit index ${commitIndex}: ${sound ? 'sound' : 'NOT sound'}${dropped}`);
  }
  return compared.sound;
}

export const verify = defineCommand({
  name: 'verify',
  examples: ['--dir data/a', '--cluster data/cluster.json'],
  options,
  async run({ dir, json: asJson, ...access }) {
    if (dir !== undefined && isClusterGiven(access))
      throw badOption('--dir cannot be combined with --peers or --cluster');
    if (dir !== undefined) return (await verifyDirectory(dir, asJson)) ? EXIT.done : EXIT.foundWrong;
    if (isClusterGiven(access)) return (await verifyCluster(access, asJson)) ? EXIT.done : EXIT.foundWrong;
    throw badOption('--dir, --peers or --cluster is needed');
  },
});
