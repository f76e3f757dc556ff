/** Starts the change feed for a caller who knows the cluster's peers, but not its id. */

import { ScriptoriumError } from '../../base/errors.ts';
import { silentLogger } from '../../base/log.ts';
import { randomHex } from '../../base/random.ts';
import { openSecurity } from '../../net/security.ts';
import { Secret } from '../../net/tls/secret.ts';
import {
  type CommittedCommand,
  type CommittedOptions,
  checkFeedOptions,
  readFeed,
} from '../operator/control/committed-commands.ts';
import { contactsOf } from '../operator/files/cluster-file.ts';
import { askForCluster } from './reach-cluster.ts';

/**
 * Implements `committedCommands` with the option `peers`. Even a live feed asks the peers only once: a wrong address
 * also gives UNREACHABLE, and waiting would hide that mistake.
 */
export async function* feedByPeers(
  peers: readonly string[],
  options: CommittedOptions,
): AsyncGenerator<CommittedCommand, void, undefined> {
  checkFeedOptions(options);
  if (options.signal?.aborted) return;
  const secret = options.secret === undefined ? null : await Secret.from(options.secret, options.previousSecret);
  const { security, release } = await openSecurity(options.tls);
  try {
    const found = await askForCluster(peers, secret ?? security).catch((error: unknown) => {
      if (!options.signal?.aborted) throw error;
    });
    if (found === undefined) return;
    const { clusterId } = found.file;
    if (options.clusterId !== undefined && options.clusterId !== clusterId)
      throw new ScriptoriumError(
        'WRONG_CLUSTER',
        `the peers belong to cluster ${clusterId}, not to ${options.clusterId}`,
      );
    const own = await secret?.securityOf({ clusterId, role: 'client', id: `client-${randomHex(4)}` }, [], silentLogger);
    yield* readFeed({ ...options, clusterId, scribes: contactsOf(found.file) }, own ?? security);
  } finally {
    secret?.close();
    release();
  }
}
