/** Command line options that several commands have. */

import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type Access, openSecurity } from '../../net/security.ts';
import type { Contacts } from '../../ops/operator/control/members.ts';
import { type ClusterFile, contactsOf, readClusterFile } from '../../ops/operator/files/cluster-file.ts';
import { note, printable } from '../output.ts';
import { address, addresses, badOption, choice, directoryPath, filePath, integer, toggle } from './options.ts';
import { peerOptions, peersIn } from './peer-options.ts';

export const transport = choice({
  description: 'What serves links: with auto, replication is native and ws serves the rest. uws needs uWebSockets.js.',
  defaultValue: 'auto',
  choices: ['auto', 'uws', 'ws'],
});

export const logLevel = choice({
  description: 'Least severity logged, JSON lines on standard error.',
  defaultValue: 'info',
  choices: ['debug', 'info', 'warn', 'error', 'silent'],
});

export const advertise = address({
  description: 'Address where others reach it, when a proxy or a forwarded port stands before the one it listens on.',
});

export const admin = address({
  description: 'Address for the dashboard, /metrics, /status, /livez and /readyz; none without it.',
});

export const reservedDescriptors = integer({
  description:
    'Descriptors that connections to this server never take, for its files and its own links; without it half of the limit (ulimit -n), 1024 at most',
  minimum: 16,
  maximum: 1_000_000,
});

export const allowBuffered = toggle({
  description: 'Go on where the file system has no O_DIRECT, with buffered writes and fdatasync.',
});

export const json = toggle({ description: 'Print JSON for scripts.' });

export const DEFAULT_CLUSTER_FILE = './data/cluster.json';

export const cluster = filePath({ description: 'Cluster file.', defaultValue: DEFAULT_CLUSTER_FILE });

export const workers = addresses({ description: 'Workers to ask, where the scribes of the file are all gone.' });

export const tls = directoryPath({
  description:
    'Directory with tls.key, tls.crt and ca.crt; without it the directory `tls` beside the cluster file, if there is one.',
});

/** How a command is let in: by a certificate, or by the secret. */
export const accessOptions = {
  tls,
  peers: addresses({ description: 'Any of the nodes or scribes, in place of a cluster file. With --secret-file.' }),
  secretFile: peerOptions.secretFile,
};

/** Where certificates are: where the user says, or in `tls` beside a file or in a directory; null if there are none. */
export function findCertificates(given: string | undefined, beside: string | undefined): string | null {
  const defaultDirectory = beside === undefined ? null : join(beside, 'tls');
  return given ?? (defaultDirectory !== null && existsSync(defaultDirectory) ? defaultDirectory : null);
}

export interface ClusterAccess {
  readonly cluster: string | undefined;
  readonly tls: string | undefined;
  readonly peers?: readonly string[];
  readonly secretFile?: string | undefined;
}

export const isClusterGiven = ({ cluster: file, peers = [], secretFile }: ClusterAccess): boolean =>
  (file ?? peers[0] ?? secretFile) !== undefined;

/** Reads the cluster file, or asks the peers for what it would say. The certificates are used until this process ends. */
export async function readCluster(settings: ClusterAccess): Promise<{ file: ClusterFile; access: Access }> {
  const { cluster: path = DEFAULT_CLUSTER_FILE, tls, peers = [], secretFile } = settings;
  const given = peersIn({ peers, secretFile, tls, cluster: path !== DEFAULT_CLUSTER_FILE }, ['cluster', 'tls']);
  if (given !== null)
    return (await import('../../ops/bootstrap/reach-cluster.ts')).askForCluster(peers, given.secretFile);
  const file = await readClusterFile(path);
  if (existsSync(join(dirname(path), 'fleet.json')))
    for (const failure of await (await import('../../tools/fleet/tunnels.ts')).openTunnels(path))
      note(printable(failure));
  const { clusterId } = file;
  const directory = findCertificates(tls, dirname(path));
  if (directory === null) return { file, access: { clusterId } };
  const { security } = await openSecurity(directory);
  security.credentials?.checkCluster(clusterId);
  return { file, access: { clusterId, security } };
}

export const readAccess = async (settings: ClusterAccess): Promise<Access> => (await readCluster(settings)).access;

/** Returns where the servers of a cluster may be found: the scribes in its file, and workers that the user named. */
export async function readContacts(settings: ClusterAccess, named: readonly string[] = []): Promise<Contacts> {
  const { file, access } = await readCluster(settings);
  return { ...access, scribes: contactsOf(file), workers: named };
}

/** The name by which programs import what belongs to the state machine. */
const NAMED_LOGS_PACKAGE = 'scriptorium/logs';

export interface MachineModule {
  readonly name?: string;
  readonly module: URL;
}

/** The option `--machine`: a file with a state machine, or the name of one that comes with this program. */
export const machineOption = filePath({
  description: `State-machine module, or ${NAMED_LOGS_PACKAGE} for named logs; without it the key-value store.`,
});

/** Rejects with BAD_OPTION if there is no such file. */
export async function machineAt(option: string, given: string): Promise<MachineModule> {
  if (given === NAMED_LOGS_PACKAGE) return (await import('../../apps/logs/module.ts')).NAMED_LOGS;
  if (!existsSync(given)) throw badOption(`${option}: there is no file ${given}`);
  return { module: pathToFileURL(given) };
}
