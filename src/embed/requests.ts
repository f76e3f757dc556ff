/**
 * The functions that the application's thread can run in the node's thread, apart from ordinary commands and queries.
 * `NodeThread.request` calls them by name. Their inputs and results are copied by structured cloning.
 */

import { FAILING_LEADER_TASK } from '../base/alarms/kinds.ts';
import type { Logger } from '../base/log.ts';
import type { ScribeStatus, WorkerStatus } from '../net/status/status.ts';
import type { CallOptions } from '../node/client/log-service.ts';
import type { WorkerNode } from '../node/worker/node.ts';
import { HANDLER_REQUESTS } from './handlers/requests.ts';
import { MEMBER_REQUESTS } from './member-requests.ts';
import type { Servers } from './servers.ts';

export interface RequestContext {
  readonly servers: Servers;
  readonly log: Logger;
  /** Aborted if the caller stops waiting. */
  readonly signal: AbortSignal;
  /**
   * Waits until the worker is running, and calls `use` with options that hold the remaining deadline. Rejects if the
   * worker does not start in time.
   */
  withWorker<Result>(use: (worker: WorkerNode, options: CallOptions) => Promise<Result>): Promise<Result>;
  ready(): Promise<void>;
}

/** What `status` of an embedded node resolves with. */
export interface NodeStatus {
  /**
   * Why the node is not ready; null if it is. Use it to answer a readiness probe. A node is not ready if it cannot serve,
   * or while its lost disk or a replaced host still counts as a voter.
   */
  readonly notReady: string | null;
  /** The scribe's status, as in `scriptorium status --json`; null until it runs, or if the node has no scribe. */
  readonly scribe: ScribeStatus | null;
  /** The status of the worker; null until it runs, or if the node has no worker. */
  readonly worker: WorkerStatus | null;
}

interface OutOfLineInput {
  readonly command: Uint8Array;
  readonly outOfLineValue: Uint8Array;
  readonly evenIfFull: boolean;
}

export const REQUESTS = {
  ...HANDLER_REQUESTS,
  ...MEMBER_REQUESTS,

  ready: ({ ready }: RequestContext, _: null) => ready(),

  status: ({ servers }: RequestContext, _: null): NodeStatus => ({
    notReady: servers.whyNotReady(),
    scribe: servers.scribe?.status() ?? null,
    worker: servers.worker?.status() ?? null,
  }),

  taskFailed: ({ servers }: RequestContext, cause: string) =>
    servers.worker?.alarms.raise(FAILING_LEADER_TASK, 'a task passed to `whileLeader` has failed', {
      cause,
      forMillis: 30_000,
    }),

  proposeOutOfLine: ({ withWorker }: RequestContext, { command, ...rest }: OutOfLineInput) =>
    withWorker(async (worker, options) => {
      const { index, result } = await worker.propose(command, { ...options, ...rest });
      return { index, result: new Uint8Array(result) }; // copied, since cloning a view would clone its entire buffer
    }),

  readRanges: ({ withWorker }: RequestContext, readToken: Uint8Array) =>
    withWorker((worker, options) => worker.readRanges(readToken, options)),
} satisfies Record<string, (context: RequestContext, input: never) => unknown>;

export type Requests = typeof REQUESTS;
