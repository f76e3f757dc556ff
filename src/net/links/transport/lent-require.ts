/**
 * Lets `ws` load in an application that was bundled into an ES module.
 *
 * `ws` is CommonJS, and loads Node's built-in modules with `require`. An ES module has no `require`, so code that
 * esbuild has bundled looks for a global `require`, and throws if there is none. Importing this file defines that
 * global. ws-library.ts imports this file and then `ws`, and finally calls `takeRequireBack` to remove the global. All
 * three steps happen synchronously, so the application never sees the global.
 */
import { createRequire } from 'node:module';

function lendRequire(): () => void {
  if ('require' in globalThis) return () => {};
  // `ws` requires only built-in modules, so the base path does not matter.
  Object.assign(globalThis, { require: createRequire('/') });
  return () => void Reflect.deleteProperty(globalThis, 'require');
}

export const takeRequireBack = lendRequire();
