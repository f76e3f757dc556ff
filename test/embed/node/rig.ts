/** Helpers for the tests of embedded nodes. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { Worker } from 'node:worker_threads';
import { type EmbeddedNode, type NodeEvents, type NodeOptions, startNode } from '../../../src/index.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import type tally from './tally.ts';

export type Node = EmbeddedNode<typeof tally>;

export const TALLY = new URL('./tally.js', import.meta.url);
/** Long enough that a busy host does not fail a test. */
export const LONG_DEADLINE = { deadlineMillis: 60_000 };

/** Starts a node with the tally machine. Also returns the node's thread, so that a test can kill it. */
export async function start(options: NodeOptions<typeof tally>): Promise<{ node: Node; thread: Worker }> {
  let thread!: Worker;
  const note = (worker: Worker): void => {
    thread = worker;
  };
  process.on('worker', note);
  const node = await startNode<typeof tally>({ machine: TALLY, ...options }).finally(() => process.off('worker', note));
  return { node, thread };
}

/** Waits until `holds` returns a truthy value, checking again at each `event`. */
export async function untilEvent(node: Node, event: keyof NodeEvents, holds: () => unknown): Promise<void> {
  while (!holds()) await once(node, event);
}

/**
 * Repeats a removal while it is refused. A voter may be behind for a moment, as just after a write that the other
 * voters have committed, and a removal is then rightly refused.
 */
export const untilRemoved = (remove: () => Promise<void>): Promise<true> =>
  until('the removal', () =>
    remove().then(
      () => true as const,
      (error) => void assert.equal(error.code, 'CHANGE_REFUSED', error),
    ),
  );

export const block = (millis: number): unknown => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, millis);

export function deferred(): { promise: Promise<void>; resolve(): void } {
  let resolve!: () => void;
  const promise = new Promise<void>((settle) => {
    resolve = settle;
  });
  return { promise, resolve };
}
