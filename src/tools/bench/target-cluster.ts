/** Provides the cluster for a benchmark: a new one in a temporary directory, or one that is already running. */

import { fileURLToPath } from 'node:url';
import { KEY_VALUE_STORE } from '../../apps/kv/machine.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { silentLogger } from '../../base/log.ts';
import type { EmbeddedNode } from '../../embed/node.ts';
import { startNode } from '../../embed/start-node.ts';
import { describeTransport } from '../../net/links/links.ts';
import { readScribeLog } from '../../net/rpc/log-reader.ts';
import {
  ANYBODY,
  askEach,
  awaitLeader,
  firstCluster,
  scribeStatus,
  scribesAmong,
} from '../../net/rpc/status-queries.ts';
import { openSecurity } from '../../net/security.ts';
import type { WorkerStatus } from '../../net/status/status.ts';
import { Client } from '../../node/client/client.ts';
import type { LogService } from '../../node/client/log-service.ts';
import type { WorkerNode } from '../../node/worker/node.ts';
import type { BatchLimits } from '../../node/worker/proposals/batch-limits.ts';
import { archiveStats } from '../../ops/archive/service/status.ts';
import { type Contacts, findLeader } from '../../ops/operator/control/members.ts';
import { startWorker } from '../../start-worker.ts';
import type { WriteOptions } from '../../storage/journal-types.ts';
import { makeScratchDirectory } from '../../storage/scratch-directory.ts';
import { type LocalCluster, type ServerOptions, startLocalCluster } from '../cluster/local-cluster.ts';
import { until } from '../cluster/until.ts';
import type { HostNames } from '../load/host-observer.ts';
import type { MeasuredSystem } from '../load/subject.ts';
import type { UserMachine } from '../machine/calls.ts';
import { observe } from './observed-cluster.ts';

/**
 * What a new cluster consists of:
 * - `embedded`: separate scribes, and one worker inside the benchmark process.
 * - `client`: separate scribes, and one worker in a process of its own.
 * - `nodes`: applications that call `startNode`, with TLS. The benchmark process is one of them, and leads. With several
 *   shards, it is their client instead.
 */
type Mode = 'embedded' | 'client' | 'nodes';

/** The settings that decide how writes are batched. */
export const ENGINE_SETTINGS = [
  'writeMode',
  'blocksInFlight',
  'maxBlockBytes',
  'lingerMicros',
  'maxBatchBytes',
  'maxBatchesInFlight',
] as const;
export type EngineSettings = Pick<WriteOptions & BatchLimits, (typeof ENGINE_SETTINGS)[number]>;

export interface TargetCluster extends MeasuredSystem {
  readonly service: LogService;
  /** The node in this process, if there is one. It is also the `service`. */
  readonly node?: EmbeddedNode;
  /** The service of each shard by its number, if the benchmark has started several. `service` is then the first. */
  readonly shards?: ReadonlyMap<number, LogService>;
  /** The server processes, if the benchmark started the cluster. Null for a cluster that was already running. */
  readonly local: LocalCluster | null;
  close(): Promise<void>;
}

/** The module of a state machine that only counts commands, and so costs almost nothing. */
export const COUNTER = new URL('../load/counter.js', import.meta.url);

export interface OwnClusterOptions {
  readonly mode: Mode;
  /** Module of the state machine. Default: the key-value store. */
  readonly machine?: URL | undefined;
  readonly settingsOfMachine?: object | undefined;
  /** Where to create the temporary directory. The benchmark measures the disk that holds it. */
  readonly parentDirectory: string;
  readonly scribes: number;
  /** The number of shards. The mode `embedded` has only one. Default: 1. */
  readonly shards?: number;
  readonly basePort: number;
  readonly allowBuffered: boolean;
  readonly transport: 'auto' | 'uws' | 'ws';
  /** Further options of the servers. */
  readonly engine?: EngineSettings;
  /** Bytes of log after which a worker in this process takes a snapshot; 0 for never. */
  readonly snapshotLogBytes?: number;
}

/** Builds the parts of a `MeasuredSystem` that are the same for a temporary cluster and a running one. */
async function systemOf(contacts: Contacts, leader: WorkerStatus, names: HostNames, mode: Mode | 'running') {
  const access = { ...contacts, clusterId: leader.clusterId };
  const addresses = leader.configuration.scribes.map(({ address }) => address);
  const found = scribesAmong(await askEach(addresses, access));
  return {
    ...(await observe(access, names, mode === 'embedded', mode !== 'running')),
    transport: describeTransport(leader.links),
    scribes: addresses.length,
    directIo: found[0]?.status.directIo ?? null,
    writeMode: found[0]?.status.writeMode ?? null,
    async *scan(reader: number) {
      const address = found[reader % found.length]?.address ?? '';
      const after = (await scribeStatus(address, access))?.logStart;
      if (after !== undefined)
        for await (const { bytes } of readScribeLog({ ...access, address, after })) yield bytes.length;
    },
  };
}

/** A worker inside the benchmark process listens on `basePort + WORKER_PORT`. */
const WORKER_PORT = 20;
/** The zone of a node in the benchmark process. The cluster prefers it for the leader. */
const OWN_ZONE = 'bench';

/** Starts a temporary cluster on this machine. Closing it stops the servers and removes their data. */
export async function startOwnCluster(options: OwnClusterOptions): Promise<TargetCluster> {
  const { mode, parentDirectory, scribes, basePort, allowBuffered, transport } = options;
  const { path: directory, remove } = await makeScratchDirectory(parentDirectory);
  const workers = mode === 'client' ? 1 : 0;
  const closers: (() => Promise<unknown>)[] = [remove];
  const close = async (): Promise<void> => {
    for (let closer = closers.pop(); closer !== undefined; closer = closers.pop()) await closer();
  };
  try {
    const machine = options.machine && fileURLToPath(options.machine);
    const hasOwnNode = mode === 'nodes' && (options.shards ?? 1) === 1;
    const settings = { ...options.engine, allowBuffered, transport, ...(hasOwnNode && { leaderZone: OWN_ZONE }) };
    let starting: Promise<EmbeddedNode> | undefined;
    closers.push(
      async () =>
        await starting?.then(
          (node) => node.stop(),
          () => {},
        ),
    );
    const startFirstNode: ServerOptions['startFirstNode'] = (place) =>
      (starting ??= startNode({
        ...settings,
        ...place,
        zone: OWN_ZONE,
        machine: options.machine ?? KEY_VALUE_STORE,
        settings: options.settingsOfMachine,
        logger: silentLogger,
      }));
    const cluster = await startLocalCluster({
      ...(hasOwnNode && { startFirstNode }),
      directory,
      basePort,
      scribes,
      workers,
      shape: mode === 'nodes' ? 'nodes' : 'separate',
      settings,
      machine,
      machineSettings: options.settingsOfMachine,
      shards: options.shards,
    });
    closers.push(() => cluster.stop());
    const { tls } = cluster;
    const { security, release } = await openSecurity(tls);
    closers.push(async () => release());
    const pids = [process.pid, ...[...cluster.processes.values()].map(({ pid }) => pid)];
    const worker = mode === 'embedded' ? await startWorkerHere(cluster, options) : null;
    closers.push(async () => worker?.stop());
    const node = await starting;
    if (node !== undefined)
      await node.ready().then(() => until('this node to lead', () => node.leader?.isSelf || undefined));
    const addresses = (worker === null ? cluster.workers : [worker]).map(({ address }) => address);
    const shards = new Map<number, LogService>();
    const leaders: WorkerStatus[] = [];
    for (const shard of cluster.shards) {
      leaders.push(await awaitLeader(addresses, { access: firstCluster(security, shard) }));
      const service = worker ?? node ?? (await Client.connect({ workers: addresses, shard, tls }));
      if (service instanceof Client) closers.push(() => service.close());
      shards.set(shard, service);
    }
    const [shard] = cluster.shards;
    const service = shards.get(shard!)!;
    const system = await systemOf(
      { ...ANYBODY, security, shard, workers: addresses, scribes: [] },
      leaders[0]!,
      {},
      mode,
    );
    closers.push(async () => system.close());
    const served = { service, ...(node !== undefined && { node }), ...(shards.size > 1 && { shards }) };
    return { ...system, ...served, local: cluster, pids, directory, close };
  } catch (error) {
    await close();
    throw error;
  }
}

const startWorkerHere = (
  cluster: LocalCluster,
  { basePort, transport, snapshotLogBytes, machine, settingsOfMachine, engine }: OwnClusterOptions,
): Promise<WorkerNode> =>
  startWorker(
    { peers: cluster.peers },
    {
      workerId: 'bench',
      directory: cluster.directory,
      port: basePort + WORKER_PORT,
      machine: machine === undefined ? KEY_VALUE_STORE : { module: machine, settings: settingsOfMachine },
      ...(snapshotLogBytes !== undefined && { snapshotLogBytes }),
      maxBatchBytes: engine?.maxBatchBytes,
      maxBatchesInFlight: engine?.maxBatchesInFlight,
      transport,
    },
  );

export interface JoinedCluster extends TargetCluster {
  readonly service: Client;
  /** True if the cluster takes no snapshots, and the user has accepted that synthetic load stays in its log. */
  readonly keepsSyntheticLoad: boolean;
}

/**
 * Connects to a running cluster, after checking that the load will do no lasting damage. Rejects with BAD_OPTION:
 * - if `workload` is `set`, but the workers do not run the key-value store. Another state machine would misread the
 *   commands, and they would stay in its log.
 * - if `workload` is a user's state machine, and its `checkRunsOn` refuses this cluster.
 * - if the cluster takes no snapshots, so that the load would stay in its log, and `allowsGrowth` is not true.
 * - if the cluster has an archive, which would keep the load, and `allowsGrowth` is false.
 *
 * @param tls - The directory with the certificates, if the cluster needs any.
 * @param allowsGrowth - Where the load may stay for good: true for both the log and the archive, `'of the archive'` for
 * the archive only, false for neither.
 */
export async function joinCluster(
  contacts: Contacts,
  tls: string | undefined,
  workload: 'set' | 'synthetic' | UserMachine,
  allowsGrowth: boolean | 'of the archive' = false,
  names: HostNames = {},
): Promise<JoinedCluster> {
  const { address: leading, status: leader } = await findLeader(contacts);
  if (workload === 'set' && leader.machine !== KEY_VALUE_STORE.name)
    throw new ScriptoriumError(
      'BAD_OPTION',
      `these workers run ${leader.machine}, but this workload needs the key-value store: nothing was written; use --workload synthetic, which works on every cluster`,
    );
  if (typeof workload === 'object') workload.checkRunsOn(leader);
  const keepsSyntheticLoad = leader.snapshots.logBytes === null;
  if (keepsSyntheticLoad && allowsGrowth !== true)
    throw new ScriptoriumError(
      'BAD_OPTION',
      'this cluster takes no snapshots, so the load would stay on its disks permanently: nothing was written; pass --allow-log-growth to accept that (`bench` also needs --queue-depth or --rate, and no --sustain)',
    );
  if (archiveStats(leader)?.setting && !allowsGrowth)
    throw new ScriptoriumError(
      'BAD_OPTION',
      'this cluster has an archive, which would keep the gigabytes that the load writes: nothing was written; pass --allow-log-growth to accept that',
    );
  const system = await systemOf(contacts, leader, names, 'running');
  const service = await Client.connect({ workers: [leading, ...leader.workers.map(({ address }) => address)], tls });
  const close = (): Promise<void> => service.close().finally(system.close);
  return { ...system, service, keepsSyntheticLoad, local: null, pids: [process.pid], directory: null, close };
}
