/**
 * Lets `ws` load in an application that was bundled into an ES module.
 *
 * `ws` is CommonJS, and loads Node's built-in modules with `require`. An ES module has no `require`, so esbuild's
 * output looks for a global one, and throws if there is none. Importing this file defines that global. ws-library.ts
 * imports `ws` next, and then calls `takeRequireBack` to remove the global. These modules are evaluated in one
 * synchronous run, so the application never sees the global.
 */
import { createRequire } from 'node:module';

function lendRequire(): () => void {
  if ('require' in globalThis) return () => {};
  // `ws` requires only built-in modules, so the base path does not matter.
  Object.assign(globalThis, { require: createRequire('/') });
  return () => void Reflect.deleteProperty(globalThis, 'require');
}

export const takeRequireBack = lendRequire();
