/** Finds the state machine among the exports of its module. */

/** The key of a symbol that `defineMachine` puts on what it returns. A bundle that has this text has a copy of that function. */
export const DEFINED_MACHINE_KEY = 'scriptorium/machine#defineMachine';
/** It is a registered symbol, because a test runner or an application's bundle may have its own copy of this file. */
export const DEFINED_MACHINE = Symbol.for(DEFINED_MACHINE_KEY);

const isDefined = (value: unknown): boolean => typeof value === 'function' && DEFINED_MACHINE in value;

/**
 * Returns the default export if that is a function, and otherwise the one export that `defineMachine` has made. Returns undefined
 * if there is no such export, or several. A machine of bytes must be the default export, since it looks like any other function.
 */
export function exportedMachine(exports: { readonly default?: unknown }): unknown {
  if (typeof exports.default === 'function') return exports.default;
  // The exports of a CommonJS module are one level down.
  const commonJs: { readonly default?: unknown } = Object(exports.default);
  if (typeof commonJs.default === 'function') return commonJs.default;
  const machines = new Set([...Object.values(exports), ...Object.values(commonJs)].filter(isDefined));
  return machines.size === 1 ? [...machines][0] : undefined;
}
