/**
 * The Redis engine's part of a worker's status. During a rolling upgrade, workers of the previous release read it too,
 * so fields may be added but never renamed or removed.
 */

import type { WorkerStatus } from 'scriptorium/service';

export const ENGINE_NAME = 'Redis';

export interface RedisStatus {
  /** The `host:port` of this worker's port for Redis clients, as other workers reach it. */
  readonly address: string;
  /** Whether clients of the Redis port must log in with a password. */
  readonly hasUsers: boolean;
  /** The worker's Sentinel port, and the master name that clients ask for there. Null without the option `sentinel`. */
  readonly sentinel: { readonly address: string; readonly name: string } | null;
  /** The write commands that are refused: they are not known to replicate exactly, and are not in the option `allow`. */
  readonly refusedCommands?: readonly string[];
}

/**
 * Returns the engine's part of a worker's status. The value is cast without validation, so callers must check its
 * fields.
 */
export const redisIn = (status: WorkerStatus | null | undefined): RedisStatus | undefined =>
  status?.engine as RedisStatus | undefined;
