/** What a worker with the Redis engine tells of it. Workers of the previous version read this too, so it may only gain fields. */

import type { WorkerStatus } from '../../net/status/status.ts';

export const ENGINE_NAME = 'Redis';

export interface RedisStatus {
  /** `host:port` at which other workers reach the port for Redis clients. */
  readonly address: string;
  /** Whether that port asks for passwords. */
  readonly hasUsers: boolean;
  /** Its Sentinel port, and the name that clients ask for there; null without `--sentinel`. */
  readonly sentinel: { readonly address: string; readonly name: string } | null;
  /** Write commands that are not known to be replicated exactly, and that `--engine-allow` does not name. */
  readonly refusedCommands?: readonly string[];
}

/** Its type is not checked. */
export const redisIn = (status: WorkerStatus | null | undefined): RedisStatus | undefined =>
  status?.engine as RedisStatus | undefined;
