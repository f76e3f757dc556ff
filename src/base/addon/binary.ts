/**
 * Loads the native binary. The library node-gyp-build finds it: a binary that was compiled into `build/` comes first, and
 * otherwise it takes the prebuilt one for this system from `prebuilds/`. This file adds what the library cannot know: when
 * there is no use in looking, and what the user can do if no binary loads.
 */
import { existsSync } from 'node:fs';
// Renamed, because bundles are often given a first line that imports the plain name.
import { createRequire as requireFrom } from 'node:module';
import { fileURLToPath } from 'node:url';
import { ScriptoriumError } from '../errors.ts';

interface DenoGlobal {
  readonly Deno?: { readonly permissions: { querySync(wanted: { name: string }): { state: string } } };
}

/** Returns why there is no use in looking for a binary, or null. */
function obstacle(): string | null {
  if (process.platform !== 'linux') return `it needs Linux, and this is ${process.platform}`;
  // A bundle in CommonJS has no URL at all. From any other bundle, the path to the package would lead to somebody else's files.
  if (!String(import.meta.url).includes('/base/addon/binary.js'))
    return 'a bundle cannot hold it; tell the bundler that the package `scriptorium` is external';
  // Asked first, so that Deno does not prompt the user of a mere client.
  const deno = (globalThis as DenoGlobal).Deno;
  if (deno !== undefined && deno.permissions.querySync({ name: 'ffi' }).state !== 'granted')
    return 'Deno loads it only with --allow-ffi';
  return null;
}

/** Loads the native binary. Throws NOT_BUILT, with what to do, if there is none or if it does not load here. */
export function loadBinary(): unknown {
  const why = obstacle();
  if (why !== null) throw new ScriptoriumError('NOT_BUILT', `no native journal: ${why}`);
  try {
    // The file is required here and not imported above, so that a bundler leaves the library out of a client.
    const require = requireFrom(import.meta.url);
    return require('./node-gyp-build.cjs');
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message.split('\n')[0] : cause;
    const system = `${process.platform}-${process.arch}`;
    throw new ScriptoriumError('NOT_BUILT', `no native journal for ${system}: ${remedy()} (${reason})`, { cause });
  }
}

function remedy(): string {
  // The root is cut from the text of the path: a tool that traces files would evaluate a `join`, and copy all that lies there.
  const root = fileURLToPath(import.meta.url).replace(/\/dist\/src\/base\/addon\/binary\.js$/, '');
  if (existsSync(`${root}/scripts/setup.mjs`)) return 'run `npm run setup` in the checkout';
  return (
    `\`npm run compile --prefix ${root}\` builds it, with a C++20 compiler, make and python3; ` +
    'on a system with musl other than Alpine, set LIBC=musl instead'
  );
}
