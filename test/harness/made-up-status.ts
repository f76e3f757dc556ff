/** Builds the statuses of healthy servers and clusters, for tests of code that reads a status. No server runs. */

import type { HistoryStatus } from '../../src/net/status/event-history.ts';
import { hostStatus } from '../../src/net/status/process-status.ts';
import type { ScribeStatus, WorkerStatus } from '../../src/net/status/status.ts';
import type { ClusterStatus } from '../../src/ops/operator/monitor/cluster-status.ts';

const QUIET: HistoryStatus = {
  runsMillis: 60_000,
  events: [],
  activity: { intervalMillis: 2000, ageMillis: 0, amounts: [], p50Micros: [], p99Micros: [], maxMicros: [] },
};

export const uuidOf = (scribeId: string): string => Buffer.from(scribeId.padEnd(16)).toString('hex');

const madeUpConfiguration = (...scribeIds: readonly string[]): WorkerStatus['configuration'] => ({
  index: 1,
  scribes: scribeIds.map((scribeId) => ({ scribeId, storageUuid: uuidOf(scribeId), address: `${scribeId}:1` })),
});

export const madeUpWorker = (given: Partial<WorkerStatus>): WorkerStatus => {
  const { workerId = 'w1' } = given;
  return {
    services: {},
    bounds: [],
    workerId,
    incarnation: '00'.repeat(16),
    clusterId: 'ab'.repeat(16),
    machine: 'key-value store',
    code: '',
    startedCode: '',
    deploy: null,
    memory: null,
    digests: [],
    sessions: 0,
    snapshots: { lastError: null, failures: 0, logBytes: null },
    role: 'learner',
    term: 7,
    leader: { workerId: 'w1', address: '127.0.0.1:1' },
    tookOver: false,
    tailIndex: 5,
    commitIndex: 5,
    configuration: { index: 0, scribes: [] },
    haltedAt: null,
    notReady: null,
    workers: [],
    missing: null,
    settledIndex: 0,
    appliedIndex: 5,
    heartbeatMillis: 60,
    electionTimeoutMillis: 300,
    lease: { millis: 0, held: false },
    links: null,
    batchesInFlight: 0,
    maxBatchesInFlight: 8,
    scribes: [],
    stages: {},
    history: QUIET,
    host: hostStatus(undefined),
    ...given,
  };
};

export const madeUpScribe = (given: Partial<ScribeStatus>): ScribeStatus => {
  const { scribeId = 'a' } = given;
  return {
    receivedBytes: 0,
    scribeId,
    storageUuid: uuidOf(scribeId),
    address: `${scribeId}:1`,
    term: 7,
    leader: null,
    workers: [],
    logBytesSinceSnapshot: 0,
    isShortOfSpace: false,
    logStart: { index: 0, term: 0 },
    tail: { index: 5, term: 7 },
    durableIndex: 5,
    logBytes: 65_536,
    freeBytes: 2 ** 30,
    commitIndex: 5,
    state: 'ok',
    notReady: null,
    configuration: { index: 0, scribes: [] },
    directIo: true,
    writeMode: 'io_uring',
    written: { bytes: 65_536, syncs: 3 },
    noSpace: false,
    shortage: null,
    damaged: [],
    repaired: 0,
    snapshot: null,
    dataBlobs: {
      held: 0,
      bytes: 0,
      missing: 0,
      damaged: 0,
      repaired: 0,
      excessBytes: 0,
      spareBytes: 0,
      isFull: false,
      lastError: null,
    },
    objects: { held: 0, bytes: 0, damaged: [], missing: [], repaired: 0, lastError: null },
    links: {
      transport: 'ws',
      peers: [],
      wanted: [],
      olderWorkers: [],
      nativeUnavailableReason: null,
      notNativeWith: [],
      accepted: 0,
      refusals: 0,
      violations: 0,
    },
    electionTimeoutMillis: 300,
    maxLeaseMillis: 0,
    history: QUIET,
    host: hostStatus(undefined),
    disk: { fileSystem: 'ext4', device: null },
    durabilityWarning: null,
    ...given,
  };
};

/** Returns the status of a cluster. By default, it has the scribes `a`, `b` and `c`, and one worker that leads. */
export const madeUpCluster = (given: Partial<ClusterStatus>): ClusterStatus => {
  const { workers = [madeUpWorker({ role: 'leader' })] } = given;
  return {
    clusterId: 'ab'.repeat(16),
    term: 7,
    leader: workers[0]?.workerId ?? null,
    quorum: true,
    failureTolerance: 1,
    commitIndex: 5,
    appliedIndex: 5,
    configuration: madeUpConfiguration('a', 'b', 'c'),
    scribes: ['a', 'b', 'c'].map((scribeId) => madeUpScribe({ scribeId })),
    workers,
    unreachableWorkers: [],
    brokenLinks: [],
    clocks: [],
    ...given,
  };
};
