/** Defaults and bounds for the size and number of a leader's batches. */
import { availableParallelism } from 'node:os';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { ProposalLimits } from './proposals.ts';

/** How a leader puts commands into batches. The defaults adapt to the load. `scriptorium bench` measures other limits. */
export interface BatchLimits {
  /**
   * Size in bytes up to which a leader puts waiting commands into one batch of the log: 4 KiB to 1 MiB. Commands that
   * were proposed together stay in one batch, even beyond this size.
   *
   * By default, the leader adapts this size to the load. The leader aims at a third of all unanswered bytes. With fewer
   * than three processors, the leader aims at half.
   * @defaultValue between 128 KiB and 1 MiB, depending on the load
   */
  readonly maxBatchBytes?: number | undefined;
  /**
   * Maximum number of batches that a leader has sent and that are not yet committed: 1 to 64.
   *
   * Larger batches cost less per command. So even below this limit, the leader lets a batch wait for more commands:
   * - While 8 or more batches are in flight, a batch waits until it reaches `maxBatchBytes` (128 KiB if not set).
   * - Under heavy load, the default batch size grows to 1 MiB. A batch then waits until it is full, or until no batch
   *   is in flight.
   * @defaultValue 32 batches
   */
  readonly maxBatchesInFlight?: number | undefined;
}

export const BATCH_BYTES = { min: 4 * 1024, max: 1024 * 1024, default: 128 * 1024 };
export const BATCHES_IN_FLIGHT = { min: 1, max: 64, default: 32 };
const MAX_QUEUED_BYTES = 64 * 1024 * 1024;

/**
 * Returns how many batches can be processed in parallel. With enough processors, three batches can: one on the leader,
 * one on the scribes and one in the state machine.
 */
const stagesOn = (processors: number): number => (processors >= 3 ? 3 : 2);

/** Fills in the defaults of the given limits. Throws BAD_OPTION if a limit is out of bounds. */
export const proposalLimits = (
  { maxBatchBytes, maxBatchesInFlight }: BatchLimits,
  processors = availableParallelism(),
): ProposalLimits => ({
  stages: stagesOn(processors),
  baseBatchBytes: checked('maxBatchBytes', maxBatchBytes, BATCH_BYTES),
  maxBatchBytes: maxBatchBytes ?? BATCH_BYTES.max,
  maxBatchesInFlight: checked('maxBatchesInFlight', maxBatchesInFlight, BATCHES_IN_FLIGHT),
  maxQueuedBytes: MAX_QUEUED_BYTES,
});

function checked(name: string, given: number | undefined, bounds: typeof BATCH_BYTES): number {
  const { min, max } = bounds;
  const value = given ?? bounds.default;
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  throw new ScriptoriumError('BAD_OPTION', `${name} must be a whole number from ${min} to ${max}, but is ${value}`);
}
