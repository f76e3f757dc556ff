/**
 * The one place where the guards change a global object. In a state machine's own thread the changes are permanent. But
 * `testMachine` runs a machine in the thread of a test, which must get its own clock, timers and mocks back after each
 * call. So it installs the same guards inside `temporarily`, which undoes every `patch` afterwards.
 */

type Original = readonly [owner: object, key: string, descriptor: PropertyDescriptor | undefined];

/** The properties that the innermost call of `temporarily` must restore, oldest first. Null outside such a call. */
let originals: Original[] | null = null;

/** Like `Object.defineProperty`. A guard must change globals only through this function. */
export function patch(owner: object, key: string, descriptor: PropertyDescriptor): void {
  const original = Object.getOwnPropertyDescriptor(owner, key);
  // Repeat the attributes that stay. The global object of a `vm` context, such as Jest's, resets those that are omitted.
  const { enumerable = false, configurable = true, writable = true } = original ?? {};
  const kept = 'value' in descriptor ? { enumerable, configurable, writable } : { enumerable, configurable };
  Object.defineProperty(owner, key, { ...kept, ...descriptor });
  originals?.push([owner, key, original]);
}

/** Runs `work`, and then undoes the patches that it has made, even if it throws. */
export function temporarily<Result>(work: () => Result): Result {
  const outer = originals;
  const own: Original[] = [];
  originals = own;
  try {
    return work();
  } finally {
    originals = outer;
    for (const [owner, key, descriptor] of own.reverse())
      if (descriptor === undefined) Reflect.deleteProperty(owner, key);
      else Object.defineProperty(owner, key, descriptor);
  }
}
