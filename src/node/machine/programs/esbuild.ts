/** Loads esbuild, the bundler for state machines. It is loaded on demand, because built machines do not need it. */
import type { ChildProcess } from 'node:child_process';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import type * as Esbuild from 'esbuild';

export type { Esbuild };

/**
 * Loads a separate instance of esbuild, bypassing the module cache. Each instance keeps a child process running. The
 * caller can stop this instance without breaking other users of esbuild in the same process.
 */
export async function privateEsbuild(): Promise<typeof Esbuild> {
  const require = createRequire(import.meta.url);
  // Resolve symbolic links here, or an esbuild that is installed through a link would not find its binary. Node.js
  // normally resolves them itself, but fails to do so once the process has called `fstat` on a pipe.
  const path = realpathSync.native(findEsbuild(require));
  const shared = require.cache[path];
  delete require.cache[path];
  let own: typeof Esbuild;
  try {
    own = require(path);
  } finally {
    if (shared === undefined) delete require.cache[path];
    else require.cache[path] = shared;
  }
  await startChild(own);
  return own;
}

/**
 * Starts the child process of `esbuild`, or rejects with the system's error. Without free descriptors, the child has no
 * pipes. esbuild then throws before it listens for the child's error, and that error would end this process. So this
 * function listens too. Node.js announces each new child on a diagnostics channel.
 */
async function startChild(esbuild: typeof Esbuild): Promise<void> {
  let spawned: Promise<unknown> | undefined;
  const listen = (message: unknown): void => {
    spawned = once((message as { process: ChildProcess }).process, 'spawn');
  };
  subscribe('child_process', listen);
  const initialized = (async () => esbuild.initialize({}))();
  unsubscribe('child_process', listen);
  // If there are no pipes, esbuild's own error is a TypeError, and the child's error has the reason.
  spawned?.catch(() => {});
  await initialized.catch(async (error: unknown) => {
    if (error instanceof TypeError) await spawned;
    throw error;
  });
  await spawned;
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
