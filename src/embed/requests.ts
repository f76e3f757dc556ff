/**
 * The functions that the application's thread can run in the node's thread, apart from ordinary commands and queries.
 * `NodeThread.request` calls them by name. Their inputs and results are copied by structured cloning.
 */

import type { ScribeStatus, WorkerStatus } from '../net/status/status.ts';
import { HANDLER_REQUESTS } from './handlers/requests.ts';
import type { ShardState } from './machines/messages.ts';
import { MEMBER_REQUESTS } from './member-requests.ts';
import type { Servers } from './servers.ts';
import { WORKER_REQUESTS, type WorkerContext } from './worker-requests.ts';

type RequestContext = WorkerContext<Servers>;

/** What `status` of an embedded node resolves with. */
export interface NodeStatus {
  /**
   * Why the node is not ready; null if it is. Use it to answer a readiness probe. A node is not ready if it cannot serve,
   * or while its lost disk or a replaced host still counts as a voter. A spare is not ready while the cluster could not
   * lose a voter.
   */
  readonly notReady: string | null;
  /** The scribe's status, as in `scriptorium status --json`; null until it runs, or if the node has no scribe. */
  readonly scribe: ScribeStatus | null;
  /** The status of the worker; null until it runs, or if the node has no worker. */
  readonly worker: WorkerStatus | null;
  /** The shards of the node's named machines. Absent if the node serves none. */
  readonly shards?: readonly ShardState[];
}

export const REQUESTS = {
  ...HANDLER_REQUESTS,
  ...MEMBER_REQUESTS,
  ...WORKER_REQUESTS,

  status: ({ servers }: RequestContext, _: null): NodeStatus => ({
    notReady: servers.whyNotReady(),
    scribe: servers.scribe?.status() ?? null,
    worker: servers.worker?.status() ?? null,
    ...(servers.machines !== undefined && { shards: servers.machines.states }),
  }),
} satisfies Record<string, (context: RequestContext, input: never) => unknown>;

export type Requests = typeof REQUESTS;
