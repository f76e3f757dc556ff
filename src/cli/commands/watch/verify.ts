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
import { type InspectReport, planFileRepairs } from '../../../storage/journal-tools.ts';
import { DURABLE_LOG_OWNER } from '../../../storage/journal-types.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, directoryPath } from '../../options/options.ts';
import { eachShard, type ShardOutput, someShards } from '../../options/shards.ts';
import { type ClusterAccess, clusterOptions, isClusterGiven, json, readCluster } from '../../options/shared.ts';
import { formatTable, print, printJson } from '../../output.ts';
import { describeVerdict } from './inspect.ts';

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
  if (identity === null || identity.scribeId === DURABLE_LOG_OWNER) return { held: 0, damaged: [], archived: 0 };
  const logStarts = new Map(logs.map(({ sublog, logStart }) => [sublog, logStart.index]));
  return await verifyBlobs(directory, identity, logStarts);
}

function printBlobs({ held, damaged, archived }: VerifiedBlobs): void {
  print(`${held} blobs read; damaged or missing: ${damaged.join(', ') || 'none'}`);
  if (archived > 0) print(`${archived} data blobs are only in the archive; \`scriptorium archive verify\` reads them`);
}

/** A running scribe may have been rewriting a segment's header, so only those count that are still damaged. */
async function damagedHeadersIn(directory: string, suspects: readonly string[]): Promise<readonly string[]> {
  if (suspects.length === 0) return [];
  return (await planFileRepairs(directory)).headers.filter((name) => suspects.includes(name));
}

/** Checks the journal and the blobs of one scribe, and prints the result. Returns false if it finds a fault. */
async function verifyDirectory(directory: string, asJson: boolean): Promise<boolean> {
  const found = await planFileRepairs(directory);
  const headers = await damagedHeadersIn(directory, found.headers);
  const { verdict, report, failure, damage } = found;
  const blobs = await verifyBlobsBeside(directory, found);
  const hasBlobs = blobs.held + blobs.damaged.length + blobs.archived > 0;
  const place = failure?.file === undefined ? {} : { file: failure.file, offset: failure.offset };
  const hasBadFiles = blobs.damaged.length + headers.length > 0;
  // The journal has a fault if needed entries are unreadable (`damage`), or if a block's header had to be rebuilt.
  // `report.damagedBlocks` alone is no fault, because the log may no longer need the unreadable parts of those blocks.
  const sound = verdict !== 'refused' && damage.length === 0 && report.rebuiltBlocks === 0 && !hasBadFiles;
  const summary = `${hasBadFiles ? 'NOT sound, see below; the log itself is ' : ''}${describeVerdict(found)}`;
  if (asJson)
    printJson({
      sound,
      verdict,
      code: failure?.error.code ?? null,
      ...place,
      damage,
      damagedBlocks: report.damagedBlocks,
      rebuiltBlocks: report.rebuiltBlocks,
      damagedHeaders: headers,
      batches: report.batches,
      blocks: report.blocks,
      ...(hasBlobs && { blobs }),
    });
  else print(`${directory}: ${summary} (${report.blocks} blocks, ${report.batches} batches read)`);
  if (!asJson && hasBlobs) printBlobs(blobs);
  if (!asJson && headers.length > 0)
    print(`one of the two headers is damaged in ${headers.join(', ')}; \`scriptorium repair --apply\` rewrites it`);
  return sound;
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
