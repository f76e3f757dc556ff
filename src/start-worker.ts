/**
 * Starts a worker together with the services that come with this package, such as named logs, timers and the archive.
 * The worker itself (src/node) does not depend on those services, so they are plugged in here. Each is imported
 * dynamically, so that a program loads only the services that it uses.
 */

import { hostname } from 'node:os';
import { FIRST_FREE_KIND } from './apps/kinds.ts';
import type { LogsStatus } from './apps/logs/server/status.ts';
import type { Receiving } from './apps/typed/deliveries/options.ts';
import type { TimersStatus } from './apps/typed/timers/status.ts';
import { docsOfError } from './base/errors.ts';
import { silentLogger } from './base/log.ts';
import { ANYTHING, BOOLEAN, checkArgument, integer, nested, OBJECT, optionsCheck, TEXT } from './base/options.ts';
import { lazily } from './base/shortage.ts';
import { MAX_ID_LENGTH, MAX_SCRIBES } from './core/limits.ts';
import { addressOf } from './net/address.ts';
import type { BuiltInServiceFactory, Demand, LazyService } from './node/worker/built-in-service.ts';
import type { WorkerNode, WorkerOverrides } from './node/worker/node.ts';
import { type BareWorkerOptions, WORKER_RULES, type WorkerSettings } from './node/worker/options.ts';
import type { ArchiveOptions } from './ops/archive/service/open.ts';
import { MAX_RETENTION_DAYS } from './wire/configuration.ts';
import { ANY_CLUSTER } from './wire/handshake.ts';

const MODULES = {
  typedServices: lazily(() => import('./apps/typed/server/services.ts')),
  rollback: lazily(() => import('./apps/typed/rollback/service.ts')),
  commands: lazily(() => import('./apps/typed/server/commands.ts')),
  telemetry: lazily(() => import('./apps/typed/telemetry/service.ts')),
  logs: lazily(() => import('./apps/logs/server/server.ts')),
  archiver: lazily(() => import('./ops/archive/service/archiver.ts')),
  placement: lazily(() => import('./apps/placement/service.ts')),
  worker: lazily(() => import('./node/worker/node.ts')),
};

const importDeliveries = lazily(() => import('./apps/typed/deliveries/service.ts'));

/** @internal Imports the modules that every typed machine needs, so that no later shortage can hold up the start. */
export async function importWorker(): Promise<void> {
  for (const name of ['typedServices', 'commands', 'telemetry', 'placement', 'worker'] as const) await MODULES[name]();
}

/** A typed machine contains named logs, but many never use them. */
const DEMAND_FOR_LOGS: Demand = {
  takes: (query) => query[0]! < FIRST_FREE_KIND,
  storesDataBlobs: true,
  stats: { count: 0, bytes: 0, largest: [], busiest: [] } satisfies LogsStatus,
};

const NO_TIMERS: TimersStatus = {
  pending: 0,
  nextMillis: null,
  failed: 0,
  lastFailure: null,
  lateMillis: 0,
  firingError: null,
};

const BUILT_IN_SERVICES: Readonly<Record<string, LazyService>> = {
  queries: { load: async () => (await MODULES.typedServices()).queriesService },
  rollback: { load: async () => (await MODULES.rollback()).rollbackService, onDemand: {} },
  expiry: { load: async () => (await MODULES.typedServices()).expiryService, onDemand: {} },
  timers: { load: async () => (await MODULES.typedServices()).timersService, onDemand: { stats: NO_TIMERS } },
  commands: { load: async () => (await MODULES.commands()).commandsService },
  telemetry: { load: async () => (await MODULES.telemetry()).telemetryService },
};

/** All options of a worker, including the options of the built-in services. */
export interface WorkerNodeOptions extends BareWorkerOptions {
  /**
   * A copy of the cluster's history in an S3 bucket or a folder, which the leader keeps up to date about once a second.
   * @example const archive = { url: 's3://backups/orders', keyFile: '/secret/archive.key', retentionDays: 30 };
   * @defaultValue none, unless the cluster's configuration already names an archive
   */
  readonly archive?: ArchiveOptions | undefined;
  /**
   * For tests: the thresholds at which named logs flush their records from memory to data blobs.
   * @internal
   */
  readonly flushing?: { readonly flushBytes?: number; readonly flushMillis?: number } | undefined;
  /**
   * For a shard of a named machine: its place in the machine, and the events of other machines that it receives.
   * @internal
   */
  readonly receiving?: Receiving | undefined;
}

const checkArchive = optionsCheck<ArchiveOptions>({
  url: TEXT,
  keyFile: TEXT,
  retentionDays: integer(1, MAX_RETENTION_DAYS),
  tiering: BOOLEAN,
  readOnly: BOOLEAN,
});
/** @internal */
export const ARCHIVE = nested(checkArchive);
const RULES = { ...WORKER_RULES, archive: ARCHIVE, flushing: OBJECT, receiving: OBJECT };
const checkOptions = optionsCheck<WorkerNodeOptions>(RULES);
const checkIdleOptions = optionsCheck<WorkerNodeOptions>({ ...RULES, machine: ANYTHING });

/** The options of `launchWorker`: the public options, and internal settings that only this package may pass. */
export type LaunchOptions = WorkerSettings & Omit<WorkerNodeOptions, keyof WorkerSettings>;

/**
 * @internal Rejects with BAD_OPTION if the archive options are wrong. A node calls this before it waits for its peers,
 * which can take long. The user thus sees a mistake at once, and not only when the node starts its worker.
 */
export async function checkArchiveOptions(options: ArchiveOptions | undefined): Promise<void> {
  await archiveService(options);
}

/**
 * Returns the archive service. If there are options, the service is loaded now, so that a wrong option fails the start.
 * Otherwise it is loaded on demand, and runs only while the cluster's configuration names an archive.
 */
async function archiveService(options: ArchiveOptions = {}): Promise<BuiltInServiceFactory | LazyService> {
  const load = async () => await (await MODULES.archiver()).archiverWith(options);
  if (Object.values(options).some((value) => value !== undefined)) return await load();
  return { load, isWanted: ({ archive }) => archive !== undefined };
}

/**
 * Starts a worker with the built-in services. `startWorker`, the command line, embedded nodes and test clusters use it.
 */
export async function launchWorker(options: LaunchOptions, overrides?: WorkerOverrides): Promise<WorkerNode> {
  (options.machine === null ? checkIdleOptions : checkOptions)(options);
  const { memoryBytes, version } = Object(options.machine) as Partial<Record<'memoryBytes' | 'version', number>>;
  const logs: LazyService = {
    load: async () => (await MODULES.logs()).logsServiceWith(options.flushing),
    // Only a built-in state machine, such as the named logs themselves, has a version.
    ...(version === undefined && { onDemand: DEMAND_FOR_LOGS }),
  };
  const { receiving } = options;
  const deliveries = receiving && { deliveries: (await importDeliveries()).deliveriesServiceWith(receiving) };
  const place = {
    ...(receiving && { position: receiving.position, shards: receiving.shards }),
    ...(memoryBytes !== undefined && { memoryBytes }),
  };
  const placement: LazyService = {
    async load() {
      const { placementService } = await MODULES.placement();
      return (worker) => placementService(worker, place);
    },
  };
  const services = {
    logs,
    placement,
    ...BUILT_IN_SERVICES,
    ...deliveries,
    archive: await archiveService(options.archive),
  };
  // Import the worker only when it is needed. A program that uses only the client also loads this file, through the
  // package's entry point. Such a program may be bundled, and the worker's thread pool fails to load in a bundle.
  const { WorkerNode } = await MODULES.worker();
  return await WorkerNode.launch(services, options, overrides);
}

/** Starts a worker that the program may call itself. Calls of new and revised handlers wait for the deploy. */
async function launchForProgram(options: LaunchOptions, stopped?: () => void): Promise<WorkerNode> {
  checkOptions(options); // a program cannot start an idle worker
  let codeCheck: { stop(): void } | undefined;
  const onStopped = (): void => {
    codeCheck?.stop();
    stopped?.();
  };
  const worker = await launchWorker(options, { onStopped });
  // Only a typed state machine requires this service.
  if (!worker.requiredServices.includes('commands')) return worker;
  try {
    codeCheck = (await import('./embed/worker-code-check.ts')).addCodeCheck(worker);
  } catch (error) {
    await worker.kill();
    throw error;
  }
  return worker;
}

/** Names a cluster by its peers, as the options of `startNode` do. */
export interface ClusterPeers {
  /** The addresses of all nodes that have a scribe, as `host:port`. */
  readonly peers: readonly string[];
  /**
   * The cluster's secret.
   * @defaultValue none, for a cluster that has no certificates, or has them from an authority (the option `tls`)
   */
  readonly secret?: string | Uint8Array | undefined;
  /**
   * The old secret, which is accepted too while the secret is being changed.
   * @defaultValue none
   */
  readonly previousSecret?: string | Uint8Array | undefined;
  /**
   * The number of voters, if `peers` is one DNS name that has an address for each scribe.
   * @defaultValue none
   */
  readonly peerCount?: number | undefined;
}

/** Options of `startWorker`. */
export interface StartWorkerOptions extends Omit<WorkerNodeOptions, 'clusterId' | 'scribes' | 'workerId' | 'host'> {
  /**
   * The name by which operators know the worker: letters, digits, `.`, `_`, `-`. With `tls`, it must match the name in
   * the certificate.
   * @defaultValue the name of this host and the port, such as `web-1-7120`; with `tls`, the name in the certificate
   */
  readonly workerId?: string;
  /**
   * Address to listen on. An address other than loopback requires `tls` or `insecure`.
   * @defaultValue `127.0.0.1`
   */
  readonly host?: string;
  /**
   * The ids of earlier clusters whose data `archive` holds, to confirm a new, empty cluster.
   * @defaultValue none
   */
  readonly startEmptyBeside?: readonly string[];
}

const checkPeers = optionsCheck<ClusterPeers>({
  peers: WORKER_RULES.scribes,
  secret: ANYTHING,
  previousSecret: ANYTHING,
  peerCount: integer(1, MAX_SCRIBES),
});

/** How error messages spell the options of `startWorker`. */
const NAMES = {
  directory: 'directory',
  address: 'advertise',
  listen: 'host',
  peers: 'peers',
  peerCount: 'peerCount',
  secret: 'secret',
  tls: 'tls',
  insecure: 'insecure',
  startEmptyBeside: 'startEmptyBeside',
};

/** Waits until the peers have formed a cluster, and starts a worker in it. */
async function startAmong(cluster: ClusterPeers, options: StartWorkerOptions, defaultId: string): Promise<WorkerNode> {
  checkPeers(cluster, 'cluster');
  const { startEmptyBeside = [], ...own } = options;
  const { host = '127.0.0.1', port, advertise, tls, insecure, logger: log = silentLogger } = own;
  checkOptions({ ...own, host, workerId: defaultId, clusterId: ANY_CLUSTER, scribes: cluster.peers });
  await checkArchiveOptions(own.archive);
  const { Servers } = await import('./embed/by-peers.ts');
  const { Secret } = await import('./net/tls/secret.ts');
  const onStopped = (): void => void servers.stop().catch(() => {});
  const servers = await Servers.start({
    address: advertise,
    listen: addressOf(host, port),
    peers: cluster.peers,
    peerCount: cluster.peerCount,
    secret: cluster.secret === undefined ? null : await Secret.from(cluster.secret, cluster.previousSecret),
    tls,
    insecure,
    scribe: null,
    worker: {
      id: own.workerId ?? (tls === undefined ? defaultId : undefined),
      archive: own.archive?.url,
      startEmptyBeside,
      start: (place) => launchForProgram({ ...own, ...place, ...(port === 0 && { advertise }) }, onStopped),
    },
    names: NAMES,
    log,
  });
  void servers.failed.then((error) =>
    log.error({ error: String(error), ...docsOfError(error) }, 'this worker cannot continue'),
  );
  await servers.started.catch((error: unknown) => servers.stop().finally(() => Promise.reject(error)));
  return servers.worker!;
}

/** The default worker id is the host name followed by the port. This limit leaves room for the port. */
const MAX_HOST_CHARACTERS = MAX_ID_LENGTH - ':65535'.length;

/**
 * Starts a worker in the calling thread, for a cluster whose scribes run elsewhere. The worker shares your event loop,
 * so it can run your own `services` or an engine. If you need neither, prefer `startNode`, which has its own thread and
 * also forms the cluster.
 *
 * Resolves when the state machine is loaded and the port is listening. It first waits until the scribes
 * have formed their cluster, and tells `logger` what it waits for. Use the worker's `ready` to wait for a leader. A
 * call that is made before the worker is ready waits, up to its deadline.
 * @param cluster - The peers and their secret.
 * @example
 *   const machine = { module: new URL('./seats.js', import.meta.url) };
 *   await startWorker({ peers: ['127.0.0.1:7101'] }, { port: 7120, machine });
 * @throws BAD_OPTION, BAD_CERTIFICATE, PORT_IN_USE, ADDRESS_UNAVAILABLE,
 * NOT_BUILT; STATE_MACHINE_FAILED if the module cannot be loaded.
 */
export async function startWorker(cluster: ClusterPeers, options: StartWorkerOptions): Promise<WorkerNode> {
  checkArgument('cluster', cluster, { ...OBJECT, expected: '{ peers, secret }' });
  checkArgument('options', options, OBJECT);
  const hostName = hostname()
    .replaceAll(/[^\w.-]/g, '')
    .slice(0, MAX_HOST_CHARACTERS);
  return await startAmong(cluster, options, `${hostName}-${options.port}`);
}
