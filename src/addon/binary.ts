/** Finds the native binary: the one that was built in this directory, else the prebuilt one for this system. */
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ScriptoriumError } from '../errors.ts';

/** The package's root directory. The compiled form of this file lies three levels below, in dist/src/addon. */
const ROOT = fileURLToPath(new URL('../../..', import.meta.url));

/** Returns the C library that this process uses. Its loader is mapped into the process, and has a name of its own. */
function cLibrary(): 'glibc' | 'musl' {
  try {
    return readFileSync('/proc/self/maps', 'latin1').includes('/ld-musl-') ? 'musl' : 'glibc';
  } catch {
    return 'glibc'; // without /proc
  }
}

const remedy = existsSync(join(ROOT, 'scripts', 'setup.mjs'))
  ? 'run `npm run setup` in the checkout'
  : `\`npm run compile --prefix ${ROOT}\` builds it, with a C++20 compiler, make and python3`;

/** Loads the native binary. Throws NOT_BUILT, with what to do, if there is none or if it does not load here. */
export function loadBinary(): unknown {
  const system = `${process.platform}-${process.arch}-${cLibrary()}`;
  const built = join(ROOT, 'build', 'Release', 'scriptorium.node');
  const path = existsSync(built) ? built : join(ROOT, 'prebuilds', `${system}.node`);
  try {
    return createRequire(import.meta.url)(path);
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message.split('\n')[0] : cause;
    throw new ScriptoriumError('NOT_BUILT', `no native journal for ${system}: ${remedy} (${reason})`, { cause });
  }
}
