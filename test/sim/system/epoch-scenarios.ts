/**
 * Scenarios that restore named logs and timers. They check which of the positions that clients remember are still valid
 * after a restore, and what may expire.
 */
import { GROUP_OPERATION } from '../../../src/apps/logs/format/groups.ts';
import { decodeAnswers, encodeOperation, type Operation } from '../../../src/apps/logs/format/operations.ts';
import { ANYBODY } from '../../../src/apps/streams/http/access.ts';
import type { Handler, ResponseHeaders } from '../../../src/apps/streams/http/exchange.ts';
import type { ScriptoriumError } from '../../../src/index.ts';
import type { RecordId } from '../../../src/logs.ts';
import { archiveStats } from '../../../src/ops/archive/service/status.ts';
import { demand } from '../violation.ts';
import { ARCHIVE, leaderOf, start } from './archive-scenarios.ts';
import type { Scribe } from './cluster.ts';
import { ALARMS, type alarmsIn } from './edges/alarms.ts';
import { Process } from './edges/process.ts';
import type { SystemMutant } from './mutants.ts';
import { disturb, PROGRESS, type Scene, snapshot } from './stage.ts';
import type { World } from './world.ts';

const LONG_DEADLINE = { deadlineMillis: 60_000 };
const DAY_MILLIS = 86_400_000;
const FLUSHING = { flushBytes: 128 * 1024, flushMillis: 500 };

/** Resolves with the head of the response, and hangs up. */
const request = (handler: Handler, method: string, target: string, headers: ResponseHeaders = {}, body = '') =>
  new Promise<{ status: number; headers: ResponseHeaders }>((resolve) => {
    const [name, query = ''] = target.split('?');
    const respond = (status: number, headers: ResponseHeaders) => resolve({ status, headers });
    void handler.handle({
      ...{ via: 'http', method, path: `/v1/stream/${name}`, query, body: Buffer.from(body), caller: ANYBODY },
      ...{ isAborted: false, onAbort: null, onDrain: null, respond, begin: respond, write: () => false, end() {} },
      ...{ abort() {} },
      header: (wanted) => (wanted === 'content-type' ? 'text/plain' : headers[wanted]),
    });
  });

/** Starts a client process with access to commands, named logs and HTTP streams. */
async function startUser({ world, cluster }: Scene) {
  const process = new Process(world, 'user');
  const client = await cluster.connect(process);
  await client.ready(LONG_DEADLINE);
  const handler = new (process.load('apps/streams/server.js').StreamsHandler)(client);
  return {
    process,
    client,
    logs: new (process.load('logs.js').NamedLogs)(client, LONG_DEADLINE),
    http: request.bind(null, handler),
    /** A `Message` cannot outlive its client, so tokens are used as they are. */
    async send(operation: Operation) {
      const { index, result } = await client.propose(encodeOperation(operation), LONG_DEADLINE);
      return { index, value: decodeAnswers(result, 1)[0]!.value };
    },
  };
}
type User = Awaited<ReturnType<typeof startUser>>;

interface RestorePoint {
  readonly clusterId: string;
  readonly index: number;
}

async function demandArchived({ world, cluster }: Scene): Promise<void> {
  const isLevel = (leader = leaderOf(cluster)) =>
    leader !== undefined && archiveStats(leader)?.progress?.index === leader.commitIndex;
  demand(await world.until(60_000, isLevel), 'archive-stalls', () => JSON.stringify(archiveStats(leaderOf(cluster))));
}

/** A cluster that is restored to this point takes over the addresses. */
export async function restoreCluster(
  { world, cluster }: Scene,
  { clusterId, index }: RestorePoint,
  hold = false,
): Promise<void> {
  for (const server of [...cluster.scribes, ...cluster.workers]) cluster.kill(server);
  const { withArchive } = cluster.operator.load('ops/operator/archive/open.js');
  const { restoreFromArchive } = cluster.operator.load('ops/operator/archive/restore.js');
  world.note(`restore of ${clusterId} up to ${index}`);
  cluster.file = cluster.newFile();
  const homes = cluster.scribes.map((scribe) => ({ scribeId: scribe.name, directory: cluster.directoryOf(scribe) }));
  const restored = await withArchive({ ...ARCHIVE, clusterId }, (archive) =>
    restoreFromArchive(archive, cluster.file, homes, { until: { index }, hold }),
  );
  cluster.file = restored.cluster;
  cluster.startAll();
}

/** Restores the cluster to `point`. Before and after the restore, it waits until the archive has everything. */
async function restoreTo(scene: Scene, user: User, point: RestorePoint, hold = false): Promise<User> {
  await demandArchived(scene);
  user.process.kill();
  await restoreCluster(scene, point, hold);
  const next = await startUser(scene);
  await demandArchived(scene);
  return next;
}

/** Recovers a new cluster from the disk of one scribe, with a hold on expiry. */
async function recoverFrom(scene: Scene, user: User, survivor: Scribe): Promise<User> {
  const { world, cluster } = scene;
  user.process.kill();
  for (const server of [...cluster.scribes, ...cluster.workers]) cluster.kill(server);
  const { planRecovery, recover } = cluster.operator.load('ops/operator/offline/unsafe-recovery.js');
  const plan = await planRecovery([cluster.directoryOf(survivor)], false, { archiveUrl: null });
  cluster.file = await recover(plan, '/simulated/recovered', false, { hold: true });
  cluster.scribes.splice(0, cluster.scribes.length, survivor);
  world.disks.set(cluster.directoryOf(survivor), world.disks.get(`/simulated/recovered/${survivor.name}`)!);
  cluster.startAll();
  return await startUser(scene);
}

export async function rebuildFromSnapshot(scene: Scene): Promise<void> {
  const { world, cluster } = scene;
  demand(await world.until(30_000, () => snapshot(scene)), PROGRESS, () => 'no snapshot');
  for (const worker of cluster.workers) cluster.kill(worker);
  cluster.startAll();
}

/** One round of writes, with all the positions and tokens that the writer received. */
interface Step extends RestorePoint {
  readonly before: readonly Step[];
  readonly ends: readonly { readonly record: RecordId; readonly offset: string; readonly tag: string }[];
  readonly fence: number;
  readonly receipt: { readonly id: number; readonly index: number; readonly token: number };
}

/** The step that creates the log `late`. After a restore to an earlier step, that log is created again. */
const LATE_STEP = 2;
const producer = (sequence: number) => ({ 'producer-id': 'p', 'producer-epoch': '0', 'producer-seq': `${sequence}` });

async function takeStep({ cluster }: Scene, { logs, http, send }: User, before: readonly Step[]): Promise<Step> {
  const ends: Step['ends'][number][] = [];
  for (const [log, count] of Object.entries({ early: before.length, late: before.length - LATE_STEP })) {
    if (count < 0) continue;
    await http('PUT', log);
    const { status, headers } = await http('POST', log, producer(count), 'alike in all histories');
    demand(status === 200, 'position-refused', () => `the producer of ${log} gets ${status}`);
    const { logId, index } = (
      await logs
        .log(log)
        .read({ from: count + 1 })
        .next()
    ).value!;
    const tag = (await http('GET', log)).headers.etag!;
    ends.push({ record: { log, logId, index }, offset: headers['stream-next-offset']!, tag });
  }
  const fence = await logs.log('lock').acquire();
  const settings = { ackMillis: DAY_MILLIS, maxPending: 0, maxDeliveries: 0, deadLetter: '' };
  const { value: id } = await send({ kind: GROUP_OPERATION.open, log: 'early', group: 'g', from: 0, settings });
  const { index, value: token } = await send({ kind: GROUP_OPERATION.receive, log: 'early', id, max: 1 });
  return {
    clusterId: cluster.file.clusterId,
    index,
    before,
    ends,
    fence,
    receipt: { id, index: before.length + 1, token },
  };
}

/** False if the call is refused with one of these codes. */
const passes = (call: Promise<unknown>, ...codes: string[]): Promise<boolean> =>
  call.then(
    () => true,
    (error: ScriptoriumError) => (codes.includes(error.code) ? false : Promise.reject(error)),
  );

/**
 * Checks that the positions and tokens of a step are accepted if and only if the step is part of `history`. ETags and
 * fences are accepted only while the step is the last one.
 */
async function checkStep({ logs, http, send }: User, history: readonly Step[], step: Step): Promise<void> {
  const isKept = history.includes(step);
  const isLast = history.at(-1) === step;
  const expect = (what: string, holds: boolean, isTaken: boolean): void =>
    demand(isTaken === holds, holds ? 'position-refused' : 'another-history', () => `${what} of entry ${step.index}`);
  for (const { record, offset, tag } of step.ends) {
    const { log } = record;
    const statusOf = async (query: string, headers = {}) => (await http('GET', log + query, headers)).status;
    expect('the offset', isKept, (await statusOf(`?offset=${offset}`)) === 200);
    expect('the event id', isKept, (await statusOf('?offset=-1&live=sse', { 'last-event-id': offset })) === 200);
    expect('the ETag', isLast, (await statusOf('', { 'if-none-match': tag })) === 304);
    if (!isLast) expect('If-Match', false, (await http('POST', log, { 'if-match': tag }, 'stale')).status < 400);
    expect(
      'the record id',
      isKept,
      await passes(logs.log(log).read({ after: record }).next(), 'LOG_DELETED', 'BEYOND_TAIL'),
    );
    const moving = logs.log('cursors').setCursor(log, record.index, { basedOn: record });
    expect('the cursor', isKept, await passes(moving, 'LOG_DELETED'));
  }
  expect('the fence', isLast, await passes(logs.log('lock').truncatePrefix(0, { fence: step.fence }), 'FENCED'));
  const { value } = await send({ kind: GROUP_OPERATION.extend, log: 'early', millis: DAY_MILLIS, ...step.receipt });
  expect('the receipt', isKept, value === 1);
  const sequence = step.before.length + 1;
  if (sequence > history.length)
    expect('the producer', false, (await http('POST', 'early', producer(sequence), 'stale')).status < 400);
}

/**
 * Restores one archive twice to the same moment, restores the restored clusters, and recovers from one disk. All these
 * histories have the same records at the same indexes, so only their epochs tell them apart.
 */
export async function epochs(world: World): Promise<void> {
  const scene = await start(world, (cluster) => {
    cluster.workerOptions = {
      archive: ARCHIVE,
      machine: cluster.operator.load('logs.js').NAMED_LOGS,
      flushing: FLUSHING,
    };
  });
  const { cluster, random } = scene;
  const steps: Step[] = [];
  let history: readonly Step[] = [];
  let user = await startUser(scene);
  const check = () => Promise.all(steps.map((step) => checkStep(user, history, step)));
  const write = async (count: number): Promise<void> => {
    for (let left = count; left > 0; left--) {
      steps.push(await takeStep(scene, user, history));
      history = [...history, steps.at(-1)!];
      if (history.length < steps.length) await check();
    }
  };
  /** Resolves with the moment before the new cluster's first record. */
  const goOnFrom = async (step: Step, point: RestorePoint = step): Promise<RestorePoint> => {
    user = await restoreTo(scene, user, point);
    history = [...step.before, step];
    await check();
    const { index } = await user.send({ kind: GROUP_OPERATION.remove, log: 'early', group: 'none' });
    if (random.chance(0.3)) await disturb(scene);
    if (random.chance(0.5)) await rebuildFromSnapshot(scene);
    await write(2);
    return { clusterId: cluster.file.clusterId, index };
  };

  await write(4);
  const chosen = steps[random.integer(0, 3)]!;
  await goOnFrom(chosen);
  const untouched = await goOnFrom(chosen);
  await goOnFrom(random.pick(steps.slice(4)));
  await goOnFrom(chosen, untouched);

  const survivor = random.pick(cluster.scribes);
  const kept = history;
  const hasAll = () => survivor.node?.status().commitIndex === leaderOf(cluster)?.commitIndex;
  demand(await world.until(30_000, hasAll), PROGRESS, () => `${survivor.name} lags`);
  cluster.kill(survivor);
  await write(1);
  user = await recoverFrom(scene, user, survivor);
  history = kept;
  await write(1);
  demand(await user.logs.releaseHold(), 'hold-untold', () => 'the recovery has held nothing');
}

/** Records, a stream and a timer are overdue when they are restored with a hold. They must remain until its release. */
export async function heldRestore(world: World): Promise<void> {
  const scene = await start(world, (cluster) => {
    cluster.workerOptions = { archive: ARCHIVE, machine: ALARMS, flushing: FLUSHING };
  });
  const { cluster, random } = scene;
  let user = await startUser(scene);
  const alarms = () => user.process.load('machine.js').machineClient<ReturnType<typeof alarmsIn>>(user.client);
  /** Lists what has not expired. It writes first, because a command makes everything that is due happen. */
  const left = async (): Promise<string> => {
    await user.logs.log('brief').setCursor('none', 0);
    const found = {
      records: (await user.logs.log('audit').status()).firstIndex === 1,
      stream: (await user.http('HEAD', 'brief')).status === 200,
      timer: (await alarms().commands.count(undefined, LONG_DEADLINE)) === 0,
    };
    return Object.entries(found)
      .flatMap(([name, isLeft]) => (isLeft ? name : []))
      .join();
  };
  const now = (): RestorePoint => ({ clusterId: cluster.file.clusterId, index: leaderOf(cluster)!.commitIndex });
  const demandHeld = async (): Promise<void> => {
    await world.sleep(5000);
    const found = await left();
    demand(found === 'records,stream,timer', 'expired-while-held', () => `left: ${found}`);
    const alarms = await cluster.alarms();
    demand(alarms.includes('held-expiry') && !alarms.includes('late-timers'), 'hold-untold', () => `${alarms}`);
  };
  /** Waits until everything has expired. No client writes meanwhile, so the leader must act by itself. */
  const demandGone = async (): Promise<void> => {
    const isGone = async () =>
      (await user.logs.log('audit').status()).firstIndex > 1 &&
      (await user.logs.log('brief').status()).logId === 0 &&
      (await alarms().queries.rung()) === 1;
    demand(await world.until(15_000, isGone, 1000), 'never-expires', () => 'something is overdue');
    demand(!(await cluster.alarms()).includes('held-expiry'), 'hold-untold', () => 'nothing is held');
  };

  await user.logs.log('audit').setRetention({ maxAgeMillis: 5000 });
  await user.logs.log('audit').append(Buffer.from('wanted'));
  await user.http('PUT', 'brief', { 'stream-ttl': '5' });
  await alarms().commands.set();
  await world.sleep(random.pick([0, 2000]));
  const point = now();
  await demandGone();

  user = await restoreTo(scene, user, point, true);
  await demandHeld();
  await disturb(scene);
  await rebuildFromSnapshot(scene);
  await demandHeld();
  user = await restoreTo(scene, user, now());
  await demandHeld();
  const answers = [await user.logs.releaseHold(), await user.logs.releaseHold()];
  demand(answers.join() === 'true,false', 'hold-untold', () => `two releases answer ${answers}`);
  await demandGone();
}

const TABLE = 'apps/logs/state/table.js';
const TYPED = 'apps/typed/runtime/machine.js';
const inEpochs = { scenario: 'epochs', caughtBy: 'another-history', seed: 1 } as const;
const inHold = { scenario: 'heldRestore', caughtBy: 'expired-while-held', seed: 1 } as const;

export const EPOCH_MUTANTS: readonly SystemMutant[] = [
  {
    name: 'the state machine is not told of a restore',
    ...inEpochs,
    patches: [{ file: 'node/machine/runner.js', find: 'batch.restored !== undefined', replace: 'false' }],
  },
  {
    name: 'two restores of one archive begin the same epoch',
    ...inEpochs,
    patches: [{ file: TABLE, find: 'id: ++this.#lastId, firstIndex', replace: 'id: log.id + 1000, firstIndex' }],
  },
  {
    name: 'an epoch without records goes on after the next restore',
    ...inEpochs,
    patches: [
      {
        file: TABLE,
        find: 'this.#change(log, { epochs: epochsBefore',
        replace: 'if (log.epochs.at(-1)?.firstIndex !== firstIndex) this.#change(log, { epochs: epochsBefore',
      },
    ],
  },
  {
    name: 'a restore of a restore forgets the earlier epochs',
    ...inEpochs,
    patches: [{ file: TABLE, find: 'epochsBefore(log.epochs, firstIndex)', replace: '[]' }],
  },
  {
    name: 'an epoch takes in the last record that was kept',
    ...inEpochs,
    caughtBy: 'position-refused',
    patches: [
      { file: TABLE, find: 'firstIndex = log.records.nextIndex', replace: 'firstIndex = log.records.nextIndex - 1' },
    ],
  },
  {
    name: 'a change may be based on a lost record',
    ...inEpochs,
    patches: [{ file: TABLE, find: 'logId === logIdAt(log, index)', replace: 'true' }],
  },
  {
    name: 'retention ignores a hold',
    ...inHold,
    patches: [
      { file: 'apps/logs/state/tiers/planner.js', find: 'this.#isHeld = isHeld', replace: '' },
      { file: 'apps/logs/state/tiers/apply.js', find: 'logs.isHeld', replace: 'false' },
    ],
  },
  {
    name: 'a write lets a held stream expire',
    ...inHold,
    patches: [{ file: 'apps/logs/state/streams.js', find: ' && !this.#logs.isHeld()', replace: '' }],
  },
  {
    name: 'a command fires held timers',
    ...inHold,
    patches: [{ file: TYPED, find: 'this.#commands.fireDue(entry)', replace: '; this.#commands.fireDue(entry)' }],
  },
  {
    name: 'the next restore ends a hold',
    ...inHold,
    patches: [{ file: TABLE, find: '||= holds', replace: '= holds' }],
  },
];
