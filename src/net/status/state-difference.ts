/** Divergence detection: finds out from their digests whether workers have come to different states. */
import type { Index } from '../../core/types.ts';
import type { WorkerStatus } from './status.ts';

export interface StateDifference {
  /** The last log entry after which digests differ. */
  readonly index: Index;
  /** Names of the workers that have the same state, for each of the states. The first is that of most workers. */
  readonly sides: readonly (readonly string[])[];
}

/** Returns null if the states are equal, or if no two workers have a digest after the same log entry. */
export function findDifference(workers: readonly Pick<WorkerStatus, 'workerId' | 'digests'>[]): StateDifference | null {
  const indexes = new Set(workers.flatMap(({ digests }) => digests.map(({ index }) => index)));
  for (const index of [...indexes].toSorted((one, other) => other - one)) {
    const sides = new Map<string, string[]>();
    for (const { workerId, digests } of workers) {
      const found = digests.find((one) => one.index === index);
      if (found !== undefined) sides.set(found.digest, [...(sides.get(found.digest) ?? []), workerId]);
    }
    if (sides.size > 1)
      return { index, sides: [...sides.values()].toSorted((one, other) => other.length - one.length) };
  }
  return null;
}

export const describeDifference = ({ index, sides }: StateDifference): string =>
  `after entry ${index}, workers have different states: ${sides.map((names) => `one on ${names.join(' and ')}`).join(', ')}`;
