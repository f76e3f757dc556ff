/** Shrinking: makes a failing sequence shorter. */

/** Each attempt loads the state machine's module several times. */
const MAX_ATTEMPTS = 400;

/**
 * Leaves out ever smaller runs of steps, as delta debugging does. Unless the attempts run out, no single step of the result
 * can be left out. `stillFails` resolves with the steps up to the failure, or null.
 */
export async function shrink<Step>(
  failing: readonly Step[],
  stillFails: (steps: readonly Step[]) => Promise<readonly Step[] | null>,
): Promise<readonly Step[]> {
  let steps = failing;
  let attempts = 0;
  for (let size = Math.ceil(steps.length / 2); size > 0; ) {
    const before = steps.length;
    for (let start = 0; start < steps.length && attempts++ < MAX_ATTEMPTS; ) {
      const shorter = await stillFails(steps.toSpliced(start, size));
      if (shorter === null) start += size;
      else steps = shorter;
    }
    if (size > 1 || steps.length === before) size = size === 1 ? 0 : Math.ceil(size / 2);
  }
  return steps;
}
