/** Options of the commands that look at a running cluster: where its servers are. */

import { openSecurity } from '../../net/security.ts';
import { type ClusterFile, contactsOf, readClusterFile } from '../../operator/files/cluster-file.ts';
import type { ClusterContacts } from '../../operator/monitor/cluster-status.ts';
import { ANYBODY } from '../../rpc/status-queries.ts';
import { addresses, path, type Settings } from './options.ts';
import { readAccess, tls } from './shared.ts';

const DEFAULT_CLUSTER_FILE = './data/cluster.json';

export const clusterContacts = {
  cluster: path({
    description: `Cluster file: where the scribes are; without any address ${DEFAULT_CLUSTER_FILE}.`,
    defaultValue: undefined,
  }),
  scribes: addresses({ description: 'Scribes to ask, where there is no cluster file.' }),
  workers: addresses({ description: 'Workers to ask, besides those that the scribes know.' }),
  tls,
};

interface Known {
  readonly contacts: ClusterContacts;
  /** The cluster file; null if addresses were given instead. */
  readonly file: ClusterFile | null;
}

export async function contactsIn({ cluster, scribes, workers, tls }: Settings<typeof clusterContacts>): Promise<Known> {
  const path = cluster ?? (scribes.length + workers.length === 0 ? DEFAULT_CLUSTER_FILE : undefined);
  if (path === undefined) {
    const security = tls === undefined ? undefined : (await openSecurity(tls)).security;
    return { contacts: { access: { ...ANYBODY, security }, scribes, workers }, file: null };
  }
  const file = await readClusterFile(path);
  return {
    contacts: { access: await readAccess({ cluster: path, tls }), scribes: [...contactsOf(file), ...scribes], workers },
    file,
  };
}
