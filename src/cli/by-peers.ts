/** What servers do with `--peers`. It is loaded only then. */

import type { Logger } from '../base/log.ts';
import { type Plan, Servers } from '../embed/by-peers.ts';
import { splitAddress } from '../net/address.ts';
import { waitForAddresses } from '../net/late-addresses.ts';
import { Secret } from '../net/tls/secret.ts';
import { startAdminServer } from '../ops/admin/admin-server.ts';
import { adminOfNode } from '../ops/admin/nodes.ts';
import { orStop, serve, waitForStopSignal } from './lifetime.ts';

const NAMES = {
  directory: '--dir',
  listen: '--listen',
  peers: '--peers',
  secret: '--secret-file',
  startEmptyBeside: '--start-empty-beside',
};

type Given = Pick<Plan, 'peers' | 'listen'> &
  Readonly<Record<'secretFile' | 'admin', string | undefined>> &
  ({ readonly address: string | undefined } | { readonly advertise: string | undefined });

/** Resolves when the servers run, or with null if this process is told to stop before. `ended` is for `serve`. */
export async function startByPeers(
  given: Given,
  roles: Pick<Plan, 'scribe' | 'worker'>,
  log: Logger,
): Promise<{ readonly servers: Servers; readonly ended: Promise<unknown> } | null> {
  const { peers, listen, secretFile, admin } = given;
  const [name, address] = 'address' in given ? ['--address', given.address] : ['--advertise', given.advertise];
  const secret = secretFile === undefined ? null : await Secret.read(secretFile);
  await waitForAddresses([listen, admin], log);
  // The first process of a container ignores a signal that it does not handle, so this listens from the start.
  const told = waitForStopSignal();
  const servers = await Servers.start({
    ...roles,
    address,
    listen,
    peers,
    secret,
    names: { ...NAMES, address: name },
    log,
  });
  const stop = () => servers.stop();
  const ended = Promise.race([told, servers.failed]);
  const outcome = Promise.race([
    ended.then(() => false),
    servers.started.then(
      () => true,
      () => false,
    ),
  ]);
  if (await orStop(withProbes(admin, servers, outcome), stop)) return { servers, ended };
  await serve(ended, stop);
  return null;
}

/** Answers probes during `work`, so that a waiting pod is not killed, and says why it waits. */
async function withProbes<T>(admin: string | undefined, servers: Servers, work: Promise<T>): Promise<T> {
  if (admin === undefined) return await work;
  const whyNotReady = (): string => servers.whyNotReady() ?? 'it is starting';
  const side = await startAdminServer({
    ...splitAddress(admin),
    security: servers.security,
    ...adminOfNode(servers),
    whyNotReady,
  });
  return await work.finally(() => side.close());
}
