/**
 * Loads the native binary. The library node-gyp-build finds the file: it prefers a binary compiled into `build/`, and
 * otherwise takes the prebuilt binary for this system from `prebuilds/`. This file adds two things: it detects
 * environments in which no binary can load, and it tells the user how to fix a failure.
 */

import { existsSync } from 'node:fs';
// Imported under another name, because bundlers often prepend their own `import { createRequire }`, which would clash.
import { createRequire as requireFrom } from 'node:module';
import { fileURLToPath } from 'node:url';
import { ScriptoriumError } from '../errors.ts';
import { retrySync, throwIfShortage } from '../shortage.ts';

interface DenoGlobal {
  readonly Deno?: { readonly permissions: { querySync(wanted: { name: string }): { state: string } } };
}

const ADDONS_DISABLED =
  'a flag of Node.js forbids addons; start Node.js without --no-addons, or add --allow-addons to the permission model';

/** Returns the reason why no binary can load in this environment, or null if it is worth trying. */
function obstacle(): string | null {
  if (process.platform !== 'linux')
    return `it needs Linux, and this is ${process.platform}; use a Linux container or host (see docs/guides/mac.md)`;
  // The binary cannot be found if a bundler has packed this file into a bundle. `import.meta.url` is then undefined
  // (in a CommonJS bundle), or is the URL of the bundle. A path relative to the bundle could lead to another package's
  // binary, which must not be loaded.
  if (!String(import.meta.url).includes('/base/addon/binary.js'))
    return 'it cannot be bundled; tell the bundler that the package `scriptorium` is external, or `scriptorium-journal`';
  // Without the permission, Deno would prompt for it on loading, even in a program that needs only the client.
  const deno = (globalThis as DenoGlobal).Deno;
  if (deno !== undefined && deno.permissions.querySync({ name: 'ffi' }).state !== 'granted')
    return 'run Deno with --allow-ffi';
  return null;
}

/** Loads the native binary. Throws NOT_BUILT, with a remedy, if the binary is missing or does not load. */
export function loadBinary(): unknown {
  const why = obstacle();
  if (why !== null) throw new ScriptoriumError('NOT_BUILT', `no native journal: ${why}`);
  try {
    // Load with `require` instead of a static import, so that a bundler leaves node-gyp-build out of a client's bundle.
    const require = requireFrom(import.meta.url);
    return retrySync(() => require('./node-gyp-build.cjs'));
  } catch (cause) {
    throwIfShortage('the native journal cannot be loaded', cause);
    if ((cause as NodeJS.ErrnoException | null)?.code === 'ERR_DLOPEN_DISABLED')
      throw new ScriptoriumError('NOT_BUILT', `no native journal: ${ADDONS_DISABLED}`, { cause });
    const reason = cause instanceof Error ? cause.message.split('\n')[0] : cause;
    const system = `${process.platform}-${process.arch}`;
    throw new ScriptoriumError('NOT_BUILT', `no native journal for ${system}: ${remedy()} (${reason})`, { cause });
  }
}

/** Returns instructions for building the binary, which differ between a checkout and an installed package. */
function remedy(): string {
  // Find the package's root by editing the path as text, not with `path.join`. Some deployment tools evaluate calls of
  // `path.join` to find the files that the code uses, and would then copy the whole root directory.
  const root = fileURLToPath(import.meta.url).replace(/\/dist\/src\/base\/addon\/binary\.js$/, '');
  if (existsSync(`${root}/scripts/setup.mjs`)) return 'run `npm run setup` in the checkout';
  // @vercel/nft 1.11 would also copy a whole folder that is named here, so look for one small file.
  if (!existsSync(`${root}/dist/binding.gyp`))
    return 'this package has no sources to compile, so install `scriptorium` and import `scriptorium/journal` instead';
  return (
    `run \`npm run compile --prefix ${root}\`, which needs a C++20 compiler, make and python3; ` +
    'on a system with musl other than Alpine, set LIBC=musl instead'
  );
}
