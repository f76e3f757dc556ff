/**
 * Handles the native packages that a state machine imports. Such packages load binaries from their own directory, and
 * so cannot be bundled. A bundle records only their name and version. A worker that loads the bundle must have that
 * exact version installed.
 */

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, resolve } from 'node:path';
import { isShortage } from '../../../base/shortage.ts';
import type { NativePackage } from '../code.ts';

interface Manifest {
  readonly name?: string;
  readonly version?: string;
  readonly exports?: unknown;
  readonly optionalDependencies?: object;
}

/** Returns the name and version of the package in `directory` if it is native, or null if it can be bundled. */
export function nativePackageAt(directory: string): Pick<NativePackage, 'name' | 'version'> | null {
  const { name, version = '0.0.0', optionalDependencies = {} } = manifestAt(directory);
  const isNative =
    Object.keys(optionalDependencies).some((dependency) => dependency.includes('linux')) || hasBinary(directory);
  return name !== undefined && isNative ? { name, version } : null;
}

function hasBinary(directory: string): boolean {
  return readdirSync(directory, { withFileTypes: true }).some((entry) =>
    entry.isDirectory()
      ? entry.name !== 'node_modules' && hasBinary(join(directory, entry.name))
      : /\.(node|wasm)$|^binding\.gyp$/.test(entry.name),
  );
}

/**
 * Finds the installed package with this name and version, or throws. The package may be installed under any alias, so
 * that two versions can coexist during a deploy. The search first tries `directory`, where the package was when the
 * bundle was made, and then every `node_modules` in or above `home`.
 *
 * @param home The directory of the module that this worker was started with. `directory` is relative to it.
 * @returns A function that requires the package. Its argument is a subpath such as `/sync`, or '' for the main module.
 */
export function findPackage({ name, version, directory }: NativePackage, home: string): (inside: string) => unknown {
  for (const root of candidates(resolve(home, directory), home)) {
    const manifest = manifestAt(root);
    if (manifest.name !== name || manifest.version !== version) continue;
    const require = createRequire(join(root, 'package.json'));
    // A package with `exports` can require itself by its real name, even if it is installed under an alias.
    return (inside) => require(manifest.exports === undefined ? `${root}${inside || '/'}` : `${name}${inside}`);
  }
  const alias = `${name.replace(/^@.*\//, '')}-${version}@npm:${name}@${version}`;
  throw new Error(`it needs the native package ${name}@${version}; run \`npm install ${alias}\``);
}

function* candidates(first: string, home: string): Generator<string, void> {
  yield first;
  for (let directory = home; ; directory = dirname(directory)) {
    const modules = join(directory, 'node_modules');
    for (const name of existsSync(modules) ? readdirSync(modules) : []) {
      if (name.startsWith('@')) yield* readdirSync(join(modules, name)).map((inner) => join(modules, name, inner));
      else yield join(modules, name);
    }
    if (directory === dirname(directory)) return;
  }
}

function manifestAt(directory: string): Manifest {
  try {
    return JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')) ?? {};
  } catch (error) {
    if (isShortage(error)) throw error;
    return {};
  }
}
