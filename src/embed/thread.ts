/**
 * The entry point of the node's thread. An embedded node runs its scribe and its worker in this thread, so that a busy
 * application delays neither. node-thread.ts starts this thread, and holds the other end of `port`.
 */

import { setEnvironmentData, workerData } from 'node:worker_threads';
import { shown } from '../base/alarms/alarms.ts';
import { systemClock } from '../base/clock.ts';
import { causeOfImport } from '../base/shortage.ts';
import { type Bundle, runtimeOf } from '../node/machine/code.ts';
import { MachineHost, type MachineOptions } from '../node/machine/host.ts';
import { SHARES_PROCESS } from '../node/machine/memory/process-memory.ts';
import { CodeLibrary } from '../node/machine/programs/library.ts';
import { importWorker } from '../start-worker.ts';
import { Callee } from './callee.ts';
import { encodeError } from './channel/errors.ts';
import { type Frame, isFrame } from './channel/frames.ts';
import type { FromThread, ToThread } from './channel/messages.ts';
import { redirectOutput } from './channel/output.ts';
import type { ThreadData } from './node-thread.ts';
import { ownCodeRuns, restartsAlone } from './own-code.ts';
import { type Servers, startServers } from './servers.ts';
import { watchServers } from './watch-servers.ts';

const { port, unread, settings, source } = workerData as ThreadData;
const log = redirectOutput(port, unread);
const post = (message: FromThread): void => port.postMessage(message);
const fail = (error: unknown): void => post({ kind: 'failed', error: encodeError(error) });
/** Ends the thread after the last answers have been sent. In a worker thread, `process.exit` ends only that thread. */
const end = (): void => void systemClock.soon(() => process.exit());

async function start(): Promise<Servers> {
  if (source === null) return startServers(settings, { log });
  const { bundle, module, ...machine } = source;
  // The worker may start much later, when its peers have answered. If an import failed then, the node would be lost.
  // If an import fails now, `startNode` tries again in a new thread.
  await importWorker();
  if (bundle !== undefined) await runtimeOf(bundle);
  if (settings.archive !== undefined) await import('../ops/bootstrap/earlier-clusters.ts');
  if (bundle !== undefined) await checkSettings({ ...machine, module: new URL(module) }, bundle);
  const mayDeploy = machine.version === undefined && restartsAlone(settings);
  const servers = await startServers(
    { ...settings, machine: { ...machine, module: new URL(module) } },
    { log, bundle },
  );
  if (mayDeploy) await ownCodeRuns(servers);
  return servers;
}

/**
 * Loads the state machine once in a temporary thread, so that `startNode` rejects if the machine refuses its settings.
 * The worker would find the problem too late: it loads the machine only after it has found its peers, and by then
 * `startNode` may have resolved.
 *
 * The check is skipped if the bundle has no settings, and its code does not contain the word "settings".
 */
async function checkSettings(machine: MachineOptions, bundle: Bundle): Promise<void> {
  if (bundle.settings === undefined && !/\bsettings\b/.test(bundle.text)) return;
  const library = await CodeLibrary.open({ ...machine, bundle });
  const host = await MachineHost.start({ ...machine, library, isCopy: true });
  await host.stop();
}

function serve(servers: Servers): void {
  const callee = new Callee(port, servers, log, settings.roles?.includes('worker') ?? true);
  const stop = async (why: string): Promise<void> => {
    callee.close(why);
    await servers.stop();
    end();
  };
  port.on('message', (message: Frame | ToThread) => {
    if (isFrame(message)) callee.receiveFrame(message);
    else if (message.kind === 'request') void callee.request(message);
    else if (message.kind === 'abort') callee.abort(message.id);
    else void stop('the node was stopped');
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

setEnvironmentData(SHARES_PROCESS, true);
start().then(serve, (error: unknown) => {
  fail(causeOfImport(error));
  end();
});
