/** Anti-entropy: puts checks of all the leader's keys into the log, slowly enough that clients do not notice. */
import { idleClock } from '../../../base/clock.ts';
import { MAX_ENTRY_BYTES } from '../../../core/limits.ts';
import type { CommitBarrier } from '../commit-barrier.ts';
import type { Control } from '../process/control.ts';
import { checkEntry } from '../replication/entries.ts';
import { takeStep, without } from './walk.ts';

/** Steps take at most this part of a server's time, and their checks at most so much of the log. */
const TIME_SHARE = 1 / 50;
const BYTES_PER_MILLI = 64;

/**
 * Resolves when the last check is committed. Never settles if the barrier ends before. Rejects if the server refuses or is
 * gone. `unmended` gives the keys that are left out, because the effects that make them exact are still to come.
 */
export function logChecks(
  control: Control,
  barrier: CommitBarrier,
  unmended: () => ReadonlySet<string>,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const stepFrom = (from: Uint8Array): void => {
      let goOn = (): void => {};
      barrier.mark({
        make: async () => {
          const step = await takeStep(control, from).catch(reject);
          if (step === undefined) return null;
          const { offset, check, next, millis } = step;
          const pauseMillis = Math.max(millis / TIME_SHARE, check.body.length / BYTES_PER_MILLI);
          goOn = () => idleClock.setTimer(pauseMillis, next.length > 0 ? () => stepFrom(next) : resolve);
          const entry = (): Uint8Array | null => {
            const bytes = checkEntry(without(check, unmended()));
            return bytes.length <= MAX_ENTRY_BYTES ? bytes : null; // too many long names
          };
          return { offset, entry };
        },
        reached: () => goOn(),
      });
    };
    stepFrom(new Uint8Array(0));
  });
}
