/**
 * Starts the servers of the commands `scribe`, `worker` and `node`, which find or form their cluster from the addresses
 * of the peers. The work is done in embed/by-peers.ts; this file adds the handling of signals, and answers health probes
 * while the process waits for its peers.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Logger } from '../base/log.ts';
import { type Plan, Servers } from '../embed/by-peers.ts';
import { waitForAddresses } from '../net/late-addresses.ts';
import { Secret } from '../net/tls/secret.ts';
import { type AdminPort, loadAdminPort } from './admin-port.ts';
import { orStop, serve, waitForStopSignal } from './lifetime.ts';
import { badOption } from './options/options.ts';

/** The flag for each option, so that error messages name what the user has typed. */
const NAMES = {
  directory: '--dir',
  listen: '--listen',
  peers: '--peers',
  peerCount: '--peer-count',
  secret: '--secret-file',
  tls: '--tls',
  insecure: '--insecure',
  startEmptyBeside: '--start-empty-beside',
};

/**
 * The command-line settings that this file needs. Two flags give the address at which peers reach this process:
 * `--address` in `scriptorium node`, and `--advertise` in `scriptorium scribe` and `scriptorium worker`.
 */
type Given = Pick<Plan, 'peers' | 'peerCount' | 'listen' | 'tls' | 'insecure'> &
  Readonly<Record<'secretFile' | 'previousSecretFile' | 'admin', string | undefined>> &
  ({ readonly address: string | undefined } | { readonly advertise: string | undefined });

/**
 * Starts the servers in `roles`, and resolves once they run. If a stop signal arrives before that, stops them and
 * resolves with null.
 *
 * The promise `ended` in the result resolves on a stop signal, or with the error of a server that has failed.
 * Pass `ended` to `serve` (lifetime.ts).
 */
export async function startByPeers(
  given: Given,
  roles: Pick<Plan, 'scribe' | 'worker'>,
  log: Logger,
): Promise<{ readonly servers: Servers; readonly ended: Promise<unknown> } | null> {
  const { peers, listen, secretFile, previousSecretFile, admin } = given;
  if (secretFile === undefined && previousSecretFile !== undefined)
    throw badOption('--previous-secret-file needs --secret-file');
  const [name, address] = 'address' in given ? ['--address', given.address] : ['--advertise', given.advertise];
  const secret = secretFile === undefined ? null : await Secret.read(secretFile, previousSecretFile);
  await waitForAddresses([listen, admin], log);
  const adminPort = await loadAdminPort(admin);
  // In a container this process may be PID 1, for which Linux drops every signal that has no handler. So install the
  // handlers now, or nothing could interrupt the wait for the peers.
  const stopSignal = waitForStopSignal();
  const servers = await Servers.start({
    ...roles,
    address,
    listen,
    peers,
    peerCount: given.peerCount,
    secret,
    tls: given.tls ?? (secret === null ? certificatesIn(roles.scribe?.directory) : undefined),
    insecure: given.insecure,
    names: { ...NAMES, address: name },
    log,
  });
  const stop = () => servers.stop();
  const ended = Promise.race([stopSignal, servers.failed]);
  const hasStarted = Promise.race([
    ended.then(() => false),
    servers.started.then(
      () => true,
      () => false,
    ),
  ]);
  if (await orStop(withProbes(adminPort, servers, hasStarted), stop)) return { servers, ended };
  await serve(ended, stop);
  return null;
}

/** Throws BAD_OPTION unless a separate scribe or worker has its peers. Only a node can be a cluster by itself. */
export function requirePeers({ peers }: Pick<Given, 'peers'>): void {
  if (peers.length === 0) throw badOption('--peers is needed: give the addresses of all scribes');
}

/** Returns the folder `tls` in a scribe's directory, if that folder has certificates. */
function certificatesIn(directory: string | undefined): string | undefined {
  if (directory === undefined) return undefined;
  const tls = join(directory, 'tls');
  return ['tls.crt', 'scribe'].some((name) => existsSync(join(tls, name))) ? tls : undefined;
}

/**
 * Serves the admin port until `work` settles. This keeps Kubernetes from killing a pod that is waiting for its peers,
 * and lets the readiness probe report what the pod is waiting for.
 */
async function withProbes<T>(admin: AdminPort | null, servers: Servers, work: Promise<T>): Promise<T> {
  if (admin === null) return await work;
  const whyNotReady = (): string => servers.whyNotReady() ?? 'it is starting';
  const adminServer = await admin.open(servers.security, { ...admin.adapters.adminOfNode(servers), whyNotReady });
  return await work.finally(() => adminServer.close());
}
