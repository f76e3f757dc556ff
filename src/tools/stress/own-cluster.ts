/** The default target of a stress run: a local cluster that is started for the run, and suffers a series of faults. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { KEY_VALUE_STORE } from '../../apps/kv/machine.ts';
import { NAMED_LOGS } from '../../apps/logs/module.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { ANYBODY } from '../../net/rpc/status-queries.ts';
import { openSecurity } from '../../net/security.ts';
import { applicationClient } from '../cluster/application-client.ts';
import { Cluster, SMALL_SEGMENTS } from '../cluster/cluster.ts';
import { labelOf } from '../cluster/local-cluster.ts';
import { NodeCluster } from '../cluster/node-cluster.ts';
import { scratchDirectory } from '../cluster/scratch.ts';
import type { UserMachine } from '../machine/calls.ts';
import { FaultyStore } from './archive/faulty-store.ts';
import { checkRestore } from './archive/restore.ts';
import { ArchiveUnderLoad } from './archive/under-load.ts';
import { Clocks } from './clocks.ts';
import { ARCHIVE_FAULTS, FAULTS, type FaultName, MOUNTING_FAULTS, untilCaughtUp } from './faults.ts';
import { checkVoters } from './host-faults.ts';
import { Random } from './random.ts';
import { writeBase, writeMachine, writeRelease, writeTypedBase } from './releases.ts';
import type { Target } from './target.ts';

export interface OwnClusterOptions {
  /** Seeds the random choices of the faults. */
  readonly seed: number;
  readonly faults: readonly FaultName[];
  /** If true, the cluster is set up for the load of records. The key-value store then has named logs beside it. */
  readonly hasRecords?: boolean;
  /** The cluster and its archive get temporary directories in this directory. */
  readonly parentDirectory?: string | undefined;
  /** If true, the workers run named logs instead of the key-value store. */
  readonly hasLogs?: boolean;
  /** With `hasLogs`: the workers run the typed state machine of typed/machine.ts, which writes to a named log. */
  readonly isTyped?: boolean;
  /** A user's state machine, which the workers run in place of a built-in one. */
  readonly machine?: UserMachine | null;
  /** Runs the state machine in this many shards. The workload `streams` does not support this. Default: 1. */
  readonly shards?: number;
  /** All links use TLS. The workload `streams` does not support this. */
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
 * Settings with which the named logs flush several data blobs per second, so that each fault interrupts a flush, a
 * compaction or a deletion.
 */
const SMALL_DATA_BLOBS = { flushBytes: 256 * 1024, flushMillis: 500 };

/**
 * The election timeout of a run with shards. An election fails if a vote takes longer than the timeout. After a fault, all
 * shards start and vote at once, on one host and through the relays of this process, which can exceed the default.
 */
const SHARDED_ELECTION_MILLIS = 1000;

/** The load of records gets data blobs of the usual size. They come sooner, because a copy is verified only in one. */
export const EARLY_DATA_BLOBS = { flushMillis: 2000 };

const flushingOf = ({ hasRecords, hasLogs }: OwnClusterOptions) =>
  hasRecords ? EARLY_DATA_BLOBS : hasLogs ? SMALL_DATA_BLOBS : undefined;

const MIB = 1024 * 1024;
const SNAPSHOT_LOG_MIB = { frequent: 16, ofAllShards: 256 };

/**
 * Returns after how much log a shard takes a snapshot, or undefined for the default. Under the load of records, the
 * shards divide the disk. Without that load, an archive would hardly ever get a snapshot.
 */
function snapshotLogMibOf({ hasRecords, shards = 1 }: OwnClusterOptions, hasArchive: boolean): number | undefined {
  if (hasRecords) return Math.ceil(SNAPSHOT_LOG_MIB.ofAllShards / shards);
  return hasArchive ? SNAPSHOT_LOG_MIB.frequent : undefined;
}

export const LOGS_AND_STORE = { module: new URL('records/machine.js', import.meta.url) };

/** Returns the server options for the run's cluster. A cluster restored from its archive uses them too. */
function serverOptions(options: OwnClusterOptions, { nodeFlags }: Clocks) {
  const { directory, parentDirectory, program, hasLogs = false, machine, shards = 1 } = options;
  const logDirectory = join(directory, 'logs');
  mkdirSync(logDirectory, { recursive: true });
  return {
    settings: {
      ...SMALL_SEGMENTS,
      allowBuffered: true,
      flushing: flushingOf(options),
      ...(shards > 1 && { electionTimeoutMillis: SHARDED_ELECTION_MILLIS }),
    },
    machineSettings: machine?.settings,
    nodeFlags: options.isEmbedded === true ? [] : nodeFlags,
    hasLogs,
    shards,
    logDirectory,
    parentDirectory,
    ...(program === undefined ? {} : { program }),
  };
}

async function startCluster(options: OwnClusterOptions, clocks: Clocks, archive: string | null): Promise<Cluster> {
  const { faults, machine, hasRecords = false, hasLogs = false, isTyped = false, hasCertificates = false } = options;
  const servers = serverOptions(options, clocks);
  const snapshotLogMib = snapshotLogMibOf(options, archive !== null);
  const common = {
    ...servers,
    lazyDisk: faults.some((name) => MOUNTING_FAULTS.includes(name)),
    machine: (path: string) => {
      if (machine?.canSnapshot === false) return fileURLToPath(machine.module);
      if (isTyped) writeTypedBase(path);
      else writeBase(path, machine ?? (hasLogs ? NAMED_LOGS : hasRecords ? LOGS_AND_STORE : KEY_VALUE_STORE));
      writeRelease(path, 1);
      return writeMachine(path, 1);
    },
  };
  const settings = { ...servers.settings, snapshotLogBytes: snapshotLogMib && snapshotLogMib * MIB };
  if (options.isEmbedded === true) {
    const { segmentBytes: _, ...ofNodes } = settings; // nodes keep the default, as an application's would
    return await NodeCluster.start({
      ...common,
      settings: { ...ofNodes, ...(archive !== null && { archive: { url: archive } }) },
    });
  }
  // With these options for an archive, nearly all data blobs soon become cold.
  const tiering = archive !== null && { archive: { url: archive, tiering: true }, maxLocalBytes: MIB };
  return await Cluster.start({
    ...common,
    relayed: 'all',
    tls: hasCertificates,
    settings: { ...settings, ...tiering },
  });
}

/** Starts a local cluster, and returns it as the target of a run. Rejects with IO_ERROR if it cannot be started. */
export async function startOwnCluster(options: OwnClusterOptions): Promise<Target> {
  const scratch = scratchDirectory(options.parentDirectory);
  const clocks = new Clocks(scratch.path);
  const store = new FaultyStore(scratch.path);
  const hasArchive = options.faults.some((name) => ARCHIVE_FAULTS.includes(name));
  const firstArchive = hasArchive && !options.hasRecords ? store.url : null;
  const cluster = await startCluster(options, clocks, firstArchive).catch((cause: Error) => {
    scratch.remove();
    throw new ScriptoriumError('IO_ERROR', `the cluster did not start: ${cause.message}`, { cause });
  });
  const { tls } = cluster;
  const { security, release } = await openSecurity(tls);
  let answered = 0;
  const access = { ...ANYBODY, security };
  const archive = hasArchive && options.hasRecords ? new ArchiveUnderLoad(cluster, store, access) : null;
  // A second Ctrl+C ends the process at once, and must not leave gigabytes behind.
  const abandon = (): void => {
    cluster.abandon();
    scratch.remove();
  };
  process.once('exit', abandon);
  return {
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
    isArchiveBehind: () => archive?.isBehind === true,
    tls,
    withoutRelay: (address) => cluster.scribes.find((scribe) => scribe.address === address)?.behind ?? address,
    isStoreShared: options.hasRecords === true,
    shards: cluster.shards,
    prefix: '',
    faults: {
      names: options.faults,
      lastInRound: archive === null ? [] : ARCHIVE_FAULTS,
      hasLongOutages: cluster.shards.length > 1,
      async inject(name, earlier) {
        await archive?.turn(ARCHIVE_FAULTS.includes(name));
        const random = new Random(options.seed + earlier.length + 1);
        // A fault that aims at a leader, a snapshot or an archive takes those of one shard.
        if (cluster.shards.length > 1) cluster.shard = random.pick(cluster.shards);
        const aim = cluster.shard === 0 ? '' : ` (aimed at shard ${labelOf(cluster.shard)})`;
        const round = earlier.filter((fault) => fault.name === name).length;
        return (await FAULTS[name](cluster, random, { clocks, store, round })) + aim;
      },
      caughtUp: () => untilCaughtUp(cluster),
    },
    ...(hasArchive && {
      async restore(check) {
        await archive?.turn(true);
        await archive?.stopWatching();
        const servers = { ...serverOptions(options, clocks), machine: cluster.options.machine! };
        return await checkRestore(cluster, store, servers, check);
      },
    }),
    async end() {
      await archive?.stopWatching();
      process.off('exit', abandon);
      await cluster.end().finally(release).finally(scratch.remove);
    },
  };
}
