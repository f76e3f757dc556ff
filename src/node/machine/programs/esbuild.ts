/** Loads esbuild, the bundler for state machines. It is loaded on demand, because built machines do not need it. */
import { realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import type * as Esbuild from 'esbuild';

export type { Esbuild };

/**
 * Loads a separate instance of esbuild, bypassing the module cache. Each instance keeps a child process running. The
 * caller can stop this instance without breaking other users of esbuild in the same process.
 */
export function privateEsbuild(): typeof Esbuild {
  const require = createRequire(import.meta.url);
  // Resolve symbolic links here, or an esbuild that is installed through a link would not find its binary. Node.js
  // normally resolves them itself, but fails to do so once the process has called `fstat` on a pipe.
  const path = realpathSync.native(findEsbuild(require));
  const shared = require.cache[path];
  delete require.cache[path];
  const own: typeof Esbuild = require(path);
  if (shared === undefined) delete require.cache[path];
  else require.cache[path] = shared;
  return own;
}

function findEsbuild(require: NodeJS.Require): string {
  try {
    return require.resolve('esbuild');
  } catch (cause) {
    const remedy =
      'install it, or build the machine beforehand with ' +
      '`scriptorium build --machine FILE --out machine.built.js`, and use the built file';
    throw new Error(`bundling it needs the package esbuild, which is missing here; ${remedy}`, { cause });
  }
}
