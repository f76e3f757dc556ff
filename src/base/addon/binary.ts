/** Finds the native binary: the one that was built in this directory, else the prebuilt one for this system. */
import { existsSync, readFileSync } from 'node:fs';
// Renamed, because bundles are often given a first line that imports the plain name.
import { createRequire as requireFrom } from 'node:module';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ScriptoriumError } from '../errors.ts';

/** Tells the C library from a process's memory map. Only glibc has one name everywhere: musl's differs by distribution. */
export const cLibraryIn = (maps: string): 'glibc' | 'musl' =>
  /\/libc(\.so\.6|-2\.[\d.]+so)\b/.test(maps) ? 'glibc' : 'musl';

export function cLibrary(): 'glibc' | 'musl' {
  try {
    return cLibraryIn(readFileSync('/proc/self/maps', 'latin1'));
  } catch {
    return 'glibc'; // without /proc, or in Deno, which guards it
  }
}

interface DenoGlobal {
  readonly Deno?: { readonly permissions: { querySync(wanted: { name: string }): { state: string } } };
}

/** Why there is no use in looking for a binary; otherwise null. */
function obstacle(): string | null {
  if (process.platform !== 'linux') return `it needs Linux, and this is ${process.platform}`;
  // A bundle in CommonJS has no URL at all. From any other, the paths below would lead to somebody else's files.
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
  const system = `${process.platform}-${process.arch}-${cLibrary()}`;
  const here = dirname(fileURLToPath(import.meta.url));
  try {
    // Each is spelt out, because Next.js traces no computed path. In a `try`, a bundler forgives those that are absent.
    const built = new URL('../../../../build/Release/scriptorium.node', import.meta.url);
    const prebuilt = [
      new URL('../../../../prebuilds/linux-x64-glibc.node', import.meta.url),
      new URL('../../../../prebuilds/linux-x64-musl.node', import.meta.url),
      new URL('../../../../prebuilds/linux-arm64-glibc.node', import.meta.url),
      new URL('../../../../prebuilds/linux-arm64-musl.node', import.meta.url),
    ].find(({ href }) => href.endsWith(`/${system}.node`));
    const own = prebuilt ?? `${here}/../../../../prebuilds/${system}.node`;
    const found = existsSync(built) ? built : own;
    return requireFrom(import.meta.url)(typeof found === 'string' ? found : fileURLToPath(found));
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message.split('\n')[0] : cause;
    throw new ScriptoriumError('NOT_BUILT', `no native journal for ${system}: ${remedy(here)} (${reason})`, { cause });
  }
}

/** The root is cut from the text of the path: a tool that could evaluate it would copy all that lies there. */
function remedy(here: string): string {
  const root = here.replace(/\/dist\/src\/base\/addon$/, '');
  return !isCheckout(root)
    ? `\`npm run compile --prefix ${root}\` builds it, with a C++20 compiler, make and python3`
    : 'run `npm run setup` in the checkout';
}

const isCheckout = (root: string): boolean => existsSync(`${root}/scripts/setup.mjs`);
