/**
 * Helpers for libraries that take either one `LogService` or all shards of a named machine. This file is apart from
 * sharded.ts, because the bundles of state machines import such libraries, and need no hash function.
 */
import { rule, withMethods } from '../../base/options.ts';
import type { LogService } from './log-service.ts';
import type { Sharded } from './sharded.ts';

const ONE_SERVICE = withMethods('a Client or a WorkerNode', 'propose', 'read');

/** Whether `service` is a named machine, and not one shard. An object that is both has one shard, and counts as that. */
export function isSharded(service: unknown): service is Sharded<LogService> {
  const { shards, shard } = Object(service) as Partial<Sharded<unknown>>;
  if (ONE_SERVICE.accepts(service) || typeof shard !== 'function' || !Array.isArray(shards)) return false;
  return shards.length > 0 && shards.every((one) => ONE_SERVICE.accepts(one));
}

export const SERVICE_OR_SHARDS = rule(
  'a Client or a WorkerNode, or the shards of a named machine',
  (service) => ONE_SERVICE.accepts(service) || isSharded(service),
);

/** Makes one object for each shard, with the same keys as that shard. A single service counts as the only shard. */
export function forEachShard<Made>(
  service: LogService | Sharded<LogService>,
  make: (shard: LogService, count: number) => Made,
): Sharded<Made> {
  if (!isSharded(service)) {
    const only = make(service, 1);
    return { name: '', shards: [only], shard: () => only };
  }
  const shards = service.shards.map((shard) => make(shard, service.shards.length));
  const made = new Map(service.shards.map((shard, position) => [shard, shards[position] as Made]));
  return { name: service.name, shards, shard: (key) => made.get(service.shard(key)) as Made };
}
