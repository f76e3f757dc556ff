/**
 * `init`: creates the files of a new cluster. It never overwrites data.
 *
 * It has two modes:
 * - With `--scribe`, it writes the cluster file, formats a directory for each scribe, and makes certificates if needed.
 * - With `--cluster` and `--only`, it formats the directory of one scribe that an existing cluster file lists. This is
 *   usually done on that scribe's own host.
 *
 * In both modes, `--from` fills the new directories from an archive.
 */
import { join } from 'node:path';
import { isLoopback, splitAddress } from '../../../net/address.ts';
import type { Archive } from '../../../ops/archive/archive.ts';
import { readArchiveOptions } from '../../../ops/archive/service/open.ts';
import { describePoint } from '../../../ops/operator/archive/error-messages.ts';
import { openOwnArchive, withArchive } from '../../../ops/operator/archive/open.ts';
import { type Restored, type RestoreOptions, restoreFromArchive } from '../../../ops/operator/archive/restore.ts';
import {
  type ClusterFile,
  createCluster,
  formatScribe,
  memberOf,
  readClusterFile,
} from '../../../ops/operator/files/cluster-file.ts';
import { makeDirectory } from '../../../ops/operator/files/directories.ts';
import { assertNotStarted } from '../../../ops/operator/offline/first-start.ts';
import { makeCluster, restoreCluster } from '../../../ops/operator/offline/new-cluster.ts';
import { withAuthority } from '../../../ops/operator/pki/authority.ts';
import { certifyCluster } from '../../../ops/operator/pki/certificates.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { abortOnStopSignal } from '../../lifetime.ts';
import {
  badOption,
  directoryPath,
  filePath,
  identifier,
  integer,
  parseScribe,
  type Settings,
  scribeList,
  toggle,
  url,
} from '../../options/options.ts';
import { chosenNumbers, quorumNumbers } from '../../options/quorum-options.ts';
import { allowBuffered, findCertificates, json, readAccess, tls } from '../../options/shared.ts';
import { note, print, printJson, stepProgress } from '../../output.ts';
import { describeLostRecords } from '../../services/archive/lost-records.ts';
import { archiveIn, archiveKey, archiveOptions, archiveSource, hold, until } from '../../services/archive/options.ts';
import { describeCertified } from '../change/certificate.ts';

const MEBIBYTE = 1024 * 1024;
const NOT_ARCHIVED = 'the new cluster is not archived until its workers are started with --archive';
const HELD =
  'the expiry of named logs and the timers of typed machines are paused until you run `scriptorium release`; ' +
  'Redis keys still expire';

const options = {
  dir: directoryPath({ description: 'Directory for the new cluster or the --only scribe.', defaultValue: './data' }),
  scribe: scribeList({ description: 'Id and address of a scribe of the new cluster; repeat for each.' }),
  cluster: filePath({ description: 'Cluster file of an existing cluster; needs --only.' }),
  from: archiveSource({
    description: 'Restore the new cluster from this archive or export: s3://BUCKET/PREFIX or a folder.',
  }),
  until,
  withoutLostDataBlobs: toggle({
    description: 'With --from: skip damaged or missing data blobs, and list the logs that lose records.',
  }),
  hold,
  archiveKey,
  archive: url({
    description: 'With --from: the archive for the new cluster; it is encrypted with the same key.',
  }),
  archiveDays: archiveOptions.archiveDays,
  archiveTiering: archiveOptions.archiveTiering,
  ...quorumNumbers,
  only: identifier({ description: 'Format only this scribe of --cluster, directly in --dir.' }),
  neverStarted: toggle({
    description: 'With --only: confirm that this scribe has never run. Never use this to replace a lost disk.',
  }),
  segmentMebibytes: integer({
    description: 'Size of a journal segment file.',
    defaultValue: 64,
    minimum: 16,
    maximum: 1024,
    unit: 'MiB',
  }),
  certificates: toggle({
    description: 'Make certificates even if all scribes are on loopback addresses; for others, this is the default.',
  }),
  insecure: toggle({ description: 'Make no certificates: anyone who reaches a server can read and change all data.' }),
  tls,
  allowBuffered,
  json,
};

const formatOptions = (settings: Settings<typeof options>) => ({
  segmentBytes: settings.segmentMebibytes * MEBIBYTE,
  allowBuffered: settings.allowBuffered,
});

const isLocal = ({ scribes }: ClusterFile): boolean =>
  scribes.every(({ address }) => isLoopback(splitAddress(address).host));

const authorityIn = (directory: string): string => join(directory, 'ca');

/** True if the new cluster gets certificates. By default it gets them unless all scribes are on loopback addresses. */
const hasCertificates = (cluster: ClusterFile, { certificates, insecure }: Settings<typeof options>): boolean =>
  certificates || !(insecure || isLocal(cluster));

/** Makes the certificates of a new cluster, if it is to have any. Returns their directories. */
async function certificatesFor(cluster: ClusterFile, settings: Settings<typeof options>): Promise<readonly string[]> {
  if (!hasCertificates(cluster, settings)) return [];
  const { dir } = settings;
  try {
    return await certifyCluster(cluster, dir, authorityIn(dir));
  } catch (error) {
    const next = `scriptorium certificate init --cluster ${join(dir, 'cluster.json')}`;
    note(`the cluster was created, but some of its certificates are missing; run \`${next}\` to make them`);
    throw error;
  }
}

interface Made {
  readonly cluster: ClusterFile;
  readonly restored?: Restored;
}

/**
 * Opens the archive at `url`, and calls `restore` with the options from the command line. If the restore has skipped
 * lost data blobs, adds warnings about the records that they held.
 */
async function fromArchive(
  settings: Settings<typeof options>,
  { url, clusterId }: { readonly url: string; readonly clusterId?: string },
  restore: (archive: Archive, how: RestoreOptions) => Promise<Restored>,
): Promise<Made> {
  const restored = await withArchive({ url, clusterId, keyFile: settings.archiveKey }, async (archive) => {
    const made = await restore(archive, {
      withoutLostDataBlobs: settings.withoutLostDataBlobs,
      until: settings.until,
      hold: settings.hold,
      format: formatOptions(settings),
      progress: stepProgress(),
      signal: abortOnStopSignal(),
    });
    return { ...made, warnings: [...made.warnings, ...(await describeLostRecords(archive, made))] };
  });
  return { cluster: restored.cluster, restored };
}

/** Creates a whole new cluster in `--dir`, empty or restored from an archive. */
async function createAll(settings: Settings<typeof options>): Promise<Made> {
  const { scribe, from: url, dir } = settings;
  if (scribe.length === 0) throw badOption('init needs --scribe id=host:port at least once, or --cluster with --only');
  const created = createCluster(scribe.map(parseScribe), chosenNumbers(settings));
  if (url !== undefined) {
    const { wanted: setting, key } = await readArchiveOptions(archiveIn(settings));
    const own =
      setting === null ? undefined : { setting, archive: openOwnArchive(setting.url, created.clusterId, key) };
    return await fromArchive(settings, { url }, (archive, how) => {
      const restore = (vouch?: RestoreOptions['vouch']) =>
        restoreCluster(dir, created, archive, { ...how, own, vouch });
      // In a cluster with certificates, workers run code from the scribes only if that code is signed. So the new
      // certificate authority must sign the restored code.
      if (!hasCertificates(created, settings)) return restore();
      const { clusterId } = created;
      makeDirectory(dir);
      return withAuthority(authorityIn(dir), clusterId, (authority) =>
        restore((code) => authority.vouchFor(clusterId, code)),
      );
    }).finally(() => own?.archive.close());
  }
  await makeCluster(dir, created, formatOptions(settings));
  return { cluster: created };
}

/** Formats the directory of the scribe `only`, which the cluster file `file` must list. */
async function formatOne(settings: Settings<typeof options>, file: string, only: string): Promise<Made> {
  const { from: url, dir } = settings;
  if (settings.scribe.length > 0) throw badOption('--scribe makes a new cluster; it cannot be combined with --cluster');
  if (chosenNumbers(settings) !== null)
    throw badOption('--commit-quorum and --vote-quorum are for a new cluster; to change them, run `members quorums`');
  if (settings.certificates)
    throw badOption('--certificates is for a new cluster; for an existing one, run `certificate init`');
  if (settings.until !== undefined)
    throw badOption('--until cannot be combined with --only: the cluster file says where the restored log ends');
  const cluster = await readClusterFile(file);
  memberOf(cluster, only); // throws if the cluster has no such scribe
  // A scribe that has already run must not get a blank disk, because it would forget its votes and entries.
  await assertNotStarted(
    cluster,
    only,
    await readAccess({ cluster: file, tls: findCertificates(settings.tls, dir) ?? undefined }),
    settings.neverStarted,
  );
  if (url !== undefined) {
    const { restored } = cluster;
    if (restored === undefined) throw badOption('--from cannot be used: this cluster was not restored from an archive');
    return await fromArchive(settings, { url, clusterId: restored.clusterId }, (archive, how) =>
      restoreFromArchive(archive, cluster, [{ scribeId: only, directory: dir }], how),
    );
  }
  await formatScribe(cluster, only, dir, formatOptions(settings));
  return { cluster };
}

/** Throws BAD_OPTION for an invalid combination of options. */
function checkTogether(settings: Settings<typeof options>): void {
  const { cluster, only, from } = settings;
  if ((cluster === undefined) !== (only === undefined)) throw badOption('--cluster and --only must be given together');
  if (settings.neverStarted && only === undefined) throw badOption('--never-started requires --only');
  if (settings.tls !== undefined && only === undefined)
    throw badOption('--tls requires --only; to make new certificates, use --certificates');
  if (settings.certificates && settings.insecure) throw badOption('--certificates cannot be combined with --insecure');
  if (from === undefined && settings.withoutLostDataBlobs) throw badOption('--without-lost-data-blobs requires --from');
  if (from === undefined && (settings.until ?? settings.archiveKey) !== undefined)
    throw badOption('--until and --archive-key require --from');
  if (settings.hold && (from === undefined || only !== undefined))
    throw badOption('--hold requires --from, and cannot be combined with --only, which reads it from the cluster file');
  if (
    (settings.archive ?? settings.archiveDays ?? settings.archiveTiering) !== undefined &&
    (from === undefined || only !== undefined)
  )
    throw badOption('--archive requires --from, and cannot be combined with --only; pass it to the workers instead');
}

/** Returns the result of a restore as `--json` prints it. */
const summaryOf = ({ cluster, reached, snapshotIndex, warnings }: Restored) => ({
  clusterId: cluster.restored?.clusterId,
  index: reached.index,
  timestampMillis: reached.millis,
  snapshotIndex,
  warnings,
});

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
    print(`at that point, its state machine was ${code.file} (${code.hash}); start the workers with that code`);
}

export const init = defineCommand({
  name: 'init',
  examples: [
    '--dir data --scribe a=10.0.0.1:7101,b=10.0.0.2:7101,c=10.0.0.3:7101',
    '--cluster cluster.json --only b --never-started --dir /var/lib/scriptorium/b',
    '--dir restored --scribe a=127.0.0.1:7101 --from s3://backups/orders --until 2026-03-01T14:05:00Z',
  ],
  options,
  async run(settings) {
    const { cluster: file, only } = settings;
    checkTogether(settings);
    const { cluster, restored } =
      file === undefined || only === undefined ? await createAll(settings) : await formatOne(settings, file, only);
    for (const warning of restored?.warnings ?? []) note(`warning: ${warning}`);
    const certificates = only === undefined ? await certificatesFor(cluster, settings) : [];
    const formatted = cluster.scribes.filter(({ scribeId }) => only === undefined || scribeId === only);
    const isUnarchived = restored !== undefined && cluster.restored?.archive === undefined;
    if (settings.json) {
      printJson({
        clusterId: cluster.clusterId,
        formatted: formatted.map(({ scribeId }) => scribeId),
        certificates,
        ...(restored && { restored: summaryOf(restored) }),
      });
      if (isUnarchived) note(NOT_ARCHIVED);
      return EXIT.done;
    }
    for (const { scribeId, address } of formatted)
      print(`formatted scribe ${scribeId} of cluster ${cluster.clusterId}, to listen on ${address}`);
    if (restored !== undefined) describeRestored(restored);
    if (certificates.length > 0) describeCertified(certificates, authorityIn(settings.dir));
    else if (only === undefined && !isLocal(cluster))
      note('there are no certificates: start every server with --insecure, and block outside access to their ports');
    if (isUnarchived) print(NOT_ARCHIVED);
    return EXIT.done;
  },
});
