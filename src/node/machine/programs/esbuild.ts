/** Loads the bundler. */
import { realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import type * as Esbuild from 'esbuild';

export type { Esbuild };

/** esbuild keeps a child process. This instance can be stopped without harm to other users of esbuild in this process. */
export function privateEsbuild(): typeof Esbuild {
  const require = createRequire(import.meta.url);
  // After an `fstat` of a pipe, Node.js leaves symbolic links unresolved, and a linked esbuild would not find its binary.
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
      'install it, or build the machine beforehand with `scriptorium build --machine FILE --out machine.built.js`, and give that';
    throw new Error(`bundling it needs the package esbuild, which is missing here; ${remedy}`, { cause });
  }
}
