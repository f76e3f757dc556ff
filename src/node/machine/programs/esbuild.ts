/** Loads the bundler. */
import { realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import type * as Esbuild from 'esbuild';

export type { Esbuild };

/** esbuild keeps a child process. This instance can be stopped without harm to other users of esbuild in this process. */
export function privateEsbuild(): typeof Esbuild {
  const require = createRequire(import.meta.url);
  // After an `fstat` of a pipe, Node.js leaves symbolic links unresolved, and a linked esbuild would not find its binary.
  const path = realpathSync.native(require.resolve('esbuild'));
  const shared = require.cache[path];
  delete require.cache[path];
  const own: typeof Esbuild = require(path);
  if (shared === undefined) delete require.cache[path];
  else require.cache[path] = shared;
  return own;
}
