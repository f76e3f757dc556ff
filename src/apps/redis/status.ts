/**
 * The Redis engine's part of a worker's status. Workers of the previous version also read it, so fields may be added
 * but never renamed or removed.
 */

import type { WorkerStatus } from '../../net/status/status.ts';

export const ENGINE_NAME = 'Redis';

export interface RedisStatus {
  /** `host:port` at which other workers reach the port for Redis clients. */
  readonly address: string;
  /** Whether the Redis port asks for passwords. */
  readonly hasUsers: boolean;
  /** The worker's Sentinel port, and the master name that clients ask for there. Null without `--sentinel`. */
  readonly sentinel: { readonly address: string; readonly name: string } | null;
  /** Write commands that are not known to be replicated exactly, and that `--engine-allow` does not name. */
  readonly refusedCommands?: readonly string[];
}

/**
 * Returns the engine's part of a worker's status. The value is cast without validation, so callers must check its
 * fields.
 */
export const redisIn = (status: WorkerStatus | null | undefined): RedisStatus | undefined =>
  status?.engine as RedisStatus | undefined;
