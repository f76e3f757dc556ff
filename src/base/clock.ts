/** Clocks and timers. Most code is given a `Clock`, so that tests can control time. */
import { bootMillis } from './addon/addon.ts';

/** Time and timers, which a test or a simulator can replace. */
export interface Clock {
  /**
   * Milliseconds since boot, with fractions. It keeps counting while the machine is suspended, so that a leader's lease
   * expires during a suspend (R22).
   */
  now(): number;
  /** Whole milliseconds since 1970 on the system clock, which may jump. Use it for timestamps, never for timeouts. */
  wallMillis(): number;
  /** Calls `callback` once after `millis`. The returned function cancels the timer and may be called at any time. */
  setTimer(millis: number, callback: () => void): () => void;
  /** Calls `callback` as soon as the running code has returned, before any timer or I/O event is handled. */
  afterThis(callback: () => void): void;
  /** Calls `callback` once this process has read all network data that has arrived. Returns a function to cancel. */
  soon(callback: () => void): () => void;
}

/** The system clock, with timers that do not keep the process alive. */
export const idleClock: Pick<Clock, 'now' | 'setTimer'> = {
  now: bootMillis,
  setTimer(millis, callback) {
    const timer = setTimeout(callback, millis).unref();
    return () => clearTimeout(timer);
  },
};

/** The clocks and timers of this process. A state machine must not use them. */
export const systemClock: Clock = {
  now: bootMillis,
  wallMillis: () => Date.now(),
  setTimer(millis, callback) {
    const timer = setTimeout(callback, millis);
    return () => clearTimeout(timer);
  },
  afterThis: (callback) => process.nextTick(callback),
  soon(callback) {
    const immediate = setImmediate(callback);
    return () => clearImmediate(immediate);
  },
};

/**
 * `setStallAwareTimeout` below must not count time in which the event loop was stalled. So it waits in a chain of
 * timers of at most this length, and counts each as if it had fired on time. A stall delays only one of these timers,
 * so even a long stall uses up at most this much of the timeout.
 */
const LONGEST_TURN_MILLIS = 50;

/**
 * Calls `callback` after `millis`, not counting time in which this process's event loop was stalled. Use it to wait for
 * a peer's answer: a stalled process reads no answers, and must not blame the peer for that. Returns a function that
 * cancels the timeout.
 */
export function setStallAwareTimeout(
  clock: Pick<Clock, 'setTimer' | 'soon'>,
  millis: number,
  callback: () => void,
): () => void {
  let left = millis;
  let cancel = (): void => {};
  const wait = (): void => {
    const step = Math.min(left, LONGEST_TURN_MILLIS);
    left -= step;
    cancel = clock.setTimer(step, left > 0 ? wait : () => (cancel = clock.soon(callback)));
  };
  wait();
  return () => cancel();
}

/** Resolves after `millis` milliseconds. */
export const pause = (millis: number): Promise<void> =>
  new Promise((resolve) => void systemClock.setTimer(millis, resolve));
