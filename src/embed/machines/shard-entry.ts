/**
 * The entry point of a shard's thread. Like ../thread-entry.ts, it starts the state machine's thread before it loads
 * the worker, so that both load at the same time. shard-worker.ts does the thread's work.
 */
import { setImmediate } from 'node:timers/promises';
import { workerData } from 'node:worker_threads';
import { markedVersion } from '../../apps/typed/format/seal.ts';
import { loadModule } from '../../base/require-module.ts';
import { startThreadEarly } from '../../node/machine/thread-pool.ts';
import type { ShardData } from './messages.ts';

const { source } = workerData as ShardData;
const isTyped = source.bundle !== undefined && markedVersion(source.bundle.text) > 0;

startThreadEarly(source, isTyped ? 'scriptorium/machine' : null);
await setImmediate(); // lets the pool hand the new thread its first job, before the loading blocks this thread
const { runShard } = await loadModule<typeof import('./shard-worker.ts')>(import.meta.url, './shard-worker.js');
void runShard();
