/** `init`: creates the files of a new cluster, or only those of one of its scribes. Never overwrites data. */
import { join } from 'node:path';
import { isLoopback, splitAddress } from '../../../net/address.ts';
import {
  type ClusterFile,
  createCluster,
  formatScribe,
  memberOf,
  readClusterFile,
} from '../../../operator/files/cluster-file.ts';
import { readSnapshotFile, type SnapshotFile } from '../../../operator/files/snapshot-file.ts';
import { assertNotStarted } from '../../../operator/offline/first-start.ts';
import { makeCluster } from '../../../operator/offline/new-cluster.ts';
import { formatFromSnapshot, restoredFrom } from '../../../operator/offline/restored-cluster.ts';
import { certifyCluster } from '../../../operator/pki/certificates.ts';
import { defineCommand } from '../../command.ts';
import { EXIT } from '../../exit-codes.ts';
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
} from '../../options/options.ts';
import { chosenNumbers, quorumNumbers } from '../../options/quorum-options.ts';
import { allowBuffered, findCertificates, json, readAccess, tls } from '../../options/shared.ts';
import { note, print, printJson } from '../../output.ts';
import { packProgress } from '../../pack-progress.ts';
import { describeCertified } from '../change/certificate.ts';

const MEBIBYTE = 1024 * 1024;

const options = {
  dir: directoryPath({ description: 'Directory to make the cluster (or the one scribe) in.', defaultValue: './data' }),
  scribe: scribeList({ description: 'A scribe of the new cluster and where it will listen; repeat for each.' }),
  cluster: filePath({ description: 'Cluster file of an existing cluster; with --only.', defaultValue: undefined }),
  snapshot: filePath({
    description: 'Begin with the state in this file, which `snapshot export` has made.',
    defaultValue: undefined,
  }),
  ...quorumNumbers,
  only: identifier({ description: 'Format only this scribe of --cluster, in --dir itself.', defaultValue: undefined }),
  segmentMebibytes: integer({
    description: 'Size of a journal segment file.',
    defaultValue: 64,
    minimum: 16,
    maximum: 1024,
    unit: 'MiB',
  }),
  certificates: toggle({
    description: 'Make certificates also if all scribes are on this host; elsewhere they are needed.',
  }),
  insecure: toggle({ description: 'Make no certificates: whoever reaches a server can read and change everything.' }),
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

/** Returns the directories of the certificates that it has made. */
async function certificatesFor(
  cluster: ClusterFile,
  { dir, certificates, insecure }: Settings<typeof options>,
): Promise<readonly string[]> {
  if (!certificates && (insecure || isLocal(cluster))) return [];
  try {
    return await certifyCluster(cluster, dir, authorityIn(dir));
  } catch (error) {
    const next = `scriptorium certificate init --cluster ${join(dir, 'cluster.json')}`;
    note(`the cluster is complete but for its certificates; \`${next}\` makes those that are missing`);
    throw error;
  }
}

async function createAll(settings: Settings<typeof options>, backup: SnapshotFile | null): Promise<ClusterFile> {
  if (settings.scribe.length === 0)
    throw badOption('init needs --scribe id=host:port at least once, or --cluster with --only');
  const created = createCluster(settings.scribe.map(parseScribe), chosenNumbers(settings));
  const cluster = backup === null ? created : restoredFrom(created, backup);
  await makeCluster(settings.dir, cluster, formatOptions(settings), backup, packProgress('restored'));
  return cluster;
}

async function formatOne(
  settings: Settings<typeof options>,
  backup: SnapshotFile | null,
  { file, only }: { readonly file: string; readonly only: string },
): Promise<ClusterFile> {
  if (settings.scribe.length > 0) throw badOption('--scribe makes a new cluster; it does not go with --cluster');
  if (chosenNumbers(settings) !== null)
    throw badOption('--commit-quorum and --vote-quorum make a new cluster; `members quorums` changes one');
  if (settings.certificates)
    throw badOption('--certificates makes a new cluster; `certificate init` makes certificates for one');
  const cluster = await readClusterFile(file);
  memberOf(cluster, only);
  await assertNotStarted(
    cluster,
    only,
    await readAccess({ cluster: file, tls: findCertificates(settings.tls, settings.dir) ?? undefined }),
  );
  if (backup === null) await formatScribe(cluster, only, settings.dir, formatOptions(settings));
  else await formatFromSnapshot(cluster, only, settings.dir, backup, formatOptions(settings), packProgress('restored'));
  return cluster;
}

export const init = defineCommand({
  name: 'init',
  summary: 'make a cluster, or one scribe of it on another host',
  examples: [
    '--dir data --scribe a=10.0.0.1:7101,b=10.0.0.2:7101,c=10.0.0.3:7101',
    '--cluster cluster.json --only b --dir /var/lib/scriptorium/b',
  ],
  options,
  async run(settings) {
    const { cluster: file, only } = settings;
    if ((file === undefined) !== (only === undefined)) throw badOption('--cluster and --only go together');
    if (settings.tls !== undefined && only === undefined)
      throw badOption('--tls goes with --only; --certificates makes new ones');
    if (settings.certificates && settings.insecure) throw badOption('--certificates and --insecure exclude each other');
    const backup =
      settings.snapshot === undefined ? null : await readSnapshotFile(settings.snapshot, packProgress('checked'));
    const cluster =
      file === undefined || only === undefined
        ? await createAll(settings, backup)
        : await formatOne(settings, backup, { file, only });
    const certificates = only === undefined ? await certificatesFor(cluster, settings) : [];
    const formatted = cluster.scribes.filter(({ scribeId }) => only === undefined || scribeId === only);
    if (settings.json) {
      printJson({ clusterId: cluster.clusterId, formatted: formatted.map(({ scribeId }) => scribeId), certificates });
      return EXIT.done;
    }
    for (const { scribeId, address } of formatted)
      print(`formatted scribe ${scribeId} of cluster ${cluster.clusterId}, to listen on ${address}`);
    if (backup !== null)
      print(`the cluster begins with the state of ${backup.snapshot.machine} in ${settings.snapshot}`);
    if (certificates.length > 0) describeCertified(certificates, authorityIn(settings.dir));
    else if (only === undefined && !isLocal(cluster))
      note('there are no certificates: start every server with --insecure, and let nobody else reach their ports');
    return EXIT.done;
  },
});
