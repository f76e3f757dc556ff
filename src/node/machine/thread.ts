/**
 * The main loop of the state machine's thread. It receives tasks from `MachineHost` (host.ts), has them executed in
 * order (executor.ts), and replies to each. An error that escapes from a task is sent to the host, which then ends the
 * thread. So is a failed assertion, even if a handler or a `catch` of ours swallows its error.
 */

import { constants, getPriority, setPriority } from 'node:os';
import type { MessagePort } from 'node:worker_threads';
import { loadModule } from '../../base/require-module.ts';
import { expectTransfers, transferListOf } from '../../base/staging-buffer.ts';
import { runAll } from '../../base/steps.ts';
import { onAssertionFailure } from '../../core/assert.ts';
import { nameThread, THREAD_NAMES } from '../../net/status/threads.ts';
import { receiveBlocks } from './block-feed.ts';
import type { MachineRuntime } from './code.ts';
import { Executor, isLong, type LongTask } from './executor.ts';
import { allowLateWork, forbidLateWork } from './late-work.ts';
import { type Mailbox, receive } from './mailbox.ts';
import { textOf } from './result-writer.ts';
import type { FlatResults, Reply } from './tasks.ts';

const executor = new Executor({
  async loading(load) {
    allowLateWork();
    try {
      return await load();
    } finally {
      forbidLateWork();
    }
  },
  blocksOf: async (source) => receiveBlocks(source),
  finish: async (steps) => runAll(steps),
});
/** True after a failed assertion. The thread then sends nothing more, and the host ends it. */
let hasFailedAssertion = false;

/** The first job of a thread that is started early (thread-pool.ts): loads the runtime that `entryPoint` exports. */
export async function preload(entryPoint: string | null): Promise<void> {
  if (entryPoint === null) return;
  const { MACHINE_RUNTIME } = await loadModule<{ MACHINE_RUNTIME: MachineRuntime }>(import.meta.url, entryPoint);
  await MACHINE_RUNTIME.preload();
}

/**
 * The entry point of the thread, and the last function that its thread pool (machine-thread.ts) calls. `serve` blocks
 * the thread while it waits for messages, so it is started only after this function has returned.
 */
export default function connect(mailbox: Mailbox): void {
  onAssertionFailure((error) => {
    // The thread runs on for a moment, but the host must blame the task that is running now.
    executor.crashLocation.detach();
    fail(mailbox.port, error);
    hasFailedAssertion = true;
  });
  expectTransfers();
  setImmediate(() => serve(mailbox).catch((error: unknown) => fail(mailbox.port, error)));
}

async function serve(mailbox: Mailbox): Promise<never> {
  const { port } = mailbox;
  for (;;) {
    // The `await` lets pending promise callbacks of the state machine run. Otherwise they would pile up.
    const task = executor.taskOf(await receive(mailbox));
    if (task.kind === 'load') {
      nameThread(task.isCopy ? THREAD_NAMES.copy : THREAD_NAMES.machine);
      if (task.isBackground) lowerPriority();
    }
    const reply = isLong(task) ? await executeWhileServing(port, task) : executor.execute(task);
    // Printed output leaves the thread only while its event loop runs, so flush the output before blocking again.
    if (process.stdout.writableLength > 0) await flushed(process.stdout);
    if (process.stderr.writableLength > 0) await flushed(process.stderr);
    post(port, reply);
    executor.replied(task);
  }
}

const flushed = (stream: NodeJS.WriteStream): Promise<unknown> => new Promise((resolve) => stream.write('', resolve));

/** Code is loaded asynchronously. Queries that arrive during the load are answered by the old state machine. */
function executeWhileServing(port: MessagePort, task: LongTask): Promise<Reply> {
  if (task.kind === 'restore') return executor.executeLong(task);
  let answer: (message: unknown) => void;
  return new Promise<Reply>((resolve, reject) => {
    answer = (message) => {
      try {
        post(port, executor.execute(executor.taskOf(message)));
      } catch (error) {
        reject(error);
      }
    };
    port.on('message', answer);
    executor.executeLong(task).then(resolve, reject);
  }).finally(() => port.off('message', answer));
}

function post(port: MessagePort, reply: Reply): void {
  if (hasFailedAssertion) return;
  if (Array.isArray(reply)) postResults(port, reply);
  else port.postMessage(reply, 'moved' in reply && reply.moved !== undefined ? [reply.moved] : []);
}

function postResults(port: MessagePort, results: FlatResults): void {
  const moved = transferListOf(results[0]);
  try {
    port.postMessage(results, moved);
  } catch (error) {
    results[3] = textOf(error); // the state machine's report cannot be cloned, so send the error in its place
    port.postMessage(results, moved);
  }
}

function fail(port: MessagePort, error: unknown): void {
  try {
    post(port, { error });
  } catch {
    post(port, { error: new Error(textOf(error)) }); // what was thrown cannot be cloned
  }
}

/**
 * Lowers the CPU priority, which on Linux affects only this thread (Node.js 20 and 24), although Node.js documents it
 * for the process. The change is relative to the current priority. Setting a fixed priority would fail in a process
 * that already runs at a lower one, because raising it is forbidden.
 */
function lowerPriority(): void {
  const { PRIORITY_BELOW_NORMAL, PRIORITY_LOW } = constants.priority;
  setPriority(Math.min(getPriority() + PRIORITY_BELOW_NORMAL, PRIORITY_LOW));
}
