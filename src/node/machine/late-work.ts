/** Makes timers throw in a state machine (M13), because the timing of later code would differ between workers. */
const TIMERS = ['setTimeout', 'setInterval', 'setImmediate', 'queueMicrotask'] as const;

const ORIGINALS = TIMERS.map((name) => [name, globalThis[name]] as const);

/** While code is loaded, it may wait for something. */
export function allowLateWork(): void {
  for (const [name, value] of ORIGINALS) Object.defineProperty(globalThis, name, { value, configurable: true });
}

export function forbidLateWork(): void {
  for (const name of TIMERS) {
    const forbidden = (): never => {
      throw new Error(`${name} is not available in a state machine: nothing may run after apply has returned`);
    };
    Object.defineProperty(globalThis, name, { value: forbidden, configurable: true });
  }
}
