/** Tells whoever watches the servers of this thread that their leader, their members, their code or their alarms may have changed. */
import { channel } from 'node:diagnostics_channel';
import { systemClock } from './clock.ts';

const changes = channel('scriptorium:change');

export const announceChange = (): void => changes.publish(null);

/** `listener` is called in the middle of a server's work, so it should look later. */
export const onChange = (listener: () => void): void => changes.subscribe(listener);

/** Resolves with true after the next change, or with false after `millis`. */
export const nextChange = (millis: number): Promise<boolean> =>
  new Promise((resolve) => {
    const end = (hasChanged: boolean): void => {
      cancel();
      changes.unsubscribe(changed);
      resolve(hasChanged);
    };
    // Not at once: the channel is going through its listeners.
    const changed = (): void => systemClock.afterThis(() => end(true));
    const cancel = systemClock.setTimer(millis, () => end(false));
    changes.subscribe(changed);
  });
