/**
 * The leader's service that tells a state machine where it runs (format.ts). It also makes the
 * idempotency keys that merely linger give way before the memory is full. The machine reports to this service only once
 * one of these matters, so the log of most machines never gets such a command.
 */
import { FULL_SHARE } from '../../core/limits.ts';
import type { BuiltInContext } from '../../node/worker/built-in-service.ts';
import type { Service } from '../../node/worker/service.ts';
import {
  AMPLE_MEMORY_BYTES,
  PLACE,
  PLACEMENT_COMMAND,
  type Placement,
  type PlacementReport,
  UNPLACED,
} from './format.ts';

/** From this share of the memory on, lingering keys are evicted. Commands are refused a little above it. */
const TIGHT_SHARE = FULL_SHARE * (7 / 8);
const EVICT_KEYS = Uint8Array.of(PLACEMENT_COMMAND.evictKeys);
const EVEN_IF_FULL = { evenIfFull: true };

type Worker = Pick<BuiltInContext, 'client' | 'memory' | 'wakeAt' | 'resumeWrites'>;

/** @param given - What the worker's options say. `memoryBytes` is the quota of a shard, if it has one. */
export function placementService(worker: Worker, given: Partial<Placement>): Service {
  let own: Placement = { ...UNPLACED, ...given };
  let logged: PlacementReport | null = null;
  const isOtherShard = (): boolean =>
    logged?.checksKeys === true && (logged.position !== own.position || logged.shards !== own.shards);
  const isMisplaced = (): boolean =>
    isOtherShard() || (logged !== null && logged.memoryBytes !== loggable(own).memoryBytes);
  const isTight = (): boolean => logged?.hasLingeringKeys === true && (worker.memory()?.share ?? 0) >= TIGHT_SHARE;
  // The worker measures against the limit that is nearest to being reached, so that limit changes. Keep the lowest.
  const measure = (): void => {
    own = { ...own, memoryBytes: Math.floor(Math.min(own.memoryBytes, worker.memory()?.limitBytes ?? Infinity)) };
  };
  return {
    applied(report: PlacementReport | null | undefined) {
      const wasOtherShard = isOtherShard();
      logged = report ?? null;
      if (isMisplaced()) worker.wakeAt(0);
      if (wasOtherShard && !isOtherShard()) worker.resumeWrites();
    },
    admit: () => (isOtherShard() ? 'the shard has yet to learn which keys are its own' : null),
    checkAlarms() {
      measure();
      if (isMisplaced() || isTight()) worker.wakeAt(0);
    },
    async wake() {
      measure();
      if (isMisplaced()) await worker.client.propose(PLACE.encode(loggable(own)), EVEN_IF_FULL);
      if (isTight()) await worker.client.propose(EVICT_KEYS, EVEN_IF_FULL);
    },
  };
}

/** Ample memory counts as unlimited, so that leaders with different amounts of it need not tell the machine. */
const loggable = (placement: Placement): Placement =>
  placement.memoryBytes >= AMPLE_MEMORY_BYTES ? { ...placement, memoryBytes: UNPLACED.memoryBytes } : placement;
