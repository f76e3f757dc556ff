/** Tests the thread that is started early for the next state machine. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { afterEach, test } from 'node:test';
import type { Worker } from 'node:worker_threads';
import {
  discardEarlyThread,
  openPool,
  type PoolOptions,
  startThreadEarly,
} from '../../../src/node/machine/thread-pool.ts';

afterEach(discardEarlyThread);

/** Starts a thread early, and resolves with that thread. */
async function earlyThread(entryPoint: string | null = null): Promise<Worker> {
  const announced = once(process, 'worker');
  startThreadEarly({}, entryPoint);
  return (await announced)[0];
}

/** Resolves with the id of the thread that a state machine with these options gets. */
async function threadIdFor(options: PoolOptions): Promise<number | undefined> {
  const pool = openPool(options);
  const { threadId } = pool.threads[0] ?? {};
  await pool.run(null, { name: 'preload' });
  await pool.destroy();
  return threadId;
}

test('only the first state machine with the same options gets the early thread', async () => {
  const { threadId } = await earlyThread('scriptorium/machine');
  assert.notEqual(await threadIdFor({ resourceLimits: { maxOldGenerationSizeMb: 100 } }), threadId);
  assert.equal(await threadIdFor({}), threadId);
  assert.notEqual(await threadIdFor({}), threadId);
});

test('an early thread that cannot load its modules ends, and the state machine gets a new thread', async () => {
  const thread = await earlyThread('scriptorium/missing');
  const { threadId } = thread;
  await once(thread, 'exit');
  assert.notEqual(await threadIdFor({}), threadId);
});

test('an early thread that nobody has taken can be ended', async () => {
  const thread = await earlyThread();
  await discardEarlyThread();
  assert.equal(thread.threadId, -1);
});
