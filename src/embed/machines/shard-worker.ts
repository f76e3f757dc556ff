/**
 * Runs the worker of one shard in a thread of its own. The supervisor (shard-thread.ts) passes it connections from the
 * process's port, and new TLS credentials. If an application embeds the node, its calls arrive on a channel of their own,
 * and never pass through the node's thread.
 *
 * The thread ends with its worker. It repairs nothing, because the supervisor starts a new thread.
 */
import { MessageChannel, parentPort, workerData } from 'node:worker_threads';
import { MACHINE_RUNTIME } from '../../apps/typed/runtime/bundle.ts';
import { announceChange, nextChange, untilHolds } from '../../base/changes.ts';
import { systemClock } from '../../base/clock.ts';
import { REST_MILLIS } from '../../base/periodic-task.ts';
import { causeOfImport } from '../../base/shortage.ts';
import { addressOf } from '../../net/address.ts';
import { adoptSocket } from '../../net/moved-socket.ts';
import { PortShare } from '../../net/shared-port.ts';
import { WRONG_MACHINE } from '../../net/status/status.ts';
import { Credentials } from '../../net/tls/credentials.ts';
import { knowRuntime } from '../../node/machine/code.ts';
import { discardEarlyThread } from '../../node/machine/thread-pool.ts';
import { WorkerNode } from '../../node/worker/node.ts';
import { launchWorker } from '../../start-worker.ts';
import { Callee } from '../callee.ts';
import { encodeError } from '../channel/errors.ts';
import { channelMemoryWith } from '../channel/frames.ts';
import { redirectOutput } from '../channel/output.ts';
import { watchServers } from '../watch-servers.ts';
import { type CallTarget, WORKER_REQUESTS } from '../worker-requests.ts';
import type { FromShard, Reports, ShardData, ToShard } from './messages.ts';

/** A worker that is not ready reports a new reason at most this often. */
const CHECK_MILLIS = 1000;

const data = workerData as ShardData;
const supervisor = parentPort!;
const log = redirectOutput(supervisor, data.unread);
const post = (message: FromShard): void => supervisor.postMessage(message);
const credentials = data.credentials && Credentials.fromCopy(data.credentials, log);
const share = new PortShare('worker', addressOf(data.options.host, data.options.port), data);
let callee: Callee | null = null;
let isEnding = false;

export async function runShard(): Promise<void> {
  knowRuntime('scriptorium/machine', MACHINE_RUNTIME);
  const { bundle, module, ...machine } = data.source;
  const tls = { credentials, insecure: data.insecure };
  const starting = launchWorker(
    { ...data.options, shard: data.shard, share, tls, machine: { ...machine, module: new URL(module) }, logger: log },
    bundle && { bundle },
  ).catch((error: unknown) => fail(causeOfImport(error), null));
  supervisor.on('message', (message: ToShard) => receive(message, starting));
  const worker = await starting;
  if (!(worker instanceof WorkerNode) || isEnding) return;
  void worker.failed.then((cause) => fail(cause, worker));
  serve(worker);
}

function receive(message: ToShard, starting: Promise<WorkerNode | null>): void {
  if (message.kind === 'socket') {
    const socket = adoptSocket(message.socket);
    post({ kind: 'adopted', id: message.id });
    if (socket !== null) share.pass(socket);
  } else if (message.kind === 'credentials') credentials?.adopt(message.credentials);
  else if (message.kind === 'scribes') void starting.then((worker) => worker?.setScribeAddresses(message.scribes));
  else if (message.kind === 'stop') void starting.then((worker) => end(worker, message.isOrderly, message.why));
  else
    void starting
      .then((worker) => worker && reportOf(worker, message.name))
      .catch(() => null)
      .then((result) => post({ kind: 'report', id: message.id, result }));
}

async function reportOf(worker: WorkerNode, name: keyof Reports): Promise<Reports[keyof Reports]> {
  if (name === 'status') return worker.status();
  const { workerMetrics } = await import('../../ops/admin/metrics.ts');
  return workerMetrics(worker.status(), worker.metrics, credentials, null, worker.serviceMetrics());
}

function serve(worker: WorkerNode): void {
  const target: CallTarget = {
    worker,
    started: Promise.resolve(),
    whyNotReady: () => worker.whyNotReady(),
    until: (holds) => untilHolds(holds, () => isEnding),
  };
  if (data.commandMemory === undefined) post({ kind: 'started', channel: null });
  else {
    const { port1, port2: port } = new MessageChannel();
    const memory = channelMemoryWith(data.commandMemory);
    callee = new Callee(port1, memory, target, WORKER_REQUESTS, true);
    port1.on('message', callee.receive);
    supervisor.postMessage({ kind: 'started', channel: { port, memory } } satisfies FromShard, [port]);
  }
  watchServers({ ...target, scribe: null }, (view) => post({ kind: 'view', view }));
  void reportReadiness(target);
}

async function reportReadiness(target: CallTarget): Promise<void> {
  let reported: string | null | undefined;
  while (!isEnding) {
    const notReady = target.whyNotReady();
    if (notReady !== reported) {
      const isHalted = notReady?.startsWith('HALTED') === true && !notReady.includes(WRONG_MACHINE);
      post({ kind: 'readiness', notReady, isHalted });
      if (notReady === null) announceChange(); // the view learns the running code only from a ready worker
    }
    reported = notReady;
    if (notReady === null) await nextChange(REST_MILLIS);
    else {
      // The reason may have numbers that change all the time, so a new reason is reported only after an interval.
      const reportAt = systemClock.now() + CHECK_MILLIS;
      await target.until(() => target.whyNotReady() === null || systemClock.now() >= reportAt);
    }
  }
}

function fail(cause: unknown, worker: WorkerNode | null): null {
  post({ kind: 'failed', error: encodeError(cause) });
  void end(worker, false);
  return null;
}

async function end(worker: WorkerNode | null, isOrderly: boolean, why?: string): Promise<void> {
  if (isEnding) return;
  isEnding = true;
  callee?.close(why ?? 'the worker of the shard was stopped');
  try {
    await (isOrderly ? worker?.stop() : worker?.kill());
    await discardEarlyThread();
  } finally {
    // The last answers are sent first. In a worker thread, `process.exit` ends only that thread.
    systemClock.soon(() => process.exit());
  }
}
