/** Finds the state machine among the exports of a loaded module. Workers and test tools use the same rules. */

/**
 * The key of the symbol with which `defineMachine` marks its result. own-module.ts also searches a bundle for this
 * text, to detect that the bundle contains a copy of scriptorium.
 */
export const DEFINED_MACHINE_KEY = 'scriptorium/machine#defineMachine';
/**
 * A test runner or an application's bundle may have its own copy of this file. `Symbol.for` gives all copies the same
 * symbol.
 */
export const DEFINED_MACHINE = Symbol.for(DEFINED_MACHINE_KEY);

/** Whether `value` is a factory that `defineMachine` has made. */
export const isDefined = (value: unknown): boolean => typeof value === 'function' && DEFINED_MACHINE in value;

/**
 * Returns the state machine that a module exports, or undefined unless there is exactly one candidate. The candidates
 * are the default export if it is a function, and every export that `defineMachine` has made. A byte-level state
 * machine must be the default export, because its factory looks like any other function.
 *
 * So a module that exports a typed machine and a different default function is refused. The application may mean
 * either, and workers could silently run the wrong one.
 *
 * @param mayBeLogged - True if the module might come from the replicated log. A default function then wins over all
 *   other candidates. Earlier versions of scriptorium chose the default export, and old log entries must still work.
 */
export function exportedMachine(exports: { readonly default?: unknown }, mayBeLogged = false): unknown {
  // The exports of a CommonJS module are properties of the default export.
  const commonJs: { readonly default?: unknown } = Object(exports.default);
  const byDefault = [exports.default, commonJs.default].find((value) => typeof value === 'function');
  if (byDefault !== undefined && mayBeLogged) return byDefault;
  const machines = new Set([...Object.values(exports), ...Object.values(commonJs)].filter(isDefined));
  if (byDefault !== undefined) machines.add(byDefault);
  return machines.size === 1 ? [...machines][0] : undefined;
}

/** The error text for a module in which `exportedMachine` finds no state machine. */
export const NO_MACHINE_EXPORTED =
  'it exports no state machine, or more than one; ' +
  'export exactly one machine, and do not make any other function the default export';
