/**
 * Makes the global timer functions throw in the state machine's thread (M13). Work that is scheduled for after `apply`
 * has returned would run at different points of the log on different workers, and their states would diverge.
 */

export const TIMERS = ['setTimeout', 'setInterval', 'setImmediate', 'queueMicrotask'] as const;

const ORIGINALS = TIMERS.map((name) => [name, globalThis[name]] as const);

/** Restores the real timer functions. A module may need them while it is loading. */
export function allowLateWork(): void {
  for (const [name, value] of ORIGINALS) Object.defineProperty(globalThis, name, { value, configurable: true });
}

/** Replaces the timer functions with functions that throw. */
export function forbidLateWork(): void {
  for (const name of TIMERS) {
    const forbidden = (): never => refuseLateWork(name);
    Object.defineProperty(globalThis, name, { value: forbidden, configurable: true });
  }
}

/** Throws the error for a call of the timer function `name`. */
export function refuseLateWork(name: string): never {
  throw new Error(`${name} is not available in a state machine: nothing may run after apply has returned`);
}
