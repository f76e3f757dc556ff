/**
 * The options that tell commands such as `status` and `log` where a running cluster is, and the functions that turn
 * these options into addresses and credentials. A cluster is named by a cluster file, by peers and a secret, or by
 * addresses.
 */

import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import { ScriptoriumError } from '../../base/errors.ts';
import { expandNames } from '../../net/name-lookup.ts';
import { ANYBODY, firstCluster } from '../../net/rpc/status-queries.ts';
import { openSecurity } from '../../net/security.ts';
import { tunnels } from '../../net/tunnels.ts';
import type { Contacts } from '../../ops/operator/control/members.ts';
import { type ClusterFile, contactsOf } from '../../ops/operator/files/cluster-file.ts';
import {
  answered,
  type ClusterContacts,
  type ClusterStatus,
  ClusterWatch,
} from '../../ops/operator/monitor/cluster-status.ts';
import { addresses, filePath, type Settings } from './options.ts';
import {
  accessOptions,
  type ClusterAccess,
  DEFAULT_CLUSTER_FILE,
  findCertificates,
  isClusterGiven,
  readCluster,
} from './shared.ts';

/** Where `fleet up` writes the cluster file by default. A fleet is a cluster that `fleet up` has installed over ssh. */
export const FLEET_CLUSTER_FILE = './fleet/cluster.json';

export const clusterContacts = {
  cluster: filePath({
    description: `Cluster file, which lists the scribes; by default ${DEFAULT_CLUSTER_FILE} if no address is given.`,
  }),
  scribes: addresses({ description: 'Addresses of scribes to ask, if there is no cluster file.' }),
  workers: addresses({ description: 'Addresses of workers to ask, in addition to those that the scribes know.' }),
  ...accessOptions,
};

interface Known {
  readonly contacts: ClusterContacts;
  /** The cluster file; null if addresses were given instead. */
  readonly file: ClusterFile | null;
}

/** Returns the addresses and credentials for the cluster that the options name, by default `./data/cluster.json`. */
export async function contactsIn(settings: ClusterAccess & Pick<Contacts, 'scribes' | 'workers'>): Promise<Known> {
  const { tls } = settings;
  const scribes = await expandNames(settings.scribes);
  const workers = await expandNames(settings.workers);
  if (!isClusterGiven(settings) && scribes.length + workers.length > 0) {
    const security = tls === undefined ? undefined : (await openSecurity(tls)).security;
    return { contacts: { access: firstCluster(security), scribes, workers }, file: null };
  }
  if (!isClusterGiven(settings) && !existsSync(DEFAULT_CLUSTER_FILE)) {
    const remedy = existsSync(FLEET_CLUSTER_FILE)
      ? `to reach the fleet, add --cluster ${FLEET_CLUSTER_FILE}`
      : 'add --cluster DIR/cluster.json, where DIR is the --dir of `dev` or `init`, or add --peers and --secret-file';
    throw new ScriptoriumError('BAD_OPTION', `there is no ${DEFAULT_CLUSTER_FILE}; ${remedy}`);
  }
  const { file, access } = await readCluster(settings);
  return { contacts: { access, scribes: [...contactsOf(file), ...scribes], workers }, file };
}

/**
 * Throws if no server has answered with its status. The error gives the reason for each address. If a server refused
 * the connection, for example because of a certificate, the error has the code of that refusal, and otherwise the code
 * UNREACHABLE.
 */
export function assertReached({ scribes, workers, brokenLinks }: ClusterStatus): void {
  if (workers.length > 0 || scribes.some(answered)) return;
  const reasons = brokenLinks.map(({ address, why }) => `${address}: ${why}`).join('; ');
  const remedy = reasons.includes('certificate')
    ? '; give --tls with the directory of your certificate, or give --peers and --secret-file'
    : '';
  const refusal = brokenLinks.find((link) => link.refusal !== undefined)?.refusal;
  if (refusal !== undefined) throw new ScriptoriumError(refusal, `no server admits this command: ${reasons}${remedy}`);
  const tunnelled =
    '; the connections went through ssh: if `fleet status` shows the servers, set `AllowTcpForwarding yes` for sshd';
  throw new ScriptoriumError('UNREACHABLE', `no server answers at ${reasons}${tunnels.size > 0 ? tunnelled : remedy}`);
}

/**
 * Checks that a running cluster answers, and returns its addresses and the directory with the user's certificate, if
 * any. `bench`, `tune` and `stress` need that directory to connect clients of their own.
 */
export async function reachCluster(
  settings: Pick<Settings<typeof clusterContacts>, 'cluster' | 'workers' | 'tls'>,
): Promise<{ readonly contacts: Contacts; readonly tls: string | undefined }> {
  const { contacts } = await contactsIn({ ...settings, scribes: [] });
  assertReached(await new ClusterWatch().poll(contacts));
  const { access = ANYBODY, ...addressed } = contacts;
  const certificates = findCertificates(settings.tls, settings.cluster && dirname(settings.cluster));
  return { contacts: { ...access, ...addressed }, tls: certificates ?? undefined };
}
