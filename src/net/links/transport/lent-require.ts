/**
 * Lets `ws` load in an application that was bundled into an ES module.
 *
 * `ws` is CommonJS, and asks for Node's own modules with `require`. An ES module has no such function, so esbuild's bundle looks
 * for a global one, and throws if there is none. This file defines one when it is imported. Its importer imports `ws` next, and
 * then takes the function away again. Modules are evaluated without a pause, so the application never sees it.
 */
import { createRequire } from 'node:module';

function lendRequire(): () => void {
  if ('require' in globalThis) return () => {};
  // Only Node's own modules are asked for, so the path does not matter.
  Object.assign(globalThis, { require: createRequire('/') });
  return () => void Reflect.deleteProperty(globalThis, 'require');
}

export const takeRequireBack = lendRequire();
