/**
 * A notification, within one thread, that a server's leader, members, code or alarms may have changed. It carries no
 * details: a listener reads the server's state itself. This saves listeners from polling.
 */
import { channel } from 'node:diagnostics_channel';
import { systemClock } from './clock.ts';

const changes = channel('scriptorium:change');

/** Notifies all listeners in this thread, synchronously. */
export const announceChange = (): void => changes.publish(null);

/**
 * Calls `listener` at each change. The call comes while the server is in the middle of an update, so the listener must
 * defer reading the server's state.
 */
export const onChange = (listener: () => void): void => changes.subscribe(listener);

/** Resolves with true after the next change, or with false after `millis`. */
export const nextChange = (millis: number): Promise<boolean> =>
  new Promise((resolve) => {
    const end = (hasChanged: boolean): void => {
      cancel();
      changes.unsubscribe(changed);
      resolve(hasChanged);
    };
    // Defer `end`, because it unsubscribes, and the channel is still iterating over its listeners.
    const changed = (): void => systemClock.afterThis(() => end(true));
    const cancel = systemClock.setTimer(millis, () => end(false));
    changes.subscribe(changed);
  });

const POLL_MILLIS = { min: 10, max: 250 };

/**
 * Resolves with true once `holds` returns true, or with false once `isOver` does. The condition is checked whenever a
 * change is announced, and also by polling at growing intervals. Polling is needed because a server does not announce
 * that it has caught up with the log. Such an announcement would slow down every append.
 */
export async function untilHolds(holds: () => boolean, isOver: () => boolean): Promise<boolean> {
  let millis = POLL_MILLIS.min;
  while (!isOver()) {
    if (holds()) return true;
    millis = (await nextChange(millis)) ? POLL_MILLIS.min : Math.min(POLL_MILLIS.max, 2 * millis);
  }
  return false;
}
