/** Knows which part of a machine runs, and lets a guard stand in for a function of the host meanwhile. */
import type { EntryContext } from '../../../node/machine/contract.ts';
import { callerIn, placeOf, tracedError } from './frames.ts';

/** The entry that is applied, or else the name of what runs without one, such as "a query". */
type Scope = EntryContext | string;

export type Method = (this: unknown, ...parameters: unknown[]) => unknown;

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

export function within<Result>(next: Scope, work: () => Result): Result {
  const before = scope;
  scope = next;
  try {
    return work();
  } finally {
    scope = before;
  }
}

/** Grows with each refusal, also if the machine catches it. */
export const refusalCount = (): number => refusals;

/** The last refusal, if there was one since `refusalCount` has returned `count`. */
export const refusalSince = (count: number): Error | null => (refusals > count ? lastRefusal : null);

export function refuse(what: string, remedy: string): never {
  const where = typeof scope === 'string' ? scope : 'a command';
  const error = tracedError(`${what} would differ between workers, and is not available in ${where}; ${remedy}`);
  // Nothing catches an error at the top level that could add the place.
  if (scope === LOADING) error.message += ` (${placeOf(error)})`;
  refusals++;
  lastRefusal = error;
  throw error;
}

const isDirect = (trace: Error): boolean => callerIn(trace) === 'user';

/** Libraries draw ids and start stopwatches while they load, so there a call is refused only if it `isByUser`. */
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

export function forbidGetter(owner: object, ownerName: string, name: string, remedy: string): void {
  const original = Object.getOwnPropertyDescriptor(owner, name)?.get;
  if (original === undefined) return;
  Object.defineProperty(owner, name, {
    get(this: unknown) {
      const isRefused = scope === LOADING ? isDirect(tracedError()) : scope !== null;
      return isRefused ? refuse(`${ownerName}.${name}`, remedy) : original.call(this);
    },
  });
}

/** Lets `inside` stand in for a method within a machine. Does nothing if this version of Node.js has no such method. */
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
  Object.defineProperty(owner, name, { value: guarded, writable: true, configurable: true });
}

/** Lets a class get other arguments within a machine, whether it is called with `new` or without. */
export function replaceConstructor(owner: object, name: string, convert: (given: unknown[]) => unknown[]): void {
  const guarded = new Proxy(Reflect.get(owner, name), {
    construct: (target, given, made) => Reflect.construct(target, scope === null ? given : convert(given), made),
    apply: (target, self, given) => Reflect.apply(target, self, scope === null ? given : convert(given)),
  });
  guarded.prototype.constructor = guarded;
  Reflect.set(owner, name, guarded);
}
