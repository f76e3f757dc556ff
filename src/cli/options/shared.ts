/** Command line options that several commands share, and the functions that read the cluster file and certificates. */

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
  description: 'Network library. auto: native code for replication, and ws for the rest. uws needs uWebSockets.js.',
  defaultValue: 'auto',
  choices: ['auto', 'uws', 'ws'],
});

export const logLevel = choice({
  description: 'Lowest severity that is logged; the log is JSON lines on standard error.',
  defaultValue: 'info',
  choices: ['debug', 'info', 'warn', 'error', 'silent'],
});

export const advertise = address({
  description: 'Address at which others reach this server, if it is behind a proxy or a forwarded port.',
});

export const admin = address({
  description: 'Address for the dashboard, /metrics, /status, /livez and /readyz; off by default.',
});

export const reservedDescriptors = integer({
  description:
    "File descriptors to reserve for this server's files and outgoing connections, so that incoming connections " +
    'cannot use them; by default half of the limit (ulimit -n), at most 1024.',
  minimum: 16,
  maximum: 1_000_000,
});

export const allowBuffered = toggle({
  description: 'If the file system does not support O_DIRECT, use buffered writes and fdatasync instead of failing.',
});

export const json = toggle({ description: 'Print JSON for scripts.' });

export const DEFAULT_CLUSTER_FILE = './data/cluster.json';

export const cluster = filePath({ description: 'Cluster file.', defaultValue: DEFAULT_CLUSTER_FILE });

export const workers = addresses({
  description: 'Addresses of workers to ask, in case no scribe in the cluster file answers.',
});

export const tls = directoryPath({
  description: 'Directory with tls.key, tls.crt and ca.crt; by default `tls` beside the cluster file, if it exists.',
});

/** The options with which a command authenticates to a cluster: a certificate, or the peers and their shared secret. */
export const accessOptions = {
  tls,
  peers: addresses({
    description: 'Addresses of any nodes or scribes, in place of a cluster file; requires --secret-file.',
  }),
  secretFile: peerOptions.secretFile,
  previousSecretFile: peerOptions.previousSecretFile,
};

/**
 * Returns the directory with the certificates, or null if there is none.
 * @param given - The value of `--tls`, which takes precedence.
 * @param beside - A directory whose subdirectory `tls` is the default, if that subdirectory exists.
 */
export function findCertificates(given: string | undefined, beside: string | undefined): string | null {
  const defaultDirectory = beside === undefined ? null : join(beside, 'tls');
  return given ?? (defaultDirectory !== null && existsSync(defaultDirectory) ? defaultDirectory : null);
}

/** The options that name a cluster and the credentials for it. `cluster` is the path of the cluster file. */
export interface ClusterAccess {
  readonly cluster: string | undefined;
  readonly tls: string | undefined;
  readonly peers?: readonly string[];
  readonly secretFile?: string | undefined;
  readonly previousSecretFile?: string | undefined;
}

export const isClusterGiven = ({ cluster: file, peers = [], secretFile }: ClusterAccess): boolean =>
  (file ?? peers[0] ?? secretFile) !== undefined;

/**
 * Returns the contents of the cluster file, and the credentials for the cluster. With `--peers` there is no such file,
 * so the same information is fetched from the peers. The credentials stay open until the process exits.
 */
export async function readCluster(settings: ClusterAccess): Promise<{ file: ClusterFile; access: Access }> {
  const { cluster: path = DEFAULT_CLUSTER_FILE, tls, peers = [], secretFile, previousSecretFile } = settings;
  const given = peersIn({ peers, secretFile, previousSecretFile, tls, cluster: path !== DEFAULT_CLUSTER_FILE }, [
    'cluster',
    'tls',
  ]);
  if (given !== null)
    return (await import('../../ops/bootstrap/reach-cluster.ts')).askForCluster(
      peers,
      given.secretFile,
      previousSecretFile,
    );
  const file = await readClusterFile(path);
  // A cluster that `fleet up` has installed may be reachable only through ssh tunnels.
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

/**
 * The value of `--machine` that selects the built-in state machine for named logs. It is also the module name that
 * programs import.
 */
const NAMED_LOGS_PACKAGE = 'scriptorium/logs';

export interface MachineModule {
  /** Set only for a built-in state machine. */
  readonly name?: string;
  readonly module: URL;
}

/** The option `--machine`: the path of a state-machine module, or the name of a built-in state machine. */
export const machineOption = filePath({
  description: `State-machine module, or ${NAMED_LOGS_PACKAGE} for named logs; by default the key-value store.`,
});

/**
 * Returns the state-machine module that `given` names. Rejects with BAD_OPTION if there is no such file. `option` is
 * the flag's name, for the error message.
 */
export async function machineAt(option: string, given: string): Promise<MachineModule> {
  if (given === NAMED_LOGS_PACKAGE) return (await import('../../apps/logs/module.ts')).NAMED_LOGS;
  if (!existsSync(given)) throw badOption(`${option}: there is no file ${given}`);
  return { module: pathToFileURL(given) };
}
