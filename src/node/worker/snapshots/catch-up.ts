/** Waits until a worker has applied all acknowledged writes, so that a snapshot or a dry run includes them. */
import { pause, systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { BARRIER } from '../apply/applier.ts';
import type { RunningWorker } from '../running-worker.ts';

/** `catchUp` gives up if the worker applies nothing for this long. */
const STALLED_MILLIS = 5000;
const RETRY_MILLIS = 100;

/**
 * Resolves with null once the worker has applied all acknowledged writes. If the worker stalls before that, the result
 * depends on how far it has come:
 * - If it has applied all entries that it knows to be committed, resolves with an error. Its state may be up to date,
 *   but no leader has confirmed that.
 * - Otherwise rejects, because its state is certainly behind.
 */
export async function catchUp(worker: RunningWorker): Promise<Error | null> {
  const { driver, options, signal } = worker;
  let progress = { applied: driver.applied, at: systemClock.now() };
  for (;;) {
    signal.throwIfAborted();
    if (options.poison.unavailableReason !== null) throw options.poison.unavailableReason;
    const reason = await barrier(worker);
    if (reason === null) return null;
    if (driver.applied > progress.applied) progress = { applied: driver.applied, at: systemClock.now() };
    if (systemClock.now() - progress.at < STALLED_MILLIS) await pause(RETRY_MILLIS);
    else if (driver.applied < driver.core.commit) throw reason;
    else return reason;
  }
}

/** Makes a linearizable read without a query. Resolves with null once it is answered, or with the reason it failed. */
function barrier({ driver }: RunningWorker): Promise<Error | null> {
  return new Promise((resolve) => {
    const late = (): void =>
      resolve(new ScriptoriumError('NO_LEADER', 'no leader has confirmed which entries are committed'));
    const cancel = systemClock.setTimer(STALLED_MILLIS, late);
    const end = (reason: Error | null): void => {
      cancel();
      resolve(reason);
    };
    driver.read(BARRIER, STALLED_MILLIS, { resolve: () => end(null), reject: (error) => end(error as Error) });
  });
}
