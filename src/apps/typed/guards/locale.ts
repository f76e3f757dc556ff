/** Hosts may have different locales, so inside a machine the default is en-US. */
import { replace, replaceConstructor } from './scope.ts';
import { temporalPrototypes } from './temporal.ts';

const DEFAULT = 'en-US';

interface Service {
  supportedLocalesOf(locales: string): string[];
}

/**
 * Returns what makes the locale explicit among the arguments of a call. The host's would stand in not only for a missing one, but
 * also for one that `service` does not know, such as the common 'default'.
 */
function withLocale(service: Service, position = 0): (given: unknown[]) => unknown[] {
  // A sort asks for the same one in each comparison.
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
