/** Builds the status that `scriptorium status` shows for a worker, from the worker's parts. */
import type { Alarm } from '../../../base/alarms/alarms.ts';
import { workerTiming } from '../../../core/timing.ts';
import type { WorkerIdentity } from '../../../core/types.ts';
import type { Links } from '../../../net/links/links.ts';
import { hostStatus } from '../../../net/status/process-status.ts';
import { servicesStatus } from '../../../net/status/services.ts';
import type { WorkerStatus } from '../../../net/status/status.ts';
import type { BackgroundJobs } from '../background-jobs.ts';
import type { WorkerDriver } from '../driver.ts';
import { isEngine } from '../engine.ts';
import type { WorkerIncarnationOptions } from '../options.ts';
import type { RunningWorker, StateHost } from '../running-worker.ts';

interface Incarnation extends Pick<RunningWorker, 'host'> {
  readonly identity: WorkerIdentity;
  readonly driver: WorkerDriver | null;
  readonly jobs: BackgroundJobs | null;
  readonly links: Pick<Links, 'workers' | 'status'>;
}

/** Returns the worker's full status. `current` is null while the worker restarts its state machine. */
export function statusOf(options: WorkerIncarnationOptions, current: Incarnation | null): WorkerStatus {
  const { machine, readiness, proposals, metrics, access } = options;
  const driver = current?.driver ?? null;
  const leader = driver?.clusterView.leader ?? null;
  const core = driver?.core;
  const { heartbeatMillis, electionTimeoutMinMillis, leaseMillis } = workerTiming(options);
  const services = servicesStatus(current?.jobs?.services.statuses() ?? []);
  const guard = current?.jobs?.guard;
  const answeringNodeMajor = guard?.dependsOnNodeVersion === true ? guard.answeredBy : 0;
  const listing = options.isDormant === true ? options.listing?.() : undefined;
  const awaitedShards = options.awaitedShards?.() ?? [];
  return {
    workerId: options.workerId,
    incarnation: current?.identity.incarnation ?? '',
    clusterId: options.clusterId,
    ...(options.shard !== undefined && options.shard !== 0 && { shard: options.shard }),
    ...(options.zone !== undefined && { zone: options.zone }),
    ...(options.leaderZone !== undefined && { leaderZone: options.leaderZone }),
    ...current?.jobs?.reconciler.status,
    ...describeMachine(machine, current?.host),
    ...(answeringNodeMajor > 0 && { answeringNodeMajor }),
    deploy: current?.jobs?.deploys.status ?? null,
    isCodeSigned: current?.jobs?.deploys.isCodeSigned ?? false,
    ...services,
    alarms: allAlarms(options),
    memory: current?.host.memory ?? null,
    // `digests` are state hashes, with which tools compare the workers. Report none until the log names its state
    // machine (`isNamed`). Before that, workers may run different code, and their states need not match.
    digests: current?.host.isNamed === true ? current.host.digests : [],
    sessions: current?.host.sessions ?? 0,
    bounds: current?.jobs?.boundsWatch.bounds ?? [],
    snapshots: current?.jobs?.snapshots.status ?? { lastError: null, failures: 0, logBytes: null },
    role: core?.role ?? 'learner',
    term: core?.term ?? 0,
    tookOver: core?.tookOver ?? false,
    leader: leader === null ? null : { workerId: leader.workerId, address: leader.address },
    notReady: readiness.whyNot(),
    workers: (current?.links.workers ?? []).map(({ workerId, address }) => ({ workerId, address })),
    configuration: {
      index: core?.configuration.id.index ?? 0,
      ...(core?.configuration.configuration ?? { scribes: [] }),
    },
    ...(listing !== undefined && { listing }),
    ...(awaitedShards.length > 0 && { awaitedShards }),
    tailIndex: core?.tail.index ?? 0,
    haltedAt: core?.halted ?? null,
    missing: core?.missingEntry ?? null,
    commitIndex: core?.commit ?? 0,
    settledIndex: readiness.settledIndex ?? core?.commit ?? 0,
    appliedIndex: driver?.applied ?? 0,
    heartbeatMillis,
    electionTimeoutMillis: electionTimeoutMinMillis,
    lease: { millis: leaseMillis, held: driver?.holdsLease === true },
    links: current?.links.status() ?? null,
    batchesInFlight: driver?.batchesInFlight ?? 0,
    maxBatchesInFlight: proposals.maxBatchesInFlight,
    scribes: core?.role === 'leader' ? metrics.followingScribes(core) : [],
    stages: metrics.stages.histograms(),
    history: metrics.history.status(),
    host: hostStatus(access.security),
  };
}

type AlarmSources = Pick<WorkerIncarnationOptions, 'alarms' | 'access'>;

const allAlarms = ({ alarms, access }: AlarmSources): readonly Alarm[] => [
  ...alarms.list(),
  ...(access.security?.credentials?.alarms ?? []),
];

/** Returns the part of the status that is cheap enough to be read after every change. */
export function summaryOf(sources: AlarmSources, current: Incarnation | null) {
  const driver = current?.driver?.isStopped === false ? current.driver : null;
  return {
    clusterView: driver?.clusterView,
    /** Whether this worker has applied all entries that earlier leaders committed. */
    isCurrent: driver !== null && driver.appliedTerm === driver.core.term,
    configuration: driver?.core.configuration.configuration,
    /** The newest configuration that this worker knows, if that is committed. */
    committedConfiguration:
      driver !== null && driver.core.configuration.id.index <= driver.core.commit
        ? driver.core.configuration
        : undefined,
    alarms: allAlarms(sources),
  };
}

/** Describes the state machine or engine. During a restart there is no `host`, so only the options are used. */
function describeMachine(
  machine: WorkerIncarnationOptions['machine'],
  host: StateHost | undefined,
): Pick<WorkerStatus, 'machine' | 'code' | 'startedCode' | 'machineSettings' | 'engine' | 'isIdle'> {
  if (machine === null) return { machine: '', code: '', startedCode: '', isIdle: true };
  const code = host?.code.hash ?? '';
  if (isEngine(machine)) return { machine: machine.name, code, startedCode: code, engine: machine.status() };
  const name = host?.machineName ?? machine.name ?? '';
  const machineSettings = host?.asThread().settings ?? {};
  const hasSettings = Object.keys(machineSettings).length > 0;
  return { machine: name, code, startedCode: machine.library?.own.hash ?? '', ...(hasSettings && { machineSettings }) };
}
