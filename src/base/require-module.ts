/**
 * Loads modules of this package with `require`. Most of a node's start is the loading of modules, and under Node.js 20
 * and 22, `import` makes four trips through the thread pool for each file. `require` reads the file at once, and loads
 * the same modules with about a quarter less processor time.
 */

/**
 * Loads an ES module with all that it imports, and blocks the thread meanwhile. `specifier` is relative to the URL
 * `from`. No `import()` of the same modules may be under way in this thread, because Node.js cannot join such an
 * import.
 */
export function requireModule<Module>(from: string, specifier: string): Module {
  // `createRequire` is not imported, because the bundlers of applications would try to follow its calls.
  return process.getBuiltinModule('node:module').createRequire(from)(specifier);
}

/**
 * Like `requireModule`, but falls back on `import` where `require` cannot load the module:
 * - Under Yarn's Plug'n'Play, only Yarn's loader finds the packages that an ES module imports, and `require` bypasses
 *   that loader.
 * - Node.js 21, and Node.js 22 before 22.12, cannot `require` an ES module.
 */
export async function loadModule<Module>(from: string, specifier: string): Promise<Module> {
  if (process.features.require_module && process.versions.pnp === undefined) return requireModule(from, specifier);
  return await import(/* webpackIgnore: true */ specifier.startsWith('.') ? new URL(specifier, from).href : specifier);
}
