/** Limits of the batches into which a leader puts proposals. `scriptorium tune` measures other values than the defaults. */
import { availableParallelism } from 'node:os';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { ProposalLimits } from './proposals.ts';

/** How a leader puts commands into batches. `scriptorium tune` measures which limits suit a cluster. */
export interface BatchLimits {
  /**
   * Size in bytes up to which a leader puts waiting commands into one batch of the log: 4 KiB to 1 MiB. Commands that
   * were proposed together stay together, also beyond this size.
   * @defaultValue 1/3 of the bytes without an answer (1/2 with fewer than three processors), but at least 128 KiB
   */
  readonly maxBatchBytes?: number | undefined;
  /**
   * Number of batches that a leader has on their way to the scribes at a time: 1 to 64. Beyond 8, only batches of
   * `maxBatchBytes`, or by default of 128 KiB and more, leave. So a slow disk gets many, and a fast one gets no
   * needlessly small ones. Once batches have grown to 1 MiB, only full ones leave while others are on their way.
   * @defaultValue 32 batches
   */
  readonly maxBatchesInFlight?: number | undefined;
}

export const BATCH_BYTES = { min: 4 * 1024, max: 1024 * 1024, default: 128 * 1024 };
export const BATCHES_IN_FLIGHT = { min: 1, max: 64, default: 32 };
const MAX_QUEUED_BYTES = 64 * 1024 * 1024;

/** The leader, the scribes and the state machine can each work on a batch, if there is a processor for each. */
const stagesOn = (processors: number): number => (processors >= 3 ? 3 : 2);

/** Throws BAD_OPTION if a limit is out of bounds. */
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
  throw new ScriptoriumError('BAD_OPTION', `${name} is a whole number from ${min} to ${max}; it was given as ${value}`);
}
