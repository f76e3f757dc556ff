/**
 * Starts a worker together with the services that come with this package, such as named logs, timers and the archive.
 * The worker itself (src/node) does not depend on those services, so they are plugged in here. Each is imported
 * dynamically, so that a program loads only the services that it uses.
 */

import { hostname } from 'node:os';
import { BOOLEAN, checkArgument, integer, nested, OBJECT, optionsCheck, rule, TEXT } from './base/options.ts';
import { MAX_ID_LENGTH } from './core/limits.ts';
import type { BuiltInServiceFactory, LazyService } from './node/worker/built-in-service.ts';
import type { WorkerNode, WorkerOverrides } from './node/worker/node.ts';
import { type BareWorkerOptions, WORKER_RULES, type WorkerSettings } from './node/worker/options.ts';
import type { ArchiveOptions } from './ops/archive/service/open.ts';
import { contactsOf, readClusterFile } from './ops/operator/files/cluster-file.ts';
import { MAX_RETENTION_DAYS } from './wire/configuration.ts';

const BUILT_IN_SERVICES: Readonly<Record<string, LazyService>> = {
  queries: { load: async () => (await import('./apps/typed/server/services.ts')).queriesService },
  rollback: { load: async () => (await import('./apps/typed/rollback/service.ts')).rollbackService },
  timers: { load: async () => (await import('./apps/typed/server/services.ts')).timersService },
  commands: { load: async () => (await import('./apps/typed/server/commands.ts')).commandsService },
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
const checkOptions = optionsCheck<WorkerNodeOptions>({ ...WORKER_RULES, archive: ARCHIVE, flushing: OBJECT });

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
  const load = async () => await (await import('./ops/archive/service/archiver.ts')).archiverWith(options);
  if (Object.values(options).some((value) => value !== undefined)) return await load();
  return { load, isWanted: ({ archive }) => archive !== undefined };
}

/**
 * Starts a worker with the built-in services. `startWorker`, the command line, embedded nodes and test clusters use it.
 */
export async function launchWorker(options: LaunchOptions, overrides?: WorkerOverrides): Promise<WorkerNode> {
  checkOptions(options);
  const logs = { load: async () => (await import('./apps/logs/server/server.ts')).logsServiceWith(options.flushing) };
  const services = { logs, ...BUILT_IN_SERVICES, archive: await archiveService(options.archive) };
  // Import the worker only when it is needed. A program that uses only the client also loads this file, through the
  // package's entry point. Such a program may be bundled, and the worker's thread pool fails to load in a bundle.
  const { WorkerNode } = await import('./node/worker/node.ts');
  return await WorkerNode.launch(services, options, overrides);
}

/** Where a worker finds its cluster, for a program that has no cluster file. */
export interface ClusterContacts {
  /** Id of the cluster: 32 hex digits. */
  readonly clusterId: string;
  /** Scribes to contact at startup, at least one, as `host:port`. Later, the configuration in the log applies. */
  readonly scribes: readonly string[];
}

/** Options of `startWorker`. */
export interface StartWorkerOptions extends Omit<WorkerNodeOptions, 'clusterId' | 'scribes' | 'workerId' | 'host'> {
  /**
   * The name by which operators know the worker: letters, digits, `.`, `_`, `-`. With `tls`, it must match the name in
   * the certificate.
   * @defaultValue the name of this host and the port, such as `web-1-7120`
   */
  readonly workerId?: string;
  /**
   * Address to listen on. An address other than loopback requires `tls` or `insecure`.
   * @defaultValue `127.0.0.1`
   */
  readonly host?: string;
}

const CLUSTER = rule(
  'the path of a cluster file, or { clusterId, scribes }',
  (value) => TEXT.accepts(value) || OBJECT.accepts(value),
);
const checkContacts = optionsCheck<ClusterContacts>({
  clusterId: WORKER_RULES.clusterId,
  scribes: WORKER_RULES.scribes,
});

async function contactsFor(cluster: string | ClusterContacts): Promise<ClusterContacts> {
  if (typeof cluster !== 'string') {
    checkContacts(cluster, 'cluster');
    return cluster;
  }
  const file = await readClusterFile(cluster);
  return { clusterId: file.clusterId, scribes: contactsOf(file) };
}

/** The default worker id is the host name followed by the port. This limit leaves room for the port. */
const MAX_HOST_CHARACTERS = MAX_ID_LENGTH - ':65535'.length;

/**
 * Starts a worker in the calling thread, for a cluster whose scribes run elsewhere. The worker shares your event loop,
 * so it can run your own `services` or an engine. If you need neither, prefer `startNode`, which has its own thread and
 * also forms the cluster.
 *
 * Resolves when the state machine is loaded and the port is listening, without waiting for the scribes. Use the
 * worker's `ready` to wait for them. A call that is made before the worker is ready waits, up to its deadline.
 * @param cluster - The path of a file that `scriptorium init` or `dev` has written, which is read once; or the
 * cluster's id and the addresses of its scribes.
 * @example
 *   const machine = { module: new URL('./seats.js', import.meta.url) };
 *   await startWorker('data/cluster.json', { port: 7120, machine });
 * @throws BAD_OPTION (also if the file is unreadable or malformed), BAD_CERTIFICATE, PORT_IN_USE, ADDRESS_UNAVAILABLE,
 * NOT_BUILT; STATE_MACHINE_FAILED if the module cannot be loaded.
 */
export async function startWorker(cluster: string | ClusterContacts, options: StartWorkerOptions): Promise<WorkerNode> {
  checkArgument('cluster', cluster, CLUSTER);
  checkArgument('options', options, OBJECT);
  const contacts = await contactsFor(cluster);
  const hostName = hostname()
    .replaceAll(/[^\w.-]/g, '')
    .slice(0, MAX_HOST_CHARACTERS);
  const { workerId = `${hostName}-${options.port}`, host = '127.0.0.1' } = options;
  return await launchWorker({ ...options, workerId, host, ...contacts });
}
