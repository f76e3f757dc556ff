/** The requests (see requests.ts) that concern one worker. The node's thread and the thread of each shard serve them. */

import { FAILING_LEADER_TASK } from '../base/alarms/kinds.ts';
import { asBuffer } from '../base/bytes.ts';
import type { CallOptions } from '../node/client/log-service.ts';
import type { WorkerNode } from '../node/worker/node.ts';

/** What runs in the thread that executes the calls: the servers of a node, or the worker of one shard. */
export interface CallTarget {
  /** Null until the worker runs, or if there is no worker. */
  readonly worker: WorkerNode | null;
  /** Resolves when the worker runs. */
  readonly started: Promise<void>;
  /** Set if the target will never be ready, because the cluster contradicts its options. */
  readonly refusal?: Error | null;
  whyNotReady(): string | null;
  /** Resolves with true once `holds` returns true, or with false if the target stops or fails. */
  until(holds: () => boolean): Promise<boolean>;
}

export interface WorkerContext<Target extends CallTarget = CallTarget> {
  readonly servers: Target;
  /** Aborted if the caller stops waiting. */
  readonly signal: AbortSignal;
  /**
   * Waits until the worker is running, and calls `use` with options that hold the remaining deadline. Rejects if the
   * worker does not start in time.
   */
  withWorker<Result>(use: (worker: WorkerNode, options: CallOptions) => Promise<Result>): Promise<Result>;
  ready(): Promise<void>;
}

export const WORKER_REQUESTS = {
  ready: ({ ready }: WorkerContext, _: null) => ready(),

  workerStatus: ({ withWorker }: WorkerContext, _: null) => withWorker(async (worker) => worker.status()),

  hasLogs: ({ withWorker }: WorkerContext, _: null) =>
    withWorker(async ({ requiredServices }) => requiredServices.includes('logs')),

  ownRevisions: ({ withWorker }: WorkerContext, _: null) => withWorker(async (worker) => worker.ownRevisions),

  taskFailed: ({ servers }: WorkerContext, cause: string) =>
    servers.worker?.alarms.raise(FAILING_LEADER_TASK, 'a task passed to `whileLeader` has failed', {
      cause,
      forMillis: 30_000,
    }),

  /** Resolves with null if the ranges are in `memory`, which the two threads share. */
  readRanges: (
    { withWorker }: WorkerContext,
    { readToken, memory }: { readToken: Uint8Array; memory: Uint8Array | null },
  ) =>
    withWorker(async (worker, options) =>
      memory !== null && (await worker.readOwnScribe(readToken, asBuffer(memory)))
        ? null
        : await worker.readRanges(readToken, options),
    ),
} satisfies Record<string, (context: WorkerContext, input: never) => unknown>;

export type WorkerRequests = typeof WORKER_REQUESTS;
