/**
 * The basis of the determinism guards. A guard replaces a global function, such as `Date.now`, whose result would
 * differ between workers. This file tracks the scope, which says what part of the user's state machine is running. It
 * also has the helpers that install guards. A guard acts only inside a scope; outside, the original function runs.
 *
 * The other files of this folder guard the clock, randomness, the time zone and the locale, and they freeze the
 * built-in objects. runtime/determinism.ts installs all guards. In this folder, a refusal is the error that a guard
 * throws. It is not the `Refusal` that a handler throws.
 */
import type { EntryContext } from '../../../node/machine/contract.ts';
import { callerIn, placeOf, tracedError } from './frames.ts';
import { patch } from './patches.ts';

/** The scope of a command is its log entry. Any other scope is a name for error messages, such as "a query". */
type Scope = EntryContext | string;

export type Method = (this: unknown, ...parameters: unknown[]) => unknown;

/** The scope while the machine's module is being loaded. */
export const LOADING = 'the top level of a module';

let scope: Scope | null = null;
let refusals = 0;
let lastRefusal: Error | null = null;

export const currentScope = (): Scope | null => scope;
export const isInMachine = (): boolean => scope !== null;

export async function withinLoading<Result>(load: () => Promise<Result>): Promise<Result> {
  scope = LOADING;
  try {
    return await load();
  } finally {
    scope = null;
  }
}

/** Runs `work` in the scope `next`, and then restores the previous scope. */
export function within<Result>(next: Scope, work: () => Result): Result {
  const before = scope;
  scope = next;
  try {
    return work();
  } finally {
    scope = before;
  }
}

/** Like `within`, for work that must not affect the running command. The refusals during `work` are not counted. */
export function aside(next: Scope, work: () => void): void {
  const before = { refusals, lastRefusal };
  try {
    within(next, work);
  } finally {
    ({ refusals, lastRefusal } = before);
  }
}

/** Returns how many calls the guards have refused so far, including those whose error the machine's code caught. */
export const refusalCount = (): number => refusals;

/** Returns the last refusal, if there was one after `refusalCount` returned `count`. Otherwise returns null. */
export const refusalSince = (count: number): Error | null => (refusals > count ? lastRefusal : null);

/** Throws the error that says that `what` is not available in the current scope. */
export function refuse(what: string, remedy: string): never {
  const where = typeof scope === 'string' ? scope : 'a command';
  const error = tracedError(`${what} would differ between workers, and is not available in ${where}; ${remedy}`);
  // Add the caller's file and line. This is needed only while a module loads: in all other scopes, the typed runtime
  // catches the error and adds them.
  if (scope === LOADING) error.message += ` (${placeOf(error)})`;
  refusals++;
  lastRefusal = error;
  throw error;
}

const isDirect = (trace: Error): boolean => callerIn(trace) === 'user';

/**
 * Makes the methods `names` of `owner` throw inside a machine. There is one exception: libraries may call them while
 * the machine's module loads, because many libraries generate ids or read the time when they are imported.
 * @param isByUser - Decides from the stack trace whether a call during loading comes from the user's code. Only such a
 *   call throws.
 */
export function forbid(
  owner: object,
  ownerName: string,
  names: readonly string[],
  remedy: string,
  isByUser = isDirect,
): void {
  for (const name of names)
    replace(owner, name, (self, given, original) =>
      scope === LOADING && !isByUser(tracedError())
        ? original.apply(self, given)
        : refuse(`${ownerName}.${name}()`, remedy),
    );
}

/** Like `forbid`, for a getter. */
export function forbidGetter(owner: object, ownerName: string, name: string, remedy: string): void {
  const original = Object.getOwnPropertyDescriptor(owner, name)?.get;
  if (original === undefined) return;
  patch(owner, name, {
    get(this: unknown) {
      const isRefused = scope === LOADING ? isDirect(tracedError()) : scope !== null;
      return isRefused ? refuse(`${ownerName}.${name}`, remedy) : original.call(this);
    },
  });
}

/**
 * Replaces a method, so that `inside` runs in its place within a machine. Does nothing if the method does not exist.
 */
export function replace(
  owner: object,
  name: string,
  inside: (self: unknown, given: unknown[], original: Method) => unknown,
): void {
  const original: unknown = Reflect.get(owner, name);
  if (typeof original !== 'function') return;
  function guarded(this: unknown, ...given: unknown[]): unknown {
    return scope === null ? (original as Method).apply(this, given) : inside(this, given, original as Method);
  }
  Object.defineProperties(guarded, Object.getOwnPropertyDescriptors(original));
  patch(owner, name, { value: guarded, writable: true, configurable: true });
}

/** Wraps a class, so that within a machine its arguments pass through `convert`, in calls with or without `new`. */
export function replaceConstructor(owner: object, name: string, convert: (given: unknown[]) => unknown[]): void {
  const guarded = new Proxy(Reflect.get(owner, name), {
    construct: (target, given, made) => Reflect.construct(target, scope === null ? given : convert(given), made),
    apply: (target, self, given) => Reflect.apply(target, self, scope === null ? given : convert(given)),
  });
  patch(guarded.prototype, 'constructor', { value: guarded });
  patch(owner, name, { value: guarded });
}
