/** Classifies the fields of the servers' statuses. Every field that is not listed here must lead to an alarm. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../../harness/root.ts';

/** Fields that report no problem by themselves: names, settings, amounts, and parts that have their own type. */
const STATS: Readonly<Record<string, string>> = {
  ArchiveProgress: 'index scrub snapshotIndex',
  ArchiveStatus: 'progress',
  GroupStats: 'log name waiting',
  GroupStatus: 'deadLetters floor lag pending',
  HistoryStatus: 'activity events runsMillis',
  HostStatus: 'cores cpu kernel memoryBytes name node protocol readsChunks wallMillis',
  LinksStatus: 'accepted nativeUnavailableReason notNativeWith olderWorkers refusals transport',
  LogStats: 'bytes name records recordsPerSecond',
  LogsStatus: 'busiest bytes count groups largest storage',
  NativeReadStats: 'diskReads memoryBytes passedRequests replies replyBytes',
  NodeStatus: 'scribe worker',
  ObjectsStatus: 'bytes held repaired',
  DataBlobsStatus: 'bytes excessBytes held nativeReads repaired spareBytes',
  ScribeStatus: `address archivedIndex commitIndex configuration directIo disk durableIndex electionTimeoutMillis
    history host isShortOfSpace leader links logBytes logBytesSinceSnapshot logStart maxLeaseMillis objects dataBlobs
    hasWorker peerCount peers receivedBytes repaired scribeId snapshot storageUuid tail term workers writeMode written zone
    cluster shard shards`,
  ScrubStats: 'passed repaired',
  SettingsStatus: 'kept override settings',
  SnapshotsStatus: 'logBytes',
  SparesStatus: 'afterMillis last',
  TcpStatus: 'packets roundTripMicros',
  TimerStats: 'nextMillis pending',
  WorkerStatus: `answeringNodeMajor appliedIndex batchesInFlight clusterId code commitIndex configuration digests
    electionTimeoutMillis engine listing machineSettings
    isIdle shard heartbeatMillis history host incarnation leader leaderZone links machine maxBatchesInFlight role scribeZones
    sessions settledIndex snapshots spares stages startedCode tailIndex term tookOver workerId workers zone`,
};

/**
 * Fields that only add detail to a problem, or show it a few seconds earlier. Each maps to the code of the alarm, which
 * follows from another field or which a server raises itself.
 */
export const DETAILS: Readonly<Record<string, string>> = {
  'ArchiveProgress.lastError': 'failing-archive',
  'ArchiveStatus.isReachable': 'unreachable-archive',
  'ArchiveStatus.refusal': 'other-archive',
  'ArchiveStatus.suspects': 'lost-data-blob',
  'LinksStatus.violations': 'faulty-peer',
  'LinksStatus.wanted': 'cut-link',
  'NodeStatus.notReady': 'silent-server',
  'NodeStatus.shards': 'worker-not-ready',
  'NativeReadStats.abortedLinks': 'stalled-readers',
  'ObjectsStatus.lastError': 'failing-repair',
  'DataBlobsStatus.lastError': 'failing-repair',
  'ScribeStatus.quota': 'full-quota',
  'ScribeStatus.notReady': 'lagging-scribe',
  'ScrubStats.fault': 'damaged-archive',
  'SnapshotsStatus.failures': 'failing-snapshots',
  'TimerStats.failed': 'failed-timers',
  'TimerStats.lastFailure': 'failed-timers',
  'TimersStatus.firingError': 'failing-job',
  'WorkerStatus.bounds': 'filling-bound',
  'WorkerStatus.isCodeSigned': 'changing-secret',
};

/**
 * Lists the fields that can report a problem, as `Type.field`. The fields come from the public type declarations, so a
 * new field counts as a problem until it is listed above.
 */
export function problemFields(): readonly string[] {
  const declarationsOf = (module: string): string => readFileSync(join(ROOT, 'dist/src', `${module}.d.ts`), 'utf8');
  const types = [...declarationsOf('index').matchAll(/\{([^}]*)\} from '(.*)\.ts'/g)].flatMap(([, names, module]) =>
    [...declarationsOf(module!).matchAll(/^export interface (\w+(?:Status|Stats|Progress))\b.*?^\}/gms)].filter(
      ([, type]) => names!.split(/\W+/).includes(type!),
    ),
  );
  return types.flatMap(([text, type]) =>
    Array.from(text.matchAll(/^ {4}(?:readonly )?(\w+)\??:/gm), ([, field]) => field!)
      .filter((field) => STATS[type!]?.split(/\s+/).includes(field) !== true)
      .map((field) => `${type}.${field}`)
      .filter((name) => !(name in DETAILS)),
  );
}
