/** The default target of a stress run: a local cluster that is started for the run, and suffers a series of faults. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { KEY_VALUE_STORE } from '../../apps/kv/machine.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { ANYBODY } from '../../net/rpc/status-queries.ts';
import { openSecurity } from '../../net/security.ts';
import { applicationClient } from '../cluster/application-client.ts';
import { Cluster, type ClusterOptions, SMALL_SEGMENTS } from '../cluster/cluster.ts';
import { labelOf } from '../cluster/local-cluster.ts';
import { NodeCluster } from '../cluster/node-cluster.ts';
import { scratchDirectory } from '../cluster/scratch.ts';
import type { UserMachine } from '../machine/calls.ts';
import { Clocks } from './clocks.ts';
import { FAULTS, type FaultName, MOUNTING_FAULTS, untilCaughtUp } from './faults.ts';
import { checkVoters } from './host-faults.ts';
import { Random } from './random.ts';
import { writeBase, writeMachine, writeRelease } from './releases.ts';
import type { Target, TargetFaults } from './target.ts';

export interface OwnClusterOptions {
  /** Seeds the random choices of the faults. */
  readonly seed: number;
  readonly faults: readonly FaultName[];
  /** If true, the cluster is set up for the load of records. The key-value store then has named logs beside it. */
  readonly hasRecords?: boolean;
  /** The cluster gets a temporary directory in this directory. */
  readonly parentDirectory?: string | undefined;
  /** Writes the `base.mjs` (releases.ts) of a state machine with named logs, which the workers run and serve by HTTP. */
  readonly writeLogMachine?: (directory: string) => void;
  /** Settings of the servers, which override those that the run would choose. */
  readonly settings?: ClusterOptions['settings'];
  /** A user's state machine, which the workers run in place of a built-in one. */
  readonly machine?: UserMachine | null;
  /** Runs the state machine in this many shards. Default: 1. */
  readonly shards?: number;
  /** All links use TLS. */
  readonly hasCertificates?: boolean;
  /**
   * If true, the cluster consists of three applications that each embed a node with `startNode`. Their links always use
   * TLS, and `program` is ignored.
   */
  readonly isEmbedded?: boolean;
  /** The servers' output is written to the folder `logs` in this directory. */
  readonly directory: string;
  /** The `scriptorium` script that the servers run. Default: the one of this package. */
  readonly program?: string;
}

/**
 * The election timeout of a run with shards. An election fails if a vote takes longer than the timeout. After a fault, all
 * shards start and vote at once, on one host and through the relays of this process, which can exceed the default.
 */
const SHARDED_ELECTION_MILLIS = 1000;

/** The load of records gets data blobs of the usual size. They come sooner, because a copy is verified only in one. */
export const EARLY_DATA_BLOBS = { flushMillis: 2000 };

const MIB = 1024 * 1024;
/** Under the load of records, the shards take a snapshot after this much log together. */
const SNAPSHOT_LOG_BYTES = 256 * MIB;

export const LOGS_AND_STORE = { module: new URL('records/machine.js', import.meta.url) };

async function startCluster(options: OwnClusterOptions, { nodeFlags }: Clocks): Promise<Cluster> {
  const { faults, machine, hasRecords, writeLogMachine, program, shards = 1, hasCertificates = false } = options;
  const logDirectory = join(options.directory, 'logs');
  mkdirSync(logDirectory, { recursive: true });
  const settings = {
    allowBuffered: true,
    ...(hasRecords && {
      flushing: EARLY_DATA_BLOBS,
      snapshotLogBytes: Math.ceil(SNAPSHOT_LOG_BYTES / shards / MIB) * MIB,
    }),
    ...(shards > 1 && { electionTimeoutMillis: SHARDED_ELECTION_MILLIS }),
    ...options.settings,
  };
  const common = {
    machineSettings: machine?.settings,
    hasLogs: writeLogMachine !== undefined,
    shards,
    logDirectory,
    parentDirectory: options.parentDirectory,
    ...(program === undefined ? {} : { program }),
    lazyDisk: faults.some((name) => MOUNTING_FAULTS.includes(name)),
    machine: (path: string) => {
      if (machine?.canSnapshot === false) return fileURLToPath(machine.module);
      if (writeLogMachine) writeLogMachine(path);
      else writeBase(path, machine ?? (hasRecords ? LOGS_AND_STORE : KEY_VALUE_STORE));
      writeRelease(path, 1);
      return writeMachine(path, 1);
    },
  };
  // Nodes keep the default size of segments, as an application's would.
  if (options.isEmbedded === true) return await NodeCluster.start({ ...common, settings });
  return await Cluster.start({
    ...common,
    nodeFlags,
    relayed: 'all',
    tls: hasCertificates,
    settings: { ...SMALL_SEGMENTS, ...settings },
  });
}

type OwnTarget = Target & { readonly faults: TargetFaults; readonly cluster: Cluster };

/** Starts a local cluster, and returns it as the target of a run. Rejects with IO_ERROR if it cannot be started. */
export async function startOwnCluster(options: OwnClusterOptions): Promise<OwnTarget> {
  const scratch = scratchDirectory(options.parentDirectory);
  const clocks = new Clocks(scratch.path);
  const cluster = await startCluster(options, clocks).catch((cause: Error) => {
    scratch.remove();
    throw new ScriptoriumError('IO_ERROR', `the cluster did not start: ${cause.message}`, { cause });
  });
  const { tls } = cluster;
  const { security, release } = await openSecurity(tls);
  let answered = 0;
  const access = { ...ANYBODY, security };
  // A second Ctrl+C ends the process at once, and must not leave gigabytes behind.
  const abandon = (): void => {
    cluster.abandon();
    scratch.remove();
  };
  process.once('exit', abandon);
  return {
    cluster,
    clusterFlags: ['--cluster', cluster.clusterFile],
    workers: cluster.workers.map(({ address }) => address),
    http: cluster.workers.map(({ http }) => http),
    ...(cluster instanceof NodeCluster && {
      workers: cluster.addresses,
      http: cluster.httpAddresses,
      healthy: async () => void (await cluster.inEachShard(() => checkVoters(cluster), cluster.allShards)),
      throughApplications: (shard) => applicationClient(cluster.httpAddresses, () => answered++, shard),
      stats: () => ({ 'calls answered through the applications': answered }),
    }),
    access,
    tls,
    withoutRelay: (address) => cluster.scribes.find((scribe) => scribe.address === address)?.behind ?? address,
    isStoreShared: options.hasRecords === true,
    shards: cluster.shards,
    prefix: '',
    faults: {
      names: options.faults,
      hasLongOutages: cluster.shards.length > 1,
      async inject(name: FaultName, earlier) {
        const random = new Random(options.seed + earlier.length + 1);
        // A fault that aims at a leader or a snapshot takes that of one shard.
        if (cluster.shards.length > 1) cluster.shard = random.pick(cluster.shards);
        const aim = cluster.shard === 0 ? '' : ` (aimed at shard ${labelOf(cluster.shard)})`;
        const round = earlier.filter((fault) => fault.name === name).length;
        return (await FAULTS[name](cluster, random, { clocks, round })) + aim;
      },
      caughtUp: () => untilCaughtUp(cluster),
    },
    async end() {
      process.off('exit', abandon);
      await cluster.end().finally(release).finally(scratch.remove);
    },
  };
}
