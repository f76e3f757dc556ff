/**
 * Makes en-US the default locale inside a typed state machine. Workers may run on hosts with different locales, and
 * functions such as `localeCompare` must give the same result on all of them.
 */
import { replace, replaceConstructor } from './scope.ts';
import { temporalPrototypes } from './temporal.ts';

const DEFAULT = 'en-US';

/** A class of `Intl`, such as `Intl.Collator`. */
interface Service {
  supportedLocalesOf(locales: string): string[];
}

/**
 * Returns a function that rewrites the arguments of a call, so that the argument at `position` is a supported locale.
 * The function substitutes en-US in the two cases where JavaScript would fall back to the host's locale:
 * - The argument is missing.
 * - It names a locale that `service` does not support, such as the commonly used 'default'.
 */
function withLocale(service: Service, position = 0): (given: unknown[]) => unknown[] {
  // Cache the last lookup, because a sort asks for the same locale in every comparison.
  let last = { wanted: DEFAULT, found: DEFAULT };
  return (given) => {
    const wanted = given[position] === undefined ? DEFAULT : (given[position] as string);
    if (typeof wanted !== 'string' || wanted !== last.wanted)
      last = { wanted, found: service.supportedLocalesOf(wanted)[0] ?? DEFAULT };
    given[position] = last.found;
    return given;
  };
}

export function guardLocale(): void {
  const guard = (owner: object, names: string[], convert: (given: unknown[]) => unknown[]): void => {
    for (const name of names) replace(owner, name, (self, given, original) => original.apply(self, convert(given)));
  };
  guard(String.prototype, ['localeCompare'], withLocale(Intl.Collator, 1));
  guard(String.prototype, ['toLocaleLowerCase', 'toLocaleUpperCase'], withLocale(Intl.Collator));
  for (const owner of [Number.prototype, BigInt.prototype])
    guard(owner, ['toLocaleString'], withLocale(Intl.NumberFormat));
  for (const owner of [Date.prototype, ...temporalPrototypes(/./)])
    guard(owner, ['toLocaleString', 'toLocaleDateString', 'toLocaleTimeString'], withLocale(Intl.DateTimeFormat));
  for (const name of Object.getOwnPropertyNames(Intl)) {
    const service = Reflect.get(Intl, name);
    if ('supportedLocalesOf' in service) replaceConstructor(Intl, name, withLocale(service));
  }
}
