/**
 * Starts an embedded node's servers in the node's thread, and serves the application's calls. thread-entry.ts, the
 * entry point of that thread, loads this file.
 */

import { once } from 'node:events';
import { workerData } from 'node:worker_threads';
import { shown } from '../base/alarms/alarms.ts';
import { systemClock } from '../base/clock.ts';
import { isScriptoriumError, ScriptoriumError } from '../base/errors.ts';
import { checkArgument } from '../base/options.ts';
import { causeOfImport } from '../base/shortage.ts';
import { runtimeOf } from '../node/machine/code.ts';
import { MachineHost, type MachineOptions } from '../node/machine/host.ts';
import { CodeLibrary } from '../node/machine/programs/library.ts';
import { discardEarlyThread } from '../node/machine/thread-pool.ts';
import { WORKER_RULES } from '../node/worker/options.ts';
import { importWorker } from '../start-worker.ts';
import { Callee } from './callee.ts';
import { encodeError } from './channel/errors.ts';
import { type Frame, isFrame } from './channel/frames.ts';
import type { FromThread, ToThread } from './channel/messages.ts';
import { redirectOutput } from './channel/output.ts';
import type { PortableSource } from './machine-source.ts';
import type { ServedMachine, ShardEvent, ShardNews, ShardWorkerOptions } from './machines/messages.ts';
import type { Beginning, ThreadData } from './node-thread.ts';
import { ownCodeRuns, restartsAlone } from './own-code.ts';
import { REQUESTS } from './requests.ts';
import { type Servers, startServers } from './servers.ts';
import { watchServers } from './watch-servers.ts';

const { port, memory, unread, settings, isClusterWorker } = workerData as ThreadData;
const log = redirectOutput(port, unread);
const post = (message: FromThread): void => port.postMessage(message);
const fail = (error: unknown): void => post({ kind: 'failed', error: encodeError(error) });
/** Ends the thread after the last answers have been sent. In a worker thread, `process.exit` ends only that thread. */
const end = (): void => void discardEarlyThread().finally(() => systemClock.soon(() => process.exit()));

/** Starts the node once the application's thread has bundled the state machine, and ends this thread with the node. */
export async function runNode(startMachineThread: () => void): Promise<void> {
  const [message] = (await once(port, 'message')) as [Beginning | ToThread];
  if (message.kind !== 'begin') return end();
  await start(message, startMachineThread).then(serve, (error: unknown) => {
    fail(causeOfImport(error));
    end();
  });
}

async function start({ source, machines }: Beginning, startMachineThread: () => void): Promise<Servers> {
  if (source === null && machines.length === 0) return startServers(settings, { log, isClusterWorker });
  // The worker may start much later, when its peers have answered. If an import failed then, the node would be lost.
  // If an import fails now, `startNode` tries again in a new thread.
  await importWorker();
  if (source?.bundle !== undefined) await runtimeOf(source.bundle);
  if (settings.archive !== undefined) await import('../ops/bootstrap/earlier-clusters.ts');
  if (source !== null) await checkSettings(source, startMachineThread);
  const machinesOf = machines.length === 0 ? undefined : await prepareMachines(machines, startMachineThread);
  const sources = [source ?? [], machines.map((machine) => machine.source)].flat();
  const mayDeploy = sources.some(({ version }) => version === undefined) && restartsAlone(settings);
  const servers = await startServers(
    { ...settings, machine: source === null ? undefined : optionsIn(source) },
    { log, isClusterWorker, bundle: source?.bundle, machinesOf },
  );
  if (mayDeploy) await ownCodeRuns(servers);
  return servers;
}

const optionsIn = ({ bundle: _, module, ...machine }: PortableSource): MachineOptions => ({
  ...machine,
  module: new URL(module),
});

/** Checks the options of the named machines, and returns the function that makes their supervisor. */
async function prepareMachines(machines: readonly ServedMachine[], startMachineThread: () => void) {
  const { ServedMachines } = await import('./machines/served-machines.ts');
  for (const { name, source } of machines) {
    checkArgument(`machines.${name}.machine`, optionsIn(source), WORKER_RULES.machine);
    await checkSettings(source, startMachineThread).catch((cause: unknown) => {
      if (!isScriptoriumError(cause)) throw cause;
      throw new ScriptoriumError(cause.code, `machines.${name}: ${cause.message}`, { cause });
    });
  }
  const tell = (name: string, position: number, event: ShardEvent): void => {
    const news: ShardNews = { kind: 'shard', name, position, event };
    port.postMessage(news, event.kind === 'connected' ? [event.channel.port] : []);
  };
  return (options: ShardWorkerOptions) => new ServedMachines({ machines, options, log, tell });
}

/**
 * Loads the state machine once in a temporary thread, so that `startNode` rejects if the machine refuses its settings.
 * The worker would find the problem too late: it loads the machine only after it has found its peers, and by then
 * `startNode` may have resolved.
 *
 * The check is skipped if the bundle has no settings, and its code does not contain the word "settings".
 */
async function checkSettings(source: PortableSource, startMachineThread: () => void): Promise<void> {
  const { bundle } = source;
  if (bundle === undefined || (bundle.settings === undefined && !/\bsettings\b/.test(bundle.text))) return;
  const machine = optionsIn(source);
  const library = await CodeLibrary.open({ ...machine, bundle });
  const starting = MachineHost.start({ ...machine, library, isCopy: true });
  startMachineThread(); // the check has taken the thread that was started early
  await (await starting).stop();
}

function serve(servers: Servers): void {
  const callee = new Callee(port, memory, servers, REQUESTS, settings.roles?.includes('worker') ?? true);
  const stop = async (why: string): Promise<void> => {
    callee.close(why);
    await servers.stop();
    end();
  };
  port.on('message', (message: Frame | ToThread) => {
    if (!isFrame(message) && message.kind === 'stop') void stop('the node was stopped');
    else callee.receive(message);
  });
  const tellAddress = (): void => post({ kind: 'started', address: servers.address });
  tellAddress();
  // A node that looks for its address in DNS may find it only later.
  if (settings.peerCount !== undefined) servers.started.then(tellAddress, () => {});
  watchServers(servers, (view) => post({ kind: 'view', view }));
  void servers.failed.then((cause) => {
    fail(cause);
    return stop(`the node has failed: ${shown(cause)}`);
  });
}
