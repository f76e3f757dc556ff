/**
 * `init`: restores a cluster from an archive. It fills a directory for each scribe, and never overwrites data. The
 * scribes are then started with their peers, like those of any other cluster. An empty cluster needs no `init`.
 */
import { join } from 'node:path';
import type { Archive } from '../../../ops/archive/archive.ts';
import { readArchiveOptions } from '../../../ops/archive/service/open.ts';
import { describePoint } from '../../../ops/operator/archive/error-messages.ts';
import { openOwnArchive, withArchive } from '../../../ops/operator/archive/open.ts';
import type { Restored, RestoredShard, RestoreOptions } from '../../../ops/operator/archive/restore.ts';
import { type ClusterFile, createCluster } from '../../../ops/operator/files/cluster-file.ts';
import { makeDirectory } from '../../../ops/operator/files/directories.ts';
import { restoreCluster } from '../../../ops/operator/offline/new-cluster.ts';
import { withAuthority } from '../../../ops/operator/pki/authority.ts';
import { certifyCluster } from '../../../ops/operator/pki/certificates.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { abortOnStopSignal } from '../../lifetime.ts';
import {
  badOption,
  directoryPath,
  parseScribe,
  type Settings,
  scribeList,
  toggle,
  url,
} from '../../options/options.ts';
import { chosenNumbers, quorumNumbers } from '../../options/quorum-options.ts';
import { allowBuffered, segmentMebibytes } from '../../options/server-options.ts';
import { json } from '../../options/shared.ts';
import { note, print, printJson, stepProgress } from '../../output.ts';
import { describeLostRecords } from '../../services/archive/lost-records.ts';
import {
  archiveIn,
  archiveKey,
  archiveOptions,
  archiveSource,
  hold,
  until,
  withoutShard,
} from '../../services/archive/options.ts';
import { describeCertified } from '../change/certificate.ts';

const MEBIBYTE = 1024 * 1024;
const NOT_ARCHIVED =
  'the new cluster will be archived only if its nodes or workers have the option `archive`, or --archive';
const HELD =
  'the expiry of named logs and the timers of typed machines are paused until you run `scriptorium release`; ' +
  'Redis keys still expire';

const options = {
  dir: directoryPath({ description: 'Directory that gets a directory for each scribe.', defaultValue: './data' }),
  scribe: scribeList({ description: 'Id and address of a scribe of the new cluster; repeat for each.' }),
  from: archiveSource({
    description: 'Restore the new cluster from this archive or export: s3://BUCKET/PREFIX or a folder.',
  }),
  until,
  withoutLostDataBlobs: toggle({
    description: 'Skip damaged or missing data blobs, and list the logs that lose records.',
  }),
  withoutShard,
  hold,
  archiveKey,
  archive: url({
    description: 'The archive for the new cluster; it is encrypted with the same key.',
  }),
  archiveDays: archiveOptions.archiveDays,
  archiveTiering: archiveOptions.archiveTiering,
  ...quorumNumbers,
  segmentMebibytes,
  certificates: toggle({
    description: 'Make a new certificate authority, which signs the restored code, and certificates for the scribes.',
  }),
  allowBuffered,
  json,
};

type InitSettings = Settings<typeof options>;

const authorityIn = (directory: string): string => join(directory, 'ca');

/** Makes the certificates of the new cluster. Returns their directories. */
async function certificatesFor(cluster: ClusterFile, dir: string): Promise<readonly string[]> {
  try {
    return await certifyCluster(cluster, dir, authorityIn(dir));
  } catch (error) {
    const next = `scriptorium certificate init --dir ${dir}`;
    note(`the cluster was restored, but some of its certificates are missing; run \`${next}\` to make them`);
    throw error;
  }
}

/** Fills the directories of `cluster` from `archive`. `own` is the new cluster's own archive, if it has one. */
function fill(settings: InitSettings, cluster: ClusterFile, archive: Archive, own: RestoreOptions['own']) {
  const { dir, withoutLostDataBlobs, until, hold, allowBuffered, withoutShard: withoutShards } = settings;
  const format = { segmentBytes: settings.segmentMebibytes * MEBIBYTE, allowBuffered };
  const how = {
    withoutLostDataBlobs,
    withoutShards,
    until,
    hold,
    format,
    own,
    progress: stepProgress(),
    signal: abortOnStopSignal(),
  };
  if (!settings.certificates) return restoreCluster(dir, cluster, archive, how);
  // In a cluster with certificates, workers run code from the scribes only if that code is signed. So the new
  // certificate authority must sign the restored code.
  const { clusterId } = cluster;
  makeDirectory(dir);
  return withAuthority(authorityIn(dir), clusterId, (authority) =>
    restoreCluster(dir, cluster, archive, { ...how, vouch: (code) => authority.vouchFor(clusterId, code) }),
  );
}

/** Restores the archive at `url`. If lost data blobs were skipped, the warnings name the records that they held. */
async function restore(settings: InitSettings, url: string): Promise<Restored> {
  const cluster = createCluster(settings.scribe.map(parseScribe), chosenNumbers(settings));
  const { wanted: setting, key } = await readArchiveOptions(archiveIn(settings));
  const own = setting === null ? undefined : { setting, archive: openOwnArchive(setting.url, cluster.clusterId, key) };
  return await withArchive({ url, keyFile: settings.archiveKey }, async (archive) => {
    const made = await fill(settings, cluster, archive, own);
    const warnings = [...made.warnings, ...(await describeLostRecords(archive, made))];
    for (const shard of made.shards ?? [])
      for (const warning of await describeLostRecords(archive.forShard(shard.shard), shard))
        warnings.push(`shard ${shard.label}: ${warning}`);
    return { ...made, warnings };
  }).finally(() => own?.archive.close());
}

/** Returns the result of a restore as `--json` prints it. */
const summaryOf = ({ cluster, reached, snapshotIndex, warnings, shards }: Restored) => ({
  clusterId: cluster.restored?.clusterId,
  index: reached.index,
  timestampMillis: reached.millis,
  snapshotIndex,
  warnings,
  ...(shards && {
    shards: shards.map((shard) => ({
      shard: shard.label,
      index: shard.reached.index,
      timestampMillis: shard.reached.millis,
      snapshotIndex: shard.snapshotIndex,
    })),
  }),
});

function describeShard({ label, cluster, reached, codes }: RestoredShard): string {
  if (reached.index === 0) return `shard ${label} begins empty`;
  const code = codes.at(-1);
  const runs = code === undefined ? '' : `, with the state machine ${code.file} (${code.hash})`;
  const cold = cluster.restored?.coldThrough === undefined ? '' : '; its old records are only in the new archive';
  return `restored shard ${label} up to ${describePoint(reached)}${runs}${cold}`;
}

function describeRestored({ cluster, reached, snapshotIndex, codes }: Restored): void {
  const start = snapshotIndex === 0 ? 'the log from entry 1' : `the snapshot up to entry ${snapshotIndex}`;
  print(`restored cluster ${cluster.restored?.clusterId} up to ${describePoint(reached)}, beginning with ${start}`);
  if (cluster.restored?.coldThrough !== undefined)
    print(`the old records of its named logs are only in its own archive, ${cluster.restored.archive?.url}`);
  for (const { file, hash } of codes)
    if (cluster.restored?.signatures?.[hash] !== undefined)
      print(`the new certificate authority has signed ${file} (${hash})`);
  if (cluster.restored?.holds === true) print(HELD);
  const code = codes.at(-1);
  if (code !== undefined)
    print(
      `at that point, its state machine was ${code.file} (${code.hash}); start the nodes or workers with that code`,
    );
}

export const init = defineCommand({
  name: 'init',
  examples: [
    '--from s3://backups/orders --dir restored --scribe a=10.0.0.1:7101,b=10.0.0.2:7101,c=10.0.0.3:7101',
    '--from s3://backups/orders --dir restored --scribe a=127.0.0.1:7101 --until 2026-03-01T14:05:00Z',
  ],
  options,
  async run(settings) {
    const { from, dir } = settings;
    if (from === undefined)
      throw badOption(
        'init restores a backup, and needs --from; to form an empty cluster, start its nodes or scribes with --peers',
      );
    if (settings.scribe.length === 0) throw badOption('init needs --scribe id=host:port at least once');
    const restored = await restore(settings, from);
    const { cluster } = restored;
    for (const warning of restored.warnings) note(`warning: ${warning}`);
    const certificates = settings.certificates ? await certificatesFor(cluster, dir) : [];
    const isUnarchived = cluster.restored?.archive === undefined;
    if (settings.json) {
      const formatted = cluster.scribes.map(({ scribeId }) => scribeId);
      printJson({ clusterId: cluster.clusterId, formatted, certificates, restored: summaryOf(restored) });
      if (isUnarchived) note(NOT_ARCHIVED);
      return EXIT.done;
    }
    for (const { scribeId, address } of cluster.scribes)
      print(`formatted scribe ${scribeId} of cluster ${cluster.clusterId}, to listen on ${address}`);
    describeRestored(restored);
    for (const shard of restored.shards ?? []) print(describeShard(shard));
    if (restored.shards !== undefined && settings.hold)
      print('each shard is paused, and needs its own `release --shard`');
    if (certificates.length > 0) describeCertified(certificates, authorityIn(dir));
    const peers = cluster.scribes.map(({ address }) => address).join();
    print(`give each restored node or scribe its directory in ${dir}, and start any others with empty directories`);
    print(`list the addresses of all of them in \`peers\` or --peers, including ${peers}`);
    if (isUnarchived) print(NOT_ARCHIVED);
    return EXIT.done;
  },
});
