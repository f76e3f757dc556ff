/** What commands do with `--peers`. It is loaded only then, because making certificates needs a large library. */

import { hostname } from 'node:os';
import { systemClock } from '../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../base/errors.ts';
import { type Logger, silentLogger } from '../base/log.ts';
import { randomHex } from '../base/random.ts';
import { periodicJob } from '../base/troubles/periodic-job.ts';
import { scribeKey } from '../core/messages.ts';
import { addressOf, isAnyHost, splitAddress } from '../net/address.ts';
import { waitForAddresses } from '../net/late-addresses.ts';
import type { Security } from '../net/security.ts';
import type { ScribeNode } from '../node/scribe/node.ts';
import { startAdminServer } from '../ops/admin/admin-server.ts';
import { NO_CLUSTER } from '../ops/bootstrap/asking.ts';
import { askAll, findCluster } from '../ops/bootstrap/finding.ts';
import { clusterAmong } from '../ops/bootstrap/forming.ts';
import { join, wantsToJoin } from '../ops/bootstrap/joining.ts';
import { ownPeer, peersAt } from '../ops/bootstrap/peers.ts';
import { Secret } from '../ops/bootstrap/secret.ts';
import { form, identityOf } from '../ops/bootstrap/volume.ts';
import { Waiting } from '../ops/bootstrap/waiting.ts';
import { newestConfiguration } from '../ops/operator/control/members.ts';
import type { ClusterFile } from '../ops/operator/files/cluster-file.ts';
import type { WorkerNode } from '../start-worker.ts';
import { toldToStop } from './lifetime.ts';
import { badOption } from './options/options.ts';
import type { ByPeers } from './options/peer-options.ts';

const WORKER_PORT = 7120;
const CHECK_MILLIS = 5000;

interface Addresses {
  readonly listen: string | undefined;
  readonly advertise: string | undefined;
  readonly admin: string | undefined;
}

/** What goes on beside a running server. When `ended` resolves, the server must stop: with an error, as a failure. */
interface Companion {
  readonly ended: Promise<unknown>;
  whyNotReady(): string | null;
  stop(): void;
}

/** The first process of a container ignores a signal that it does not handle, so this listens from the start. */
function beginWaiting(log: Logger) {
  const controller = new AbortController();
  const stop = (): void => controller.abort();
  const { signal } = controller;
  return { waiting: new Waiting(log, signal), signal, stopped: toldToStop().then(stop), stop };
}

const isAborted = (error: unknown): boolean => isScriptoriumError(error) && error.code === 'ABORTED';

/** Answers probes during `work`, so that a waiting pod is not killed, and says why it waits. Null: told to stop. */
async function withProbes<T>(admin: string | undefined, security: Security, waiting: Waiting, work: () => Promise<T>) {
  const whyNotReady = (): string => waiting.why ?? 'it asks its peers';
  const answers = {
    whyNotReady,
    status: () => ({ notReady: whyNotReady() }),
    metrics: () => '',
    cluster: () => Promise.reject(new Error(whyNotReady())),
  };
  const side = admin === undefined ? null : await startAdminServer({ ...splitAddress(admin), security, ...answers });
  try {
    return await work();
  } catch (error) {
    if (isAborted(error)) return null;
    throw error;
  } finally {
    await side?.close();
  }
}

/** Resolves when the directory is formatted, or with null if this process is told to stop before. */
export async function prepareScribe(
  given: ByPeers,
  settings: Addresses & { readonly directory: string; readonly allowBuffered: boolean },
  log: Logger,
) {
  const peers = peersAt(given.peers);
  const own = ownPeer(peers, settings.advertise ?? settings.listen, hostname());
  if ((settings.advertise ?? own.address) !== own.address) throw badOption('--advertise must be one of --peers');
  const { scribeId: id, address } = own;
  const { host, port } = splitAddress(address);
  const listen = splitAddress(settings.listen ?? addressOf(host.includes(':') ? '::' : '0.0.0.0', port));
  const secret = await Secret.read(given.secretFile);
  await waitForAddresses([settings.listen, settings.admin], log);
  const { waiting, signal, stopped, stop } = beginWaiting(log);
  const security = await secret.securityOf({ clusterId: NO_CLUSTER, role: 'scribe', id }, [host], silentLogger);
  const identity = await withProbes(settings.admin, security, waiting, async () => {
    const known = await identityOf(settings);
    if (known !== null) return known;
    await form({ ...settings, own, peers, listen, security, waiting, log });
    return await identityOf(settings);
  });
  if (identity === null) return null;
  const { clusterId } = identity;
  const accompany = (node: ScribeNode): Companion => {
    const joiner = new Waiting(log, signal);
    const joining = async (): Promise<void> => {
      if (!wantsToJoin(node.status())) return;
      const operator = await secret.securityOf({ clusterId, role: 'admin', id }, [], silentLogger);
      await join(() => node.status(), { clusterId, security: operator, scribes: given.peers, workers: [] }, joiner);
      if (node.status().state === 'ok') log.info({}, 'this scribe votes now');
    };
    const failure = (error: unknown): unknown => (isAborted(error) ? undefined : error);
    return {
      ended: Promise.race([stopped, joining().then(() => stopped, failure)]),
      whyNotReady: () => (wantsToJoin(node.status()) ? joiner.why : null),
      stop,
    };
  };
  const tls = await secret.securityOf({ clusterId, role: 'scribe', id }, [host], log);
  // With the id from --peers, the volume of another pod is refused.
  return { node: { identity: { clusterId, scribeId: id }, ...listen, advertise: address, tls }, accompany };
}

/** Two pods may have the same name, one after the other or in different namespaces. */
export const newWorkerId = (): string =>
  `${hostname()
    .replace(/\..*|[^\w-]/g, '')
    .slice(-40)}-${randomHex(2)}`;

interface WorkerSettings extends Addresses {
  readonly id: string;
  readonly archive: string | undefined;
  readonly startEmptyBeside: readonly string[];
}

/** Resolves when there is a cluster, or with null if this process is told to stop before. */
export async function prepareWorker(given: ByPeers, settings: WorkerSettings, log: Logger) {
  const { id, archive, startEmptyBeside } = settings;
  const whyNotBegin =
    archive === undefined
      ? undefined
      : async () => (await import('../ops/bootstrap/earlier-clusters.ts')).whyNotEmptyStart(archive, startEmptyBeside);
  const peers = peersAt(given.peers);
  const secret = await Secret.read(given.secretFile);
  await waitForAddresses([settings.admin], log);
  const { waiting, stopped } = beginWaiting(log);
  const asking = await secret.securityOf({ clusterId: NO_CLUSTER, role: 'worker', id }, [], silentLogger);
  const found = await withProbes(settings.admin, asking, waiting, () =>
    findCluster({ peers, secret, security: asking, waiting, whyNotBegin }),
  );
  if (found === null) return null;
  const { clusterId, localHost } = found;
  const listen = settings.listen ?? addressOf(localHost.includes(':') ? '::' : '0.0.0.0', WORKER_PORT);
  const { host, port } = splitAddress(listen);
  const advertise = settings.advertise ?? (isAnyHost(host) ? addressOf(localHost, port) : listen);
  const security = await secret.securityOf({ clusterId, role: 'worker', id }, [splitAddress(advertise).host], log);
  const accompany = (node: WorkerNode): Companion => {
    let fail: (error: unknown) => void = () => {};
    const failed = new Promise((resolve) => {
      fail = resolve;
    });
    const check = async (): Promise<void> => {
      if (node.whyNotReady() === null || node.status().links?.peers.some(({ key }) => key.startsWith(scribeKey(''))))
        return;
      const answers = await askAll(peers, asking);
      if (answers.every((answer) => answer.kind === 'formatted' && answer.clusterId !== clusterId))
        fail(
          new ScriptoriumError(
            'WRONG_CLUSTER',
            `no volume of cluster ${clusterId} is left, and the scribes have formed a new one; start this worker again`,
          ),
        );
    };
    const task = periodicJob(node.troubles, 'it cannot ask its peers for their cluster', CHECK_MILLIS, check);
    return { ended: Promise.race([stopped, failed]), whyNotReady: () => null, stop: () => task.stop() };
  };
  return { known: { clusterId, scribes: given.peers }, listen, advertise, security, accompany };
}

/** Asks the peers once for their cluster. Rejects with UNREACHABLE, and says why, if they have none. */
export async function askForCluster({ peers, secretFile }: ByPeers, id: string) {
  const secret = await Secret.read(secretFile);
  const securityIn = (clusterId: string) => secret.securityOf({ clusterId, role: 'client', id }, [], silentLogger);
  const clusterId = clusterAmong(await askAll(peersAt(peers), await securityIn(NO_CLUSTER)));
  if (typeof clusterId !== 'string') throw new ScriptoriumError('UNREACHABLE', clusterId.why);
  const { scribes = [] } =
    (await newestConfiguration(peers, { clusterId, security: await securityIn(clusterId) })) ?? {};
  if (scribes.length === 0) throw new ScriptoriumError('UNREACHABLE', 'no scribe that answers knows the members');
  const cluster: ClusterFile = {
    schema: 1,
    clusterId,
    createdMillis: systemClock.wallMillis(),
    scribes,
    contacts: peers,
  };
  return { secret, cluster };
}
