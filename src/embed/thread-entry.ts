/**
 * The entry point of the node's thread. An embedded node runs its scribe and its worker in this thread, so that a busy
 * application delays neither. node-thread.ts starts this thread, and thread.ts does its work.
 *
 * Most of a start is the loading of modules, so three threads load at the same time. The application's
 * thread starts this thread before it bundles the state machine. This file imports little, and starts the state
 * machine's thread before it loads the rest.
 */
import { setImmediate } from 'node:timers/promises';
import { setEnvironmentData, workerData } from 'node:worker_threads';
import { loadModule } from '../base/require-module.ts';
import { SHARES_PROCESS } from '../node/machine/memory/process-memory.ts';
import { startThreadEarly } from '../node/machine/thread-pool.ts';
import type { ThreadData } from './node-thread.ts';

const { expected } = workerData as ThreadData;

function startMachineThread(): void {
  if (expected?.isInline === false) startThreadEarly(expected, expected.isTyped ? 'scriptorium/machine' : null);
}

setEnvironmentData(SHARES_PROCESS, true);
startMachineThread();
await setImmediate(); // lets the pool hand the new thread its first job, before the loading blocks this thread
if (expected !== null) await loadModule<typeof import('./worker-modules.ts')>(import.meta.url, './worker-modules.js');
const { runNode } = await loadModule<typeof import('./thread.ts')>(import.meta.url, './thread.js');
void runNode(startMachineThread);
