/**
 * The options that tell commands such as `status` and `log` where a running cluster is, and the functions that turn
 * these options into addresses and credentials. A cluster is named by its peers or by a cluster file
 * (`clusterOptions`). These commands can also do with the addresses of workers alone.
 */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { ScriptoriumError } from '../../base/errors.ts';
import { expandNames } from '../../net/name-lookup.ts';
import { ANYBODY, firstCluster } from '../../net/rpc/status-queries.ts';
import { openSecurity } from '../../net/security.ts';
import type { Secret } from '../../net/tls/secret.ts';
import { tunnels } from '../../net/tunnels.ts';
import type { Contacts } from '../../ops/operator/control/members.ts';
import { type ClusterFile, contactsOf } from '../../ops/operator/files/cluster-file.ts';
import {
  answered,
  type ClusterContacts,
  type ClusterStatus,
  ClusterWatch,
} from '../../ops/operator/monitor/cluster-status.ts';
import { addresses } from './options.ts';
import { type ClusterAccess, clusterOptions, findCertificates, isClusterGiven, readCluster } from './shared.ts';

export const clusterContacts = {
  ...clusterOptions,
  workers: addresses({ description: 'Addresses of workers to ask, in addition to those that the scribes know.' }),
};

/** The lifetime of a temporary certificate. The longest run of `bench`, `tune` or `stress` takes a day. */
const TEMPORARY_DAYS = 2;

interface Known {
  readonly contacts: ClusterContacts;
  /** The cluster file; null if only the addresses of workers were given. */
  readonly file: ClusterFile | null;
  readonly secret?: Secret | undefined;
}

/** Returns the addresses and credentials for the cluster that the options name, by default `./data/cluster.json`. */
export async function contactsIn(settings: ClusterAccess & Pick<Contacts, 'workers'>): Promise<Known> {
  const { tls } = settings;
  const workers = await expandNames(settings.workers);
  if (!isClusterGiven(settings) && workers.length > 0) {
    const security = tls === undefined ? undefined : (await openSecurity(tls)).security;
    return { contacts: { access: firstCluster(security), scribes: [], workers }, file: null };
  }
  const { file, access, secret } = await readCluster(settings);
  return { contacts: { access, scribes: contactsOf(file), workers }, file, secret };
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
  settings: ClusterAccess & Pick<Contacts, 'workers'>,
): Promise<{ readonly contacts: Contacts; readonly tls: string | undefined }> {
  const { contacts, secret } = await contactsIn(settings);
  assertReached(await new ClusterWatch().pollShard(contacts));
  const { access = ANYBODY, ...addressed } = contacts;
  const certificates =
    secret === undefined
      ? findCertificates(settings.tls, settings.cluster && dirname(settings.cluster))
      : await temporaryCertificate(secret, access.clusterId);
  return { contacts: { ...access, ...addressed }, tls: certificates ?? undefined };
}

/** Writes an operator's certificate into a private directory that is removed at exit, and returns the directory. */
async function temporaryCertificate(secret: Secret, clusterId: string): Promise<string> {
  const { writeCertificate } = await import('../../ops/operator/pki/certificates.ts');
  const directory = mkdtempSync(join(tmpdir(), 'scriptorium-tls-'));
  process.once('exit', () => rmSync(directory, { recursive: true, force: true }));
  const name = { clusterId, role: 'admin', id: 'operator' } as const;
  await writeCertificate(directory, await secret.issue({ name, hosts: [], days: TEMPORARY_DAYS }));
  return directory;
}
