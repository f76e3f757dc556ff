/** Where the kernel's worker meets the services that come with this package. It must load none of them unasked. */

import { hostname } from 'node:os';
import { BOOLEAN, checkArgument, integer, nested, OBJECT, optionsCheck, TEXT } from './base/options.ts';
import { MAX_ID_LENGTH } from './core/limits.ts';
import { BareWorker, type WorkerOverrides, type WorkerParts } from './node/worker/node.ts';
import { type BareWorkerOptions, WORKER_RULES, type WorkerSettings } from './node/worker/options.ts';
import type { LazyService, ServiceFactory } from './node/worker/service.ts';
import type { ArchiveOptions } from './ops/archive/service/open.ts';
import { contactsOf, readClusterFile } from './ops/operator/files/cluster-file.ts';
import { MAX_RETENTION_DAYS } from './wire/configuration.ts';

const BUILT_IN_SERVICES: Readonly<Record<string, LazyService>> = {
  logs: { load: async () => (await import('./apps/logs/server/server.ts')).logsService },
  queries: { load: async () => (await import('./apps/typed/server/services.ts')).queriesService },
  rollback: { load: async () => (await import('./apps/typed/rollback/service.ts')).rollbackService },
  timers: { load: async () => (await import('./apps/typed/server/services.ts')).timersService },
  commands: { load: async () => (await import('./apps/typed/server/commands.ts')).commandsService },
};

/** Options of `WorkerNode.start`. */
export interface WorkerNodeOptions extends BareWorkerOptions {
  /**
   * A copy of the cluster's history in an S3 bucket or a folder, which the leader keeps up to date about once a second.
   * @example const archive = { url: 's3://backups/orders', keyFile: '/secret/archive.key', retentionDays: 30 };
   * @defaultValue none, unless the log names one
   */
  readonly archive?: ArchiveOptions | undefined;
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
const checkOptions = optionsCheck<WorkerNodeOptions>({ ...WORKER_RULES, archive: ARCHIVE });

type Settings = WorkerSettings & Pick<WorkerNodeOptions, 'archive'>;

/** @internal For a worker that starts only once its peers answer: rejects now with the BAD_OPTION that would come then. */
export async function checkArchiveOptions(options: ArchiveOptions | undefined): Promise<void> {
  await archiveService(options);
}

/** Options are read at once, so that a wrong one ends the start. Without any, the service runs while the log names an archive. */
async function archiveService(options: ArchiveOptions = {}): Promise<ServiceFactory | LazyService> {
  const load = async () => await (await import('./ops/archive/service/archiver.ts')).archiverWith(options);
  if (Object.values(options).some((value) => value !== undefined)) return await load();
  return { load, isWanted: ({ archive }) => archive !== undefined };
}

/** Documented where it is exported, in src/on-demand.ts. */
export class WorkerNode extends BareWorker {
  private constructor(parts: WorkerParts) {
    super(parts);
  }

  static start(options: WorkerNodeOptions, overrides?: WorkerOverrides): Promise<WorkerNode>;
  /** @internal */
  static start(options: Settings, overrides?: WorkerOverrides): Promise<WorkerNode>;
  static async start(options: Settings, overrides?: WorkerOverrides): Promise<WorkerNode> {
    checkOptions(options);
    const services = { ...BUILT_IN_SERVICES, archive: await archiveService(options.archive) };
    return await BareWorker.launch((parts) => new WorkerNode(parts), services, options, overrides);
  }
}

/** Options of `startWorker`: those of `WorkerNode.start`, without what the cluster file says. */
export interface StartWorkerOptions extends Omit<WorkerNodeOptions, 'clusterId' | 'scribes' | 'workerId' | 'host'> {
  /**
   * Name of the worker, for people. With `tls`, it must be the one in the certificate.
   * @defaultValue the name of this host and the port, such as `web-1-7120`
   */
  readonly workerId?: string;
  /**
   * Address to listen on. Any but a loopback address needs `tls` or `insecure`.
   * @defaultValue `127.0.0.1`
   */
  readonly host?: string;
}

/** Leaves room for the port in an id. */
const MAX_HOST_CHARACTERS = MAX_ID_LENGTH - ':65535'.length;

/** Documented where it is exported, in src/on-demand.ts. */
export async function startWorker(clusterFile: string, options: StartWorkerOptions): Promise<WorkerNode> {
  checkArgument('clusterFile', clusterFile, TEXT);
  checkArgument('options', options, OBJECT);
  const file = await readClusterFile(clusterFile);
  const hostName = hostname()
    .replaceAll(/[^\w.-]/g, '')
    .slice(0, MAX_HOST_CHARACTERS);
  const { workerId = `${hostName}-${options.port}`, host = '127.0.0.1' } = options;
  return await WorkerNode.start({ ...options, workerId, host, clusterId: file.clusterId, scribes: contactsOf(file) });
}
