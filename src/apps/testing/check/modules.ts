/** Loads a state machine's module again and again, each time with top-level variables of its own. */
import { compileFunction } from 'node:vm';
import { HOST_REQUIRE, loadProgram } from '../../../hosting.ts';
import type { StateMachine } from '../../../service.ts';
import type { Setup } from './steps.ts';

/** Makes state machines that share one instance of their module. */
export type Module = () => StateMachine;
export type Loader = () => Promise<Module>;

export const exactLoader =
  ({ bundle, home, machineOptions }: Setup): Loader =>
  async () =>
    moduleOf(await loadProgram(bundle, home), machineOptions);

/** An ECMAScript module is compiled at each load and never freed; a function is not. Needs `loadProgram` to have run. */
export function quickLoader(setup: Setup): Loader {
  if (setup.commonJs === null) return exactLoader(setup);
  const run = compileFunction(`'use strict'; { ${setup.commonJs} }`, ['module', 'require']);
  return async () => {
    const module = { exports: {} as { default?: { default?: unknown } } };
    run(module, Reflect.get(globalThis, HOST_REQUIRE));
    const exported = module.exports.default;
    return moduleOf(exported?.default ?? exported, setup.machineOptions);
  };
}

function moduleOf(factory: unknown, options: unknown): Module {
  if (typeof factory !== 'function') throw new TypeError('its default export is no function');
  return Object.assign(() => factory(structuredClone(options)), factory);
}
