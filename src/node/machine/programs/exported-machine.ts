/** Finds the state machine among the exports of its module. */

/** The key of a symbol that `defineMachine` puts on what it returns. A bundle that has this text has a copy of that function. */
export const DEFINED_MACHINE_KEY = 'scriptorium/machine#defineMachine';
/** It is a registered symbol, because a test runner or an application's bundle may have its own copy of this file. */
export const DEFINED_MACHINE = Symbol.for(DEFINED_MACHINE_KEY);

const isDefined = (value: unknown): boolean => typeof value === 'function' && DEFINED_MACHINE in value;

/**
 * Returns the default export if that is a function, and otherwise the one export that `defineMachine` has made. Returns undefined
 * if there is no such export, or several. A byte-level state machine must be the default export, since it looks like any other function.
 *
 * An application may have imported any export of the module. So a module that exports a typed machine beside another default
 * export has no machine either: workers would silently run the wrong one. Only code that `mayBeLogged` is let through, because
 * earlier versions took the default export, and what is in a log must still load.
 */
export function exportedMachine(exports: { readonly default?: unknown }, mayBeLogged = false): unknown {
  // The exports of a CommonJS module are one level down.
  const commonJs: { readonly default?: unknown } = Object(exports.default);
  const byDefault = [exports.default, commonJs.default].find((one) => typeof one === 'function');
  if (byDefault !== undefined && mayBeLogged) return byDefault;
  const machines = new Set([...Object.values(exports), ...Object.values(commonJs)].filter(isDefined));
  if (byDefault !== undefined) machines.add(byDefault);
  return machines.size === 1 ? [...machines][0] : undefined;
}

/** Why `exportedMachine` has found none, and the remedy. */
export const NO_MACHINE_EXPORTED =
  'it has no state machine factory, or several; export exactly one machine, and no other function as the default export';
