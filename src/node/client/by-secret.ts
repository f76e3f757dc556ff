/**
 * Sets up TLS for a client that was given the cluster's secret instead of a certificate. From the secret, the client
 * can issue its own certificate. That certificate must contain the cluster's id, which the client may not know. So
 * before its first real connection, the client makes one TLS handshake only to read the id from a worker's certificate.
 */
import { once, setMaxListeners } from 'node:events';
import type { TLSSocket } from 'node:tls';
import { systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { silentLogger } from '../../base/log.ts';
import { randomHex } from '../../base/random.ts';
import { workerAt } from '../../net/address.ts';
import { openStream } from '../../net/links/transport/open-stream.ts';
import type { OpenedSecurity } from '../../net/security.ts';
import { nameIn } from '../../net/tls/certified-name.ts';
import type { Credentials } from '../../net/tls/credentials.ts';
import { explainTls, isAboutCertificates } from '../../net/tls/explain.ts';
import { Secret } from '../../net/tls/secret.ts';
import { ANY_CLUSTER } from '../../wire/handshake.ts';
import type { LeaderFinderOptions } from './leader-finder.ts';

export type ClientSecurity = OpenedSecurity & Pick<LeaderFinderOptions, 'beforeDial'>;

/**
 * Derives the client's credentials from the secret `given`. `wanted` is the expected cluster id. If it is omitted, the
 * client accepts the first cluster that answers, and from then on only that cluster. Rejects with BAD_OPTION.
 */
export async function openSecret(
  given: string | Uint8Array,
  wanted = ANY_CLUSTER,
  previous?: string | Uint8Array,
  role: 'client' | 'admin' = 'client',
): Promise<ClientSecurity> {
  const secret = await Secret.from(given, previous);
  const name = { clusterId: wanted, role, id: `${role}-${randomHex(4)}` } as const;
  const security = await secret.securityOf(name, [], silentLogger);
  const { credentials } = security;
  let certified: Promise<void> | null = null;
  const beforeDial = async (address: string, signal: AbortSignal): Promise<void> => {
    if (certified === null) {
      const clusterId = await clusterAt(address, credentials, signal);
      if (wanted !== ANY_CLUSTER && wanted !== clusterId)
        throw new ScriptoriumError(
          'WRONG_CLUSTER',
          `${address}: the worker belongs to cluster ${clusterId}, not to ${wanted}`,
        );
      certified ??= secret.renew(credentials, { ...name, clusterId }, []);
    }
    await certified;
    if (signal.aborted) throw new ScriptoriumError('UNREACHABLE', `${address}: no answer in time`);
  };
  return { security, release: () => secret.close(), beforeDial };
}

/**
 * Derives an admin's credentials for the cluster of the first of `workers` that answers. Rejects with BAD_OPTION,
 * BAD_CERTIFICATE or UNREACHABLE.
 */
export async function openAdminSecret(
  given: string | Uint8Array,
  workers: readonly string[],
  deadlineMillis: number,
): Promise<OpenedSecurity> {
  const { beforeDial, ...opened } = await openSecret(given, ANY_CLUSTER, undefined, 'admin');
  const asking = new AbortController();
  setMaxListeners(0, asking.signal);
  const cancel = systemClock.setTimer(deadlineMillis, () => asking.abort());
  try {
    await Promise.any(workers.map((address) => beforeDial!(address, asking.signal)));
    return opened;
  } catch (error) {
    opened.release();
    const errors: ScriptoriumError[] = (error as AggregateError).errors;
    throw (
      errors.find(({ code }) => code !== 'UNREACHABLE') ??
      new ScriptoriumError('UNREACHABLE', errors.map(({ message }) => message).join('; '))
    );
  } finally {
    cancel();
    asking.abort();
  }
}

/** Connects to the worker at `address`, and returns the cluster id in that worker's certificate. */
async function clusterAt(address: string, credentials: Credentials, signal: AbortSignal): Promise<string> {
  const socket = openStream(workerAt(address), credentials, false) as TLSSocket;
  socket.on('error', () => {}); // expected: the worker may reject a certificate that lacks the right cluster id
  try {
    await once(socket, 'secureConnect', { signal });
    const name = nameIn(socket.getPeerX509Certificate()!);
    if (name?.role !== 'worker' || name.clusterId === ANY_CLUSTER) throw new Error('the server there is not a worker');
    return name.clusterId;
  } catch (cause) {
    const code = isAboutCertificates(cause as Error) ? 'BAD_CERTIFICATE' : 'UNREACHABLE';
    const why = explainTls(cause as Error, credentials);
    throw new ScriptoriumError(code, `${address}: ${signal.aborted ? 'no answer in time' : why}`, { cause });
  } finally {
    socket.destroy();
  }
}
