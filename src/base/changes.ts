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
