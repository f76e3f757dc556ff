/**
 * Keeps printing from changing what a state machine computes. A monitoring library may patch `console.log`, and draw a
 * random id for each line. If it drew from the entry's random numbers, the command's next `Math.random()` would depend
 * on whether that library is switched on.
 *
 * So each method of `console`, and whatever replaces it, runs with random numbers and a clock of its own. Its errors,
 * and the calls that the guards refuse it, do not fail the command. It still runs under the guards, because printing a
 * value calls that value's own code, which could otherwise cache the host's time zone or locale for later commands.
 */
import type { BuiltInEntryContext } from '../../../node/machine/built-in-contract.ts';
import { Entry } from '../../../node/machine/entry.ts';
import { patch } from './patches.ts';
import { aside, currentScope, type Method } from './scope.ts';

const METHODS = [
  'assert',
  'count',
  'countReset',
  'debug',
  'dir',
  'dirxml',
  'error',
  'group',
  'groupCollapsed',
  'groupEnd',
  'info',
  'log',
  'table',
  'time',
  'timeEnd',
  'timeLog',
  'trace',
  'warn',
];

const printError = console.error;
const shields = new WeakSet<object>();

function shielded(name: string, method: unknown): unknown {
  if (typeof method !== 'function' || shields.has(method)) return method;
  function shield(this: unknown, ...given: unknown[]): unknown {
    const scope: BuiltInEntryContext | string | null = currentScope();
    if (scope === null) return (method as Method).apply(this, given);
    // output.ts drops what an entry prints unless the entry is reported. Code outside a command always prints.
    const { timestampMillis, isReported } =
      typeof scope === 'object' ? scope : { timestampMillis: 0, isReported: true };
    return aside(new Entry(0, 0, timestampMillis, undefined, isReported), () => {
      try {
        (method as Method).apply(this, given);
      } catch (error) {
        report(name, error);
      }
    });
  }
  shields.add(shield);
  return shield;
}

function report(name: string, error: unknown): void {
  try {
    printError(`console.${name} has failed in a state machine:`, error);
  } catch {
    // Printing itself is broken, so nobody can be told.
  }
}

/**
 * Wraps the present methods of `console`, and those that are assigned later. Call it again after a module has loaded,
 * because the module may have redefined a method, or replaced the whole object.
 */
export function shieldConsole(): void {
  for (const name of METHODS) {
    let method = shielded(name, Reflect.get(console, name));
    // The machine's module may have frozen `console`.
    if (!(Object.getOwnPropertyDescriptor(console, name)?.configurable ?? Object.isExtensible(console))) continue;
    patch(console, name, {
      get: () => method,
      set(this: object, value: unknown) {
        // An object that inherits from `console` gets a property of its own, as it would without this accessor.
        if (Object.hasOwn(this, name)) method = shielded(name, value);
        else Object.defineProperty(this, name, { value, writable: true, enumerable: true, configurable: true });
      },
      enumerable: true,
      configurable: true,
    });
  }
}
