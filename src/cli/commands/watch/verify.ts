/** `verify`: checks one scribe's directory for damage, or compares the committed logs of all scribes in a cluster. */
import { ScriptoriumError } from '../../../base/errors.ts';
import { shardsOf } from '../../../core/shards.ts';
import type { Configuration } from '../../../core/types.ts';
import type { Access } from '../../../net/security.ts';
import { compareLogs } from '../../../ops/operator/control/compare-logs.ts';
import type { ChosenShard } from '../../../ops/operator/control/each-shard.ts';
import { newestConfiguration } from '../../../ops/operator/control/members.ts';
import { contactsOfShards, findShards } from '../../../ops/operator/control/shard-contacts.ts';
import { contactsOf } from '../../../ops/operator/files/cluster-file.ts';
import { type VerifiedBlobs, verifyBlobs } from '../../../ops/operator/offline/offline-data-blobs.ts';
import type { InspectReport } from '../../../storage/journal-tools.ts';
import { DURABLE_LOG_OWNER } from '../../../storage/journal-types.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, directoryPath } from '../../options/options.ts';
import { eachShard, type ShardOutput, someShards } from '../../options/shards.ts';
import { type ClusterAccess, clusterOptions, isClusterGiven, json, readCluster } from '../../options/shared.ts';
import { formatTable, print, printJson } from '../../output.ts';
import { describeVerdict, inspectJournal } from './inspect.ts';

const options = {
  dir: directoryPath({
    description: "A scribe's directory: read and check every block, without writing anything.",
  }),
  ...clusterOptions,
  shard: someShards,
  json,
};

async function verifyBlobsBeside(directory: string, { identity, logs }: InspectReport): Promise<VerifiedBlobs> {
  // A `DurableLog` has no blobs. It keeps its snapshots in the journal.
  if (identity === null || identity.scribeId === DURABLE_LOG_OWNER) return { held: 0, damaged: [], notFound: 0 };
  const logStarts = new Map(logs.map(({ sublog, logStart }) => [sublog, logStart.index]));
  return await verifyBlobs(directory, identity.clusterId, logStarts);
}

function printBlobs({ held, damaged, notFound }: VerifiedBlobs): void {
  print(`${held} blobs read; damaged or missing: ${damaged.join(', ') || 'none'}`);
  if (notFound > 0)
    print(
      `${notFound} needed data blobs were not found whole. They may be in the newest part of the log or in the archive. ` +
        'To see whether they are missing, run `scriptorium check` while the node runs.',
    );
}

/** Checks the journal and the blobs of one scribe, and prints the result. Returns false if it finds a fault. */
async function verifyDirectory(directory: string, asJson: boolean): Promise<boolean> {
  const found = await inspectJournal(directory, 0);
  const { verdict, report, failure, damage } = found;
  const blobs = await verifyBlobsBeside(directory, found);
  const hasBlobs = blobs.held + blobs.damaged.length + blobs.notFound > 0;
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
      ...(hasBlobs && { blobs }),
    });
  else print(`${directory}: ${describeVerdict(found)} (${report.blocks} blocks, ${report.batches} batches read)`);
  if (!asJson && hasBlobs) printBlobs(blobs);
  // The journal has a fault if needed entries are unreadable (`damage`), or if a block's header had to be rebuilt.
  // `report.damagedBlocks` alone is no fault, because the log may no longer need the unreadable parts of those blocks.
  return verdict !== 'refused' && damage.length === 0 && report.rebuiltBlocks === 0 && blobs.damaged.length === 0;
}

/** Compares the committed logs of all scribes, in every shard or in those that `--shard` names. Returns the exit code. */
async function verifyCluster(settings: ClusterAccess & { readonly shard: string | undefined }, asJson: boolean) {
  const { file, access } = await readCluster(settings);
  const contacts = { ...access, scribes: contactsOf(file), workers: [] };
  const first = await newestConfiguration(contacts.scribes, contacts);
  const shards =
    settings.shard === undefined
      ? [{ label: null, contacts }, ...contactsOfShards(contacts, shardsOf(first ?? {}))]
      : await findShards(contacts, settings.shard);
  return await eachShard<ChosenShard>(shards, async (shard, output) => {
    const own = shard.label === null ? first : await newestConfiguration(shard.contacts.scribes, shard.contacts);
    return (await verifyShard(shard.contacts, own ?? file, asJson, output)) ? EXIT.done : EXIT.foundWrong;
  });
}

/** Compares the committed logs of one shard, and prints the result. Returns false if it finds a fault. */
async function verifyShard(access: Access, voters: Configuration, asJson: boolean, output: ShardOutput) {
  const { clusterId } = access;
  const compared = await compareLogs(access, voters);
  if (compared.scribes.every(({ state }) => state === 'unreachable'))
    throw new ScriptoriumError(
      'UNREACHABLE',
      `no scribe answers at ${compared.scribes.map(({ address }) => address).join(', ')}; nothing was compared`,
    );
  if (asJson) printJson(output.named({ clusterId, ...compared }));
  else {
    const rows = compared.scribes.map(({ address, state, through }) => [address, state, through]);
    output.print(formatTable([['scribe', 'committed log', 'through'], ...rows]));
    const { droppedIndex, commitIndex, sound } = compared;
    const dropped =
      droppedIndex === 0 ? '' : ` (entries 1 to ${droppedIndex} were dropped, since a snapshot replaces them)`;
    output.print(`commit index ${commitIndex}: ${sound ? 'sound' : 'NOT sound'}${dropped}`);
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
    if (dir !== undefined && access.shard !== undefined)
      throw badOption('--dir checks all shards on the disk, and cannot be combined with --shard');
    if (dir !== undefined) return (await verifyDirectory(dir, asJson)) ? EXIT.done : EXIT.foundWrong;
    if (isClusterGiven(access)) return await verifyCluster(access, asJson);
    throw badOption('--dir, --peers or --cluster is needed');
  },
});
