/** Command line options that several commands share, and the functions that read the cluster file and certificates. */

import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { type Access, openSecurity } from '../../net/security.ts';
import type { Secret } from '../../net/tls/secret.ts';
import type { Contacts } from '../../ops/operator/control/members.ts';
import { type ClusterFile, contactsOf, readClusterFile } from '../../ops/operator/files/cluster-file.ts';
import { note, printable } from '../output.ts';
import { address, addresses, badOption, choice, filePath, integer, toggle } from './options.ts';
import { peerOptions } from './peer-options.ts';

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

export const json = toggle({ description: 'Print JSON for scripts.' });

/** The cluster file of a command that needs a cluster and was given none. `dev` writes it there by default. */
export const DEFAULT_CLUSTER_FILE = './data/cluster.json';
/** Where `fleet up` writes the cluster file by default. A fleet is a cluster that `fleet up` has installed over ssh. */
export const FLEET_CLUSTER_FILE = './fleet/cluster.json';

/**
 * The two ways in which every command names a cluster: `--peers`, with `--secret-file` or `--tls` unless the cluster
 * has no certificates, or `--cluster`.
 */
export const clusterOptions = {
  ...peerOptions,
  cluster: filePath({
    description:
      'Cluster file, in place of --peers, as `dev`, a lone node, `fleet up` and `certificate from-secret` write it.',
  }),
};

export const workers = addresses({
  description: 'Addresses of workers to ask, in case no scribe answers.',
});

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

/** Returns whether the cluster is named by its peers. Throws BAD_OPTION if the two ways to name a cluster are mixed. */
function isByPeers(settings: ClusterAccess): boolean {
  const { cluster: file, peers = [], secretFile, previousSecretFile, tls } = settings;
  if (secretFile === undefined && previousSecretFile !== undefined)
    throw badOption('--previous-secret-file needs --secret-file');
  if (peers.length > 0 && file !== undefined) throw badOption('--cluster cannot be combined with --peers');
  if (secretFile !== undefined && tls !== undefined) throw badOption('--secret-file cannot be combined with --tls');
  if (secretFile !== undefined && peers.length === 0) throw badOption('--secret-file requires --peers');
  return peers.length > 0;
}

/** Reads `--secret-file` and `--previous-secret-file`. Returns undefined if there is no secret. */
async function readSecret({ secretFile, previousSecretFile }: ClusterAccess): Promise<Secret | undefined> {
  if (secretFile === undefined) return undefined;
  return await (await import('../../net/tls/secret.ts')).Secret.read(secretFile, previousSecretFile);
}

interface Reached {
  readonly file: ClusterFile;
  readonly access: Access;
  /** The secret in `--secret-file`, if that option is given. */
  readonly secret?: Secret | undefined;
}

/**
 * Returns the contents of the cluster file, and the credentials for the cluster. With `--peers` there is no such file,
 * so the same information is fetched from the peers. The credentials stay open until the process exits.
 */
export async function readCluster(settings: ClusterAccess): Promise<Reached> {
  const { cluster: path = DEFAULT_CLUSTER_FILE, tls, peers = [] } = settings;
  if (isByPeers(settings)) {
    const secret = await readSecret(settings);
    const { askForCluster } = await import('../../ops/bootstrap/reach-cluster.ts');
    return { secret, ...(await askForCluster(peers, secret ?? (await openSecurity(tls)).security, '--peers')) };
  }
  if (settings.cluster === undefined && !existsSync(path)) {
    const remedy = existsSync(FLEET_CLUSTER_FILE)
      ? `to reach the fleet, add --cluster ${FLEET_CLUSTER_FILE}`
      : 'add --peers, with --secret-file or --tls, or add --cluster DIR/cluster.json, where DIR is the --dir of `dev`';
    throw badOption(`there is no ${path}; ${remedy}`);
  }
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
