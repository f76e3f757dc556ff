/** Plants each known fault in made-up statuses of servers, and tests that the health checker raises the right alarm. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { OLD_HOLD } from '../../../src/apps/logs/server/old-holds.ts';
import { type LogsStatus, updateLogsAlarms } from '../../../src/apps/logs/server/status.ts';
import { FAILED_REQUEST } from '../../../src/apps/streams/http/calls.ts';
import { ENDING_HTTP_CERTIFICATE } from '../../../src/apps/streams/http/port.ts';
import { newSourceState, type SourceState, updateDeliveryAlarms } from '../../../src/apps/typed/deliveries/status.ts';
import { updateRollbackAlarm } from '../../../src/apps/typed/rollback/service.ts';
import { type TimersStatus, updateTimersAlarms } from '../../../src/apps/typed/timers/status.ts';
import { type AlarmKind, Alarms } from '../../../src/base/alarms/alarms.ts';
import { ALARM_CODES } from '../../../src/base/alarms/codes.ts';
import { FAILED_SERVICE, SERVER_ALARMS } from '../../../src/base/alarms/kinds.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { scribeKey } from '../../../src/core/messages.ts';
import type { LinksStatus } from '../../../src/net/links/links.ts';
import type { TcpStatus } from '../../../src/net/links/tcp-statistics.ts';
import type { HostStatus } from '../../../src/net/status/process-status.ts';
import type { DiskTimes, ScribeStatus, WorkerStatus } from '../../../src/net/status/status.ts';
import {
  type ArchiveProgress,
  type ArchiveStatus,
  FAILING_ARCHIVE,
  LOST_HISTORY,
  UNLISTED_ARCHIVE,
  UNREACHABLE_ARCHIVE,
  updateArchiveAlarms,
} from '../../../src/ops/archive/service/status.ts';
import { OTHER_HISTORY } from '../../../src/ops/archive/service/writer-lock.ts';
import { checkHealth, healthOf } from '../../../src/ops/operator/health/checker.ts';
import type { ClusterFacts } from '../../../src/ops/operator/health/facts.ts';
import { DERIVED_ALARMS } from '../../../src/ops/operator/health/kinds.ts';
import { describeServices } from '../../../src/ops/operator/health/services.ts';
import { persistentAlarms } from '../../../src/ops/operator/monitor/check.ts';
import type { BrokenLink, ClusterStatus, ShardStatus } from '../../../src/ops/operator/monitor/cluster-status.ts';
import { madeUpCluster, madeUpScribe, madeUpWorker, uuidOf } from '../../harness/made-up-status.ts';
import { ManualClock } from '../../harness/manual-clock.ts';
import { entriesOf } from '../../harness/reference-entries.ts';
import { DETAILS, problemFields } from './status-fields.ts';

const DAY_MILLIS = 24 * 3_600_000;
const NOW = Date.UTC(2026, 11, 1);

const HOST: HostStatus = {
  name: 'vm',
  cpu: 'any',
  cores: 4,
  memoryBytes: 2 ** 33,
  kernel: '6.1',
  version: '1.2.0',
  node: '20.19.0',
  protocol: 20,
  readsChunks: true,
  wallMillis: NOW,
  descriptors: { open: 40, limit: 65_536 },
  certificate: { startsMillis: NOW - 45 * DAY_MILLIS, endsMillis: NOW + 45 * DAY_MILLIS },
};
const host = (given: Partial<HostStatus>): { host: HostStatus } => ({ host: { ...HOST, ...given } });

const SOUND: TcpStatus = { roundTripMicros: 200, packets: 3000, lostPackets: 1 };
const linksTo = (line: TcpStatus, wanted: LinksStatus['wanted'] = []): LinksStatus => ({
  transport: 'uws',
  peers: ['a', 'b', 'c'].map((id) => ({
    key: scribeKey(uuidOf(id)),
    remote: `${id}:1`,
    outboxBytes: 0,
    line: id === 'b' ? line : SOUND,
  })),
  wanted,
  olderWorkers: [],
  nativeUnavailableReason: null,
  notNativeWith: [],
  accepted: 1,
  refusals: 0,
  violations: 0,
});

const LEADER = madeUpWorker({ role: 'leader', links: linksTo(SOUND), ...host({}) });
const LEARNER = madeUpWorker({ workerId: 'w2', incarnation: '22'.repeat(16), links: linksTo(SOUND), ...host({}) });
const W2 = { workerId: 'w2', address: 'w2:1' };

const scribe = (scribeId: string, given: Partial<ScribeStatus> = {}): ScribeStatus =>
  madeUpScribe({ scribeId, freeBytes: 2 ** 36, workers: [W2], ...host({}), ...given });

interface Planted extends Partial<ClusterStatus> {
  /** Changes to scribe `b`, the leader `w1` and the learner `w2`. */
  readonly b?: Partial<ScribeStatus>;
  readonly w1?: Partial<WorkerStatus>;
  readonly w2?: Partial<WorkerStatus>;
  readonly own?: Partial<HostStatus>;
  readonly times?: Readonly<Record<string, DiskTimes>>;
}

function factsWith({ b, w1, w2, own, times, ...cluster }: Planted): ClusterFacts {
  const typical = { p50Micros: 900, maxMicros: 5000 };
  return {
    cluster: madeUpCluster({
      scribes: [scribe('a'), scribe('b', b), scribe('c')],
      workers: [
        { ...LEADER, ...w1 },
        { ...LEARNER, ...w2 },
      ],
      clocks: ['a', 'b', 'c', 'w1', 'w2'].map((server) => ({ server, aheadMillis: 12, withinMillis: 15 })),
      ...cluster,
    }),
    diskTimes: new Map(Object.entries({ a: typical, b: typical, c: typical, ...times })),
    own: { ...HOST, ...own },
  };
}

const refused = (from: string | null, address: string): BrokenLink => ({ from, address, why: 'connect ECONNREFUSED' });
const silentB = (answersAt: string | null, ...brokenLinks: readonly BrokenLink[]): Partial<ClusterStatus> => ({
  scribes: [
    scribe('a'),
    { scribeId: 'b', address: 'b:1', state: 'unreachable', why: 'connect ECONNREFUSED', answersAt },
    scribe('c'),
  ],
  brokenLinks: [refused(null, 'b:1'), ...brokenLinks],
});
const silentBecause = (why: string): Partial<ClusterStatus> => ({
  scribes: [scribe('a'), { scribeId: 'b', address: 'b:1', state: 'unreachable', why, answersAt: null }, scribe('c')],
  brokenLinks: [{ from: null, address: 'b:1', why }],
});
const withSecrets = (secretIds: readonly string[], previousSecretCallers: readonly string[] = []) =>
  host({ certificate: { ...HOST.certificate!, secretIds, previousSecretCallers } });
/** All servers have a new secret, and the worker `w2` has already dropped the old secret. */
const CHANGED: Planted = {
  scribes: ['a', 'b', 'c'].map((id) => scribe(id, withSecrets(['new', 'old']))),
  w1: { ...withSecrets(['new', 'old']), isCodeSigned: true },
  w2: withSecrets(['new']),
};
/** Assigns zones: one of `letters` to each scribe, and `first` and `second` to the two workers. */
const zoned = (letters: string, first = 'x', second = 'y'): Planted => ({
  scribes: [...letters].map((zone, at) => scribe('abc'.charAt(at), { zone })),
  w1: { zone: first },
  w2: { zone: second },
});
const SPARES = { afterMillis: 600_000, spares: [], waiting: null, last: null };
const SILENT_SPARE = { address: 'd:1', scribeId: null, zone: null, state: 'unreachable' } as const;
const ALL_ELECT = { ...madeUpCluster({}).configuration!, quorums: { commit: 3, vote: 3 } };
const unlinked = { w1: { links: null }, w2: { links: null } };

const following = (durableOnB: number, delayOfB = 1000): WorkerStatus['scribes'] =>
  ['a', 'b', 'c'].map((scribeId) => ({
    scribeId,
    durableIndex: scribeId === 'b' ? durableOnB : 900,
    isFenced: false,
    delaysMicros: [0, 1, 2].map(() => (scribeId === 'b' ? delayOfB : 1000)),
  }));
const dataBlobs = (changes: object) => ({
  dataBlobs: {
    held: 3,
    bytes: 9,
    excessBytes: 0,
    spareBytes: 0,
    missing: 0,
    damaged: 0,
    repaired: 0,
    isFull: false,
    lastError: null,
    ...changes,
  },
});
const objects = (given: Partial<ScribeStatus['objects']>) => ({ objects: { ...scribe('b').objects, ...given } });
const SNAPSHOT = { id: 'ab'.repeat(32), kind: 'snapshot', index: 4, blocks: 1 } as const;
const MEBIBYTE = 2 ** 20;
const bounded = { snapshots: { lastError: null, failures: 0, logBytes: 4 * MEBIBYTE } };
const logsOf = (...mebibytes: readonly number[]) =>
  ['a', 'b', 'c'].map((id, at) => scribe(id, { logBytesSinceSnapshot: mebibytes[at]! * MEBIBYTE }));
const alone = (detail: string, ageMillis: number): Planted => ({
  workers: [
    { ...LEADER, history: { ...LEADER.history, events: [{ kind: 'lost', who: 'x', term: 0, detail, ageMillis }] } },
  ],
});

/** The worker of a process with only named machines, after it has stopped following shard 0. */
const DORMANT: WorkerStatus = { ...LEARNER, isIdle: true, configuration: { index: 0, scribes: [] } };

/** States that look like faults, but must raise no alarm. */
const HARMLESS: Readonly<Record<string, Planted>> = {
  'a scribe that lacks only the newest entries': {
    w1: { commitIndex: 900, settledIndex: 500, scribes: following(500) },
  },
  'alarms that are malformed': { b: { alarms: [null, { code: 1 }] as never }, w2: { alarms: 7 as never } },
  'a snapshot that is just being made': { w1: bounded, scribes: logsOf(12, 12, 12) },
  'one long log among short ones': { w1: bounded, scribes: logsOf(1, 90, 1) },
  'the failed snapshot of a former leader': { w2: { snapshots: { lastError: 'X', failures: 1, logBytes: 1 } } },
  'a deploy that waits for the other workers': { w1: { deploy: { wanted: 'abcdef12', refusal: null } } },
  'a scribe that was removed': alone('scribe', 1000),
  'a worker that was taken away long ago': alone('worker', 3_600_000),
};

/** Returns the `alarms` field of a server's status after `raise` has run on the server's alarms. */
function raising(raise: (alarms: Alarms) => void) {
  const alarms = new Alarms(silentLogger, new ManualClock());
  raise(alarms);
  return { alarms: alarms.list() };
}
const raised = (kind: AlarmKind, message: string) => raising((alarms) => alarms.raise(kind, message));
const withArchive = (archive: ArchiveStatus) => raising((alarms) => updateArchiveAlarms(alarms, archive));
const withLogs = (logs: LogsStatus) => raising((alarms) => updateLogsAlarms(alarms, logs, true));
const withTimers = (timers: TimersStatus) => raising((alarms) => updateTimersAlarms(alarms, timers, true));
const withDelivery = (state: Partial<SourceState>) =>
  raising((alarms) => updateDeliveryAlarms(alarms, [{ ...newSourceState('seats/3:held'), ...state }], NOW));
const ARCHIVE = { setting: { url: '/a' }, wanted: { url: '/a' }, key: 'none' } as const;
const PROGRESS = { index: 9, lagMillis: 0, snapshotIndex: 0, gaps: [], lastError: null };
const SCRUB = { passed: 0, repaired: 0, damaged: 0, missing: 0, lostDataBlobs: 0, fault: 'quoted' };
const LOGS = { count: 1, bytes: 1, largest: [], busiest: [] };
const TIMERS = { pending: 1, nextMillis: 1, failed: 0, lastFailure: null, lateMillis: 0, firingError: null };
const archiving = (more: Partial<ArchiveProgress>): Planted => ({
  w1: withArchive({ ...ARCHIVE, progress: { ...PROGRESS, ...more } }),
});
const GROUP = { log: 'l', name: 'g', floor: 0, lag: 1, pending: 1, trimmed: 0, refused: 0, deadLetters: 1 };
const consuming = (more: object): Planted => ({
  w1: withLogs({ ...LOGS, groups: { count: 1, lagging: [{ ...GROUP, ...more }] } }),
});
/** The alarms of a worker whose services have checked healthy statistics. They register every kind that they check. */
const SOUND_SERVICES = new Alarms(silentLogger);
updateLogsAlarms(SOUND_SERVICES, LOGS, true);
updateTimersAlarms(SOUND_SERVICES, TIMERS, true);
updateDeliveryAlarms(SOUND_SERVICES, [], NOW);
updateRollbackAlarm(SOUND_SERVICES, [], true);
updateArchiveAlarms(SOUND_SERVICES, { ...ARCHIVE, progress: PROGRESS });
/** The kinds of alarms that a server raises itself when an event occurs. */
const REPORTED = [
  ...SERVER_ALARMS,
  ENDING_HTTP_CERTIFICATE,
  FAILED_REQUEST,
  FAILING_ARCHIVE,
  LOST_HISTORY,
  OLD_HOLD,
  OTHER_HISTORY,
  UNLISTED_ARCHIVE,
  UNREACHABLE_ARCHIVE,
];
const OF_SERVICES = [...REPORTED, ...SOUND_SERVICES.kinds];
const ALL_ALARMS = {
  ...DERIVED_ALARMS,
  ...Object.fromEntries(OF_SERVICES.map(({ code, severity, costs, remedy }) => [code, { severity, costs, remedy }])),
};
const FAILING = raised(FAILED_SERVICE, 'the service mail is failing').alarms[0]!;

/** Each row has a name, the planted fault, and the code, subject and message of the expected alarm. */
/** A shard of the machine `seats` with a quota of 100 MiB, on the servers of shard 0. */
const seats = (position: number, planted: Planted = {}, given: Partial<ShardStatus> = {}): ShardStatus => ({
  label: `seats/${position}`,
  machine: 'seats',
  usedBytes: 2 ** 20,
  quotaBytes: 100 * 2 ** 20,
  status: factsWith(planted).cluster,
  ...given,
});
const secondShard = (planted: Planted, given: Partial<ShardStatus> = {}): Planted => ({
  shards: [seats(0), seats(1, planted, given)],
});
const WITH_OLD_DISK = {
  index: 1,
  scribes: madeUpCluster({}).configuration!.scribes.with(2, {
    scribeId: 'c',
    storageUuid: 'dead'.repeat(8),
    address: 'c:1',
  }),
};

const FAULTS: readonly (readonly [string, Planted, string, string, RegExp])[] = [
  [
    'a shard without a leader',
    secondShard({ w1: { role: 'learner' } }),
    'no-leader',
    'shard seats/1',
    /no worker leads/,
  ],
  [
    'a shard without a worker',
    secondShard({ workers: [] }),
    'shard-without-worker',
    'shard seats/1',
    /no running worker/,
  ],
  [
    'a machine that no worker was given',
    { shards: [0, 1].map((position) => seats(position, { workers: [] })) },
    'machine-without-worker',
    'machine seats',
    /no running worker/,
  ],
  [
    'a shard that has missed the replacement of a disk',
    secondShard({ configuration: WITH_OLD_DISK }),
    'lagging-members',
    'shard seats/1',
    /^it lacks the voter c \(disk 632020\), and it still counts on c \(disk deadde\)$/,
  ],
  [
    'a leader without an item of `receives`',
    secondShard({ w2: { services: { deliveries: { stats: { receives: ['shop:sold'] } } } } }),
    'missing-receives',
    'shard seats/1',
    /w1 was started without shop:sold/,
  ],
  ['a filling quota', secondShard({}, { usedBytes: 70 * 2 ** 20 }), 'filling-quota', 'shard seats/1', /\(70 %\)/],
  [
    'damage in one shard',
    secondShard({ b: { damaged: [{ from: 3, to: 4 }] } }),
    'damaged-log',
    'scribe b in shard seats/1',
    /cannot read 1 parts/,
  ],
  [
    'a scribe that is silent in one shard only',
    secondShard({ ...silentB(null), ...unlinked }),
    'silent-server',
    'scribe b in shard seats/1',
    /ECONNREFUSED/,
  ],
  [
    'a scribe that is silent in all shards',
    { ...silentB(null), ...unlinked, shards: [0, 1].map((at) => seats(at, { ...silentB(null), ...unlinked })) },
    'silent-server',
    'scribe b',
    /ECONNREFUSED/,
  ],
  [
    'little space on the disk of all shards',
    { b: { freeBytes: 2 ** 20 }, ...secondShard({ b: { freeBytes: 2 ** 20 } }) },
    'little-space',
    'disk of scribe b',
    /are free/,
  ],
  [
    'a slow disk',
    { times: { b: { p50Micros: 64_000, maxMicros: 90_000 } } },
    'slow-disk',
    'disk of scribe b',
    /64\.0 ms, but on the other disks 900 µs/,
  ],
  [
    'a disk that hangs now and then',
    {
      b: {
        history: {
          runsMillis: 1,
          events: [],
          activity: {
            intervalMillis: 2000,
            ageMillis: 0,
            amounts: [],
            p50Micros: [],
            p99Micros: [2e6, 900, 2e6, 2e6, 2e6, 2e6],
            maxMicros: [],
          },
        },
      },
    },
    'slow-disk',
    'disk of scribe b',
    /hung for more than a second 5 times/,
  ],
  [
    'a disk that does not sync',
    { b: { durabilityWarning: 'tmpfs is memory' } },
    'unsynced-disk',
    'disk of scribe b',
    /memory/,
  ],
  [
    'a link that loses packets',
    { w1: { links: linksTo({ ...SOUND, lostPackets: 90 }) } },
    'lossy-link',
    'w1 → scribe b',
    /90 of 3,000 packets/,
  ],
  [
    'a link that is cut, if only in one direction',
    { brokenLinks: [refused('w2', 'b:1')] },
    'cut-link',
    'w2 → scribe b',
    /w2 cannot reach b:1: connect/,
  ],
  [
    'a server that workers reach but the operator does not',
    { ...silentB(null), w1: { links: linksTo(SOUND, [{ address: 'b:1', state: 'up', failure: null }]) } },
    'cut-link',
    'this command → scribe b',
    /w1 can reach b:1/,
  ],
  [
    'a clock that is off',
    {
      clocks: [
        { server: 'w1', aheadMillis: 3_600_003, withinMillis: 20 },
        { server: 'a', aheadMillis: 3, withinMillis: 9 },
      ],
    },
    'wrong-clock',
    'clock of w1',
    /1 h ahead/,
  ],
  ['an old version', { w2: host({ version: '1.1.9' }) }, 'old-version', 'worker w2', /1\.1\.9, not 1\.2\.0/],
  ['a wrong address of a scribe', silentB('b:2'), 'wrong-address', 'scribe b', /is at b:2, but is expected at b:1/],
  [
    'a wrong address of a worker',
    { unreachableWorkers: ['w2:1'], brokenLinks: [refused(null, 'w2:1')] },
    'wrong-address',
    'worker at w2:1',
    /linked to a, b, c, but does not answer at w2:1/,
  ],
  ['a scribe that gives a wrong address', { b: { address: '0.0.0.0:1' } }, 'wrong-address', 'scribe b', /0\.0\.0\.0/],
  ['a full disk', { b: { noSpace: true, shortage: 'NO_SPACE' } }, 'full-disk', 'disk of scribe b', /no room/],
  ['a disk that is almost full', { b: { freeBytes: 2 ** 28 } }, 'little-space', 'disk of scribe b', /256\.0 MiB/],
  [
    'few descriptors',
    { b: host({ descriptors: { open: 40, limit: 256 } }) },
    'few-descriptors',
    'scribe b',
    /only 256/,
  ],
  [
    'used up descriptors',
    { b: host({ descriptors: { open: 4000, limit: 4096 } }) },
    'few-descriptors',
    'scribe b',
    /4000 of 4096/,
  ],
  [
    'an ending certificate',
    { b: host({ certificate: { startsMillis: NOW - 80 * DAY_MILLIS, endsMillis: NOW + 10 * DAY_MILLIS } }) },
    'ending-certificate',
    'certificate of scribe b',
    /expires in 10 d/,
  ],
  ['too few scribes', { quorum: false }, 'no-quorum', 'the cluster', /only \d of 3/],
  ['no leader', { w1: { role: 'learner' } }, 'no-leader', 'the cluster', /no worker leads/],
  ['an entry that nobody can read', { w1: { haltedAt: 77 } }, 'halted-log', 'worker w1', /entry 77/],
  ['full memory', { w1: { memory: { share: 0.9, limitBytes: 2 ** 30 } } }, 'full-memory', 'worker w1', /90 %/],
  [
    'a worker that cannot serve',
    { w2: { notReady: 'MEMORY_FULL: quoted' } },
    'worker-not-ready',
    'worker w2',
    /serve: MEMORY_FULL$/,
  ],
  [
    'a worker that hangs',
    { unreachableWorkers: ['w2:1'], brokenLinks: [{ from: null, address: 'w2:1', why: 'no answer in time' }] },
    'silent-server',
    'worker at w2:1',
    /does not answer/,
  ],
  [
    'a scribe that is gone',
    { ...silentB(null, refused('w1', 'b:1')), ...unlinked },
    'silent-server',
    'scribe b',
    /b:1/,
  ],
  ['a scribe that failed', { b: { state: 'failed' } }, 'idle-scribe', 'scribe b', /failed/],
  [
    'a scribe whose disk went back in time',
    { w1: { scribes: [{ scribeId: 'b', durableIndex: 0, isFenced: true, delaysMicros: [] }] } },
    'fenced-scribe',
    'scribe b',
    /lost entries/,
  ],
  ['a damaged log', { b: { damaged: [{ from: 1, to: 2 }] } }, 'damaged-log', 'scribe b', /1 part/],
  [
    'a scribe that stays one entry behind',
    { w1: { commitIndex: 900, settledIndex: 900, scribes: following(899) } },
    'lagging-scribe',
    'scribe b',
    /lacks 1 /,
  ],
  [
    'a scribe that has confirmed nothing',
    { w1: { settledIndex: 5, scribes: following(0) } },
    'lagging-scribe',
    'scribe b',
    /confirmed nothing/,
  ],
  [
    'a scribe that answers and has all entries, but no link to the leader',
    { w1: { links: { ...linksTo(SOUND), peers: linksTo(SOUND).peers.filter(({ remote }) => remote !== 'b:1') } } },
    'cut-link',
    'w1 → scribe b',
    /no link to b:1/,
  ],
  ['a slow scribe', { w1: { scribes: following(900, 40_000) } }, 'slow-scribe', 'scribe b', /40\.0 ms.*not its disk/],
  [
    'a scribe without files',
    { b: { noSpace: true, shortage: 'RESOURCE_EXHAUSTED' } },
    'idle-scribe',
    'scribe b',
    /open/,
  ],
  [
    'a scribe of another protocol',
    {
      scribes: [
        scribe('a'),
        { scribeId: 'b', address: 'b:1', state: 'unreachable', why: 'WRONG_PROTOCOL: 9', answersAt: null },
      ],
    },
    'wrong-protocol',
    'scribe b at b:1',
    /9/,
  ],
  [
    'a standby that cannot lead',
    { workers: [...alone('worker', 5000).workers!, DORMANT] },
    'last-worker',
    'the cluster',
    /only w1 is left/,
  ],
  ['a worker that did not come back', alone('worker', 5000), 'last-worker', 'the cluster', /x has been gone for 5/],
  [
    'data blobs that fail',
    { w1: withLogs({ ...LOGS, flushError: 'flushing: no space' }) },
    'failing-flush',
    'the cluster',
    /flushing named logs fails/,
  ],
  [
    'expiry that is on hold',
    { w1: withLogs({ ...LOGS, isHeld: true }) },
    'held-expiry',
    'the cluster',
    /held since a restore/,
  ],
  [
    'a timer that is late',
    { w1: withTimers({ ...TIMERS, lateMillis: 12_000 }) },
    'late-timers',
    'the cluster',
    /a timer is late by 12/,
  ],
  ['a service that fails', { w2: { alarms: [FAILING] } }, 'failed-service', 'worker w2', /mail/],
  ['an archive that lags', archiving({ lagMillis: 12_000 }), 'late-archive', 'the cluster', /lags by 12/],
  ['a gap in the archive', archiving({ gaps: [{ from: 5, to: 9 }] }), 'archive-gap', 'the cluster', /5 to 9/],
  [
    'damage in the archive',
    archiving({ scrub: { ...SCRUB, damaged: 2 } }),
    'damaged-archive',
    'the cluster',
    /2 damaged/,
  ],
  [
    'a lost data blob',
    archiving({ scrub: { ...SCRUB, lostDataBlobs: 1 } }),
    'lost-data-blob',
    'the cluster',
    /1 data blob/,
  ],
  ['a missing key', { w2: withArchive({ ...ARCHIVE, key: 'missing' }) }, 'no-archive-key', 'worker w2', /key/],
  [
    'another archive',
    { w2: withArchive({ ...ARCHIVE, wanted: { url: '/b' } }) },
    'other-archive',
    'worker w2',
    /another/,
  ],
  [
    'snapshots that fail',
    { w1: { snapshots: { lastError: 'BAD_SNAPSHOT: quoted', failures: 3, logBytes: null } } },
    'failing-snapshots',
    'the cluster',
    /3 snapshots failed$/,
  ],
  [
    'a snapshot that never ends',
    { w1: bounded, scribes: logsOf(48, 2, 48) },
    'overdue-snapshot',
    'the cluster',
    /48.* after 4/,
  ],
  [
    'a damaged snapshot',
    { b: objects({ damaged: [SNAPSHOT] }) },
    'damaged-object',
    'scribe b',
    /cannot read the snapshot at entry 4/,
  ],
  [
    'a missing bundle',
    { b: objects({ missing: [{ ...SNAPSHOT, kind: 'bundle', index: null }] }) },
    'missing-object',
    'scribe b',
    /bundle ababab/,
  ],
  ['a damaged data blob', { b: dataBlobs({ damaged: 1 }) }, 'damaged-data-blob', 'scribe b', /parts of 1 data blob$/],
  ...REPORTED.map(
    (kind) =>
      [
        `the alarm ${kind.code}`,
        { b: raised(kind, 'it') },
        kind.code,
        kind.scope === 'cluster' ? 'the cluster' : 'scribe b',
        /it/,
      ] as const,
  ),
  [
    'a stuck delivery',
    { w1: withDelivery({ stuckAt: 7 }) },
    'stuck-delivery',
    'the cluster',
    /seats\/3:held .* event 7/,
  ],
  [
    'a late delivery',
    { w1: withDelivery({ behindSinceMillis: NOW - 40_000 }) },
    'late-delivery',
    'the cluster',
    /late by 40/,
  ],
  ['failed timers', { w1: withTimers({ ...TIMERS, unresolved: 2 }) }, 'failed-timers', 'the cluster', /2 timers/],
  [
    'calls that a rollback would lose',
    {
      w1: raising((alarms) =>
        updateRollbackAlarm(
          alarms,
          [{ version: 1, code: null, untilMillis: 0, bytes: 9, recorded: 1, unrecorded: 1 }],
          true,
        ),
      ),
    },
    'lossy-rollback',
    'the cluster',
    /version 1/,
  ],
  ['a stopped group', consuming({ trimmed: 1 }), 'stopped-group', 'the cluster', /1 consumer group$/],
  ['refused dead letters', consuming({ refused: 1 }), 'refused-dead-letters', 'the cluster', /1 consumer group$/],
  [
    'a learner with full memory',
    { w2: { memory: { share: 0.9, limitBytes: 2 ** 30 } } },
    'full-standby',
    'worker w2',
    /90 %/,
  ],
  [
    'a refused certificate',
    { brokenLinks: [{ from: 'w2', address: 'b:1', why: 'BAD_CERTIFICATE: withdrawn' }] },
    'refused-certificate',
    'w2 → scribe b',
    /withdrawn/,
  ],
  [
    'a server with another secret',
    { brokenLinks: [{ from: 'w2', address: 'b:1', why: 'BAD_CERTIFICATE: its certificate is not of this secret' }] },
    'other-secret',
    'w2 → scribe b',
    /not of this secret/,
  ],
  [
    'a scribe with which this command cannot finish a TLS handshake',
    silentBecause('the TLS handshake failed: the other side does not allow TLS 1.3'),
    'failed-handshake',
    'scribe b',
    /TLS 1\.3/,
  ],
  [
    'a hung scribe to which the links are still open',
    silentBecause('no answer within 2000 ms'),
    'silent-server',
    'scribe b',
    /no answer within/,
  ],
  [
    'a server that lacks the new secret',
    { ...CHANGED, w2: withSecrets(['old']) },
    'changing-secret',
    'the cluster',
    /^the new secret of scribe a is not the secret of worker w2$/,
  ],
  [
    'a server that has the two secrets in the wrong order',
    { ...CHANGED, w2: withSecrets(['old', 'new']) },
    'changing-secret',
    'the cluster',
    /is not the secret of worker w2$/,
  ],
  [
    'a client that uses the previous secret',
    { ...CHANGED, w2: withSecrets(['new', 'old'], ['client app']) },
    'changing-secret',
    'the cluster',
    /^the previous secret is used by client app$/,
  ],
  [
    'code that is signed only under the previous secret',
    { ...CHANGED, w1: withSecrets(['new', 'old']) },
    'changing-secret',
    'the cluster',
    /^no leader has signed/,
  ],
  [
    'a client that uses the previous secret in one shard only',
    { ...CHANGED, shards: [seats(0, { ...CHANGED, w2: withSecrets(['new', 'old'], ['client app']) })] },
    'changing-secret',
    'the cluster',
    /^the previous secret is used by client app$/,
  ],
  [
    'code of a shard that is signed only under the previous secret',
    { ...CHANGED, shards: [seats(0, CHANGED), seats(1, { ...CHANGED, w1: withSecrets(['new', 'old']) })] },
    'changing-secret',
    'the cluster',
    /^no leader has signed the stored code of seats\/1 /,
  ],
  [
    'a previous secret that nothing needs in a cluster with only named machines',
    { ...CHANGED, w1: { ...withSecrets(['new', 'old']), isIdle: true }, shards: [seats(0, CHANGED)] },
    'droppable-secret',
    'the cluster',
    /accepted by scribe a, scribe b, scribe c, worker w1$/,
  ],
  ['a previous secret that nothing needs', CHANGED, 'droppable-secret', 'the cluster', /accepted by scribe a, .* w1$/],
  ['missing data blobs', { b: dataBlobs({ missing: 2 }) }, 'missing-object', 'scribe b', /is missing 2 data blobs/],
  ['two of three scribes in one zone', zoned('xxy'), 'zone-holds-quorum', 'the cluster', /zone x \(a, b\)/],
  [
    'a zone that quorums need',
    { ...zoned('xyz'), configuration: ALL_ELECT },
    'zone-holds-quorum',
    'the cluster',
    /3 to elect$/,
  ],
  ['workers in one zone', zoned('xyz', 'x', 'x'), 'zone-holds-workers', 'the cluster', /zone x/],
  [
    'a second zone whose worker cannot lead',
    { ...zoned('xyz'), w2: { ...DORMANT, zone: 'y' } },
    'zone-holds-workers',
    'the cluster',
    /zone x/,
  ],
  [
    'a preferred zone whose worker cannot lead',
    {
      ...zoned('xyz'),
      workers: [
        { ...LEADER, zone: 'x', leaderZone: 'z' },
        { ...LEARNER, zone: 'y', leaderZone: 'z' },
        { ...DORMANT, workerId: 'w3', zone: 'z', leaderZone: 'z' },
      ],
    },
    'leader-zone',
    'the cluster',
    /no worker is in zone z/,
  ],
  ['a worker without a zone', { ...zoned('xyz'), w2: {} }, 'no-zone', 'the cluster', /for w2$/],
  [
    "workers that disagree on the leader's zone",
    { w2: { leaderZone: 'y' } },
    'leader-zone',
    'the cluster',
    /w1: none, w2: y/,
  ],
  ['a leader without spares', { w2: { spares: SPARES } }, 'no-spare', 'worker w1', /not given/],
  ['a silent spare', { w1: { spares: { ...SPARES, spares: [SILENT_SPARE] } } }, 'no-spare', 'the cluster', /d:1/],
  [
    'one unreachable spare of two',
    { w1: { spares: { ...SPARES, spares: [SILENT_SPARE, { ...SILENT_SPARE, state: 'ready' }] } } },
    'no-spare',
    'spare at d:1',
    /unreachable/,
  ],
  [
    'a lease that is not granted',
    { w1: { lease: { millis: 500, held: false } } },
    'no-lease',
    'the cluster',
    /a, b, c/,
  ],
  [
    'a pending replacement',
    { w1: { spares: { ...SPARES, waiting: 'why' } } },
    'pending-replacement',
    'the cluster',
    /why/,
  ],
  ['no room for data blobs', { b: dataBlobs({ isFull: true }) }, 'full-of-data-blobs', 'scribe b', /no room/],
  [
    'a refused deploy',
    { w1: { deploy: { wanted: 'abcdef12', refusal: 'quoted' } } },
    'refused-deploy',
    'the cluster',
    /abcdef/,
  ],
];

const each = (type: string, plant: (change: object) => Planted, values: object) =>
  Object.entries(values).map(([field, value]) => [`${type}.${field}`, plant({ [field]: value })] as const);
const timing = (change: object): Planted => ({ w1: withTimers({ ...TIMERS, ...change }) });

/** Maps each status field that can report a problem to a cluster in which only that field does. */
const PROBLEMS = new Map([
  ...each('ArchiveProgress', archiving, { gaps: [{ from: 1, to: 2 }], lagMillis: 60_000 }),
  ...each('ArchiveStatus', (it) => ({ w2: withArchive({ ...ARCHIVE, ...it }) }), {
    isReadOnly: true,
    key: 'unused',
    setting: null,
    wanted: { url: '/b' },
  }),
  ...each('GroupStatus', consuming, { refused: 1, trimmed: 1 }),
  ...each('HostStatus', (it) => ({ b: host(it) }), {
    certificate: { startsMillis: 0, endsMillis: NOW },
    descriptors: { open: 9, limit: 9 },
    version: '0.0.1',
  }),
  ...each('LinksStatus', (it) => ({ w1: { links: { ...linksTo(SOUND), ...it } } }), { peers: [] }),
  ...each('LogsStatus', (it) => ({ w1: withLogs({ ...LOGS, ...it }) }), { isHeld: true, flushError: 'x' }),
  ...each('ObjectsStatus', (it) => ({ b: objects(it) }), { damaged: [SNAPSHOT], missing: [SNAPSHOT] }),
  ...each('DataBlobsStatus', (it) => ({ b: dataBlobs(it) }), { damaged: 1, isFull: true, missing: 1 }),
  ...each('ScribeStatus', (b) => ({ b }), {
    damaged: [{ from: 1, to: 1 }],
    awaitedShards: ['seats/1'],
    durabilityWarning: 'x',
    freeBytes: 0,
    noSpace: true,
    shortage: 'NO_SPACE',
    state: 'failed',
    alarms: [FAILING],
  }),
  ...each('ScrubStats', (scrub) => archiving({ scrub } as never), { damaged: 1, lostDataBlobs: 1, missing: 1 }),
  ...each('SnapshotsStatus', (it) => ({ w1: { snapshots: { ...LEADER.snapshots, ...it } } }), { lastError: 'x' }),
  ...each('SparesStatus', (it) => ({ w1: { spares: { ...SPARES, ...it } } }), { spares: [SILENT_SPARE], waiting: 'x' }),
  ...each('TcpStatus', (it) => ({ w1: { links: linksTo({ ...SOUND, ...it }) } }), { lostPackets: 900 }),
  ...each('TimerStats', timing, { unresolved: 1 }),
  ...each('TimersStatus', timing, { lateMillis: 60_000 }),
  ...each('WorkerStatus', (w1) => ({ w1 }), {
    deploy: { wanted: 'ab', refusal: 'x' },
    lease: { millis: 1, held: false },
    scribes: following(900, 40_000),
  }),
  ...each('WorkerStatus', (w2) => ({ w2 }), {
    awaitedShards: ['seats/1'],
    haltedAt: 1,
    memory: { share: 1, limitBytes: 1 },
    missing: { index: 1, term: 1, knownBy: 'a' },
    notReady: 'x',
    alarms: [FAILING],
  }),
]);

describe('the health checker', () => {
  test('finds nothing wrong with a healthy cluster', () => {
    assert.deepEqual(checkHealth(factsWith({ w1: { alarms: SOUND_SERVICES.list() } })), []);
  });

  for (const [fault, planted, code, subject, message] of FAULTS)
    test(`finds ${fault}, and nothing else`, () => {
      const found = checkHealth(factsWith(planted));
      assert.deepEqual(
        found.map((one) => [one.code, one.subject]),
        [[code, subject]],
      );
      assert.match(found[0]!.message, message);
    });

  test('advises waiting, and no deletion, while the first worker of a new machine starts', () => {
    const shards = [0, 1].map((position) => seats(position, { workers: [] }));
    const found = checkHealth(factsWith({ shards, w2: { awaitedShards: ['seats/0', 'seats/1'] } }));
    assert.deepEqual(found.map(({ code }) => code).sort(), ['no-leader', 'no-leader', 'worker-not-ready']);
    assert.match(found.find(({ code }) => code === 'no-leader')!.remedy, /^wait/);
  });

  for (const [what, planted] of Object.entries(HARMLESS))
    test(`finds nothing in ${what}`, () => assert.deepEqual(checkHealth(factsWith(planted)), []));

  test('rates a cluster as bad, which pauses a rolling restart, while any scribe cannot help a quorum', () => {
    const healthWith = (planted: Planted) => healthOf(checkHealth({ cluster: factsWith(planted).cluster }));
    const lagging = { w1: { settledIndex: 900, scribes: following(800) } };
    for (const planted of [silentB(null), lagging, { b: { state: 'joining' } }, { b: { noSpace: true } }] as const)
      assert.equal(healthWith(planted), 'bad');
    assert.deepEqual([healthWith({}), healthWith({ w2: host({ version: '1.1.9' }) })], ['good', 'warning']);
  });

  test('treats an alarm as persistent if it worsens or recurs, but not if it comes from a brief restart', () => {
    const lasting = (...polls: readonly Planted[]) =>
      persistentAlarms(polls.map((planted) => checkHealth(factsWith(planted))))?.map(({ code }) => code) ??
      'polls again';
    const failing = (lagMillis: number) => ({
      w1: { alarms: [...archiving({ lagMillis }).w1!.alarms!, ...raised(FAILING_ARCHIVE, 'archiving fails').alarms] },
    });
    assert.deepEqual(lasting(failing(9000), failing(11_000)), ['failing-archive']);
    const low = { b: { freeBytes: 1 } };
    const full = { b: { noSpace: true, shortage: 'NO_SPACE' } } as const;
    assert.deepEqual([lasting(low, full), lasting(low, full, full)], ['polls again', ['full-disk']]);
    assert.deepEqual([lasting(low, {}, low), lasting(low, full, low, full)], [['little-space'], ['full-disk']]);
    assert.deepEqual(
      [lasting({}), lasting({}, silentB(null)), lasting(silentB(null), {}, {})],
      ['polls again', [], []],
    );
  });

  test("ignores a former leader's alarms about the cluster", () => {
    const w2 = { ...archiving({ lagMillis: 12_000 }).w1, role: 'leader', term: LEADER.term - 1 } as const;
    assert.deepEqual(checkHealth(factsWith({ w2 })), []);
  });

  test("adds --shard to the commands that a shard's alarm advises", () => {
    const remedy = 'mend `snapshot`, and run `timers drop`, `snapshot take --shard` or `machines quota`';
    const [found] = checkHealth(factsWith(secondShard({ b: { alarms: [{ ...FAILING, remedy }] } })));
    assert.equal(
      found?.remedy,
      'mend `snapshot`, and run `timers drop --shard seats/1`, `snapshot take --shard seats/1` or `machines quota`',
    );
  });

  test('reports once, and in its shard, an alarm that a scribe lists for both a shard and shard 0', () => {
    const b = {
      alarms: [{ ...FAILING, code: 'full-quota', subject: 'scribe b', message: 'shard seats/1: it is full' }],
    };
    const found = checkHealth(factsWith({ b, ...secondShard({ b, quorum: false }, { usedBytes: 99 * 2 ** 20 }) }));
    assert.deepEqual(
      found.map(({ code, subject, shard, message }) => [code, subject, shard, message]),
      [['full-quota', 'scribe b in shard seats/1', 'seats/1', 'it is full']],
    );
  });

  test('leaves out the malformed status of a service, but not one with the fields of a later version', () => {
    const mail = { stats: { sent: 3, by: {} }, later: 1 };
    const malformed = [null, 'text', { lines: 'text' }, { tables: [{}] }];
    const facts = factsWith({ w2: { services: { ...malformed, mail } as never } });
    assert.deepEqual(describeServices(facts.cluster.workers), { lines: ['mail: sent 3'], tiles: [], tables: [] });
  });

  test('leaves out a malformed alarm, but not one with the fields of a later version', () => {
    const changes = [
      { message: {} },
      { severity: 'fatal' },
      { sinceMillis: 1e300 },
      { sinceMillis: 'now' },
      { later: 1 },
    ];
    const alarms = [null, ...changes.map((change) => ({ ...FAILING, ...change }))] as never;
    assert.deepEqual(checkHealth(factsWith({ w2: { alarms } })), [
      { ...FAILING, subject: 'worker w2', server: 'worker w2' },
    ]);
  });

  test('does not let a server raise an alarm in the name of another', () => {
    const alarms = [{ ...FAILING, subject: 'scribe a', server: 'scribe a', state: 'fenced' }];
    assert.deepEqual(checkHealth(factsWith({ w2: { alarms } })), [
      { ...FAILING, subject: 'worker w2', server: 'worker w2' },
    ]);
  });

  test('limits the number and the length of the alarms that a server reports', () => {
    const alarms = Array(5000).fill({ ...FAILING, remedy: '\n'.repeat(5000) });
    const found = checkHealth(factsWith({ w2: { alarms } }));
    assert.equal(found.length, 2048);
    assert.equal(found[0]!.remedy, ' '.repeat(1000));
  });

  test('raises an alarm for every status field that can report a problem', () => {
    assert.deepEqual(problemFields().toSorted(), [...PROBLEMS.keys()].toSorted());
    for (const [field, planted] of PROBLEMS)
      assert.ok(checkHealth(factsWith(planted)).length > 0, `nothing shows ${field}`);
    for (const code of Object.values(DETAILS)) assert.ok(code in ALL_ALARMS, code);
  });

  test('has a test for each alarm', () => {
    const planted = new Set(FAULTS.map(([, , code]) => code));
    for (const problem of PROBLEMS.values()) for (const { code } of checkHealth(factsWith(problem))) planted.add(code);
    assert.deepEqual([...planted].toSorted(), Object.keys(ALL_ALARMS).toSorted());
  });

  test('does not advise deleting a machine while a silent server may run it', () => {
    const remedyWith = (unreachableWorkers: string[]) =>
      checkHealth(factsWith({ shards: [seats(0, { workers: [] })], unreachableWorkers })).find(
        ({ code }) => code === 'machine-without-worker',
      )!.remedy;
    assert.match(remedyWith([]), /machines delete/);
    assert.doesNotMatch(remedyWith(['w3:1']), /delete/);
  });

  test('does not call a previous secret droppable while a server is silent', () => {
    const codes = checkHealth(factsWith({ ...CHANGED, unreachableWorkers: ['w3:1'] })).map(({ code }) => code);
    assert.deepEqual(codes, ['silent-server', 'changing-secret']);
  });

  test("blames this machine's clock if all servers' clocks agree", () => {
    const clocks = ['a', 'b'].map((server) => ({ server, aheadMillis: -90_000, withinMillis: 5 }));
    assert.deepEqual(
      checkHealth(factsWith({ clocks })).map(({ subject, message }) => [subject, message]),
      [['clock of this machine', 'it is 1 min 30 s ahead of the others']],
    );
  });

  test('has exactly the alarms that docs/reference/alarms.md explains, with their severities and costs', () => {
    const expected = Object.entries(ALL_ALARMS).map(
      ([code, { severity, costs }]) => `${code} Severity: \`${severity}\`. Cost: ${costs}.`,
    );
    assert.deepEqual(entriesOf('alarms.md'), expected.toSorted());
    assert.deepEqual(ALARM_CODES, new Set(Object.keys(ALL_ALARMS)));
  });
});
