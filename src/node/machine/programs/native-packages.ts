/** Recognizes packages that load binaries from their own directory, and finds them again by name and version. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, resolve } from 'node:path';
import type { NativePackage } from '../code.ts';

interface Manifest {
  readonly name?: string;
  readonly version?: string;
  readonly exports?: unknown;
  readonly optionalDependencies?: object;
}

/** Null if the package in this directory can be bundled. */
export function nativePackageAt(directory: string): Pick<NativePackage, 'name' | 'version'> | null {
  const { name, version = '0.0.0', optionalDependencies = {} } = manifestAt(directory);
  const isNative = Object.keys(optionalDependencies).some((one) => one.includes('linux')) || hasBinary(directory);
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
 * Returns a function that loads the package, or a path inside it. The package may be installed under any name, so that two
 * versions can lie side by side during a deploy. Throws with the remedy if it is not installed for the directory `home`.
 */
export function findPackage({ name, version, directory }: NativePackage, home: string): (inside: string) => unknown {
  for (const root of candidates(resolve(home, directory), home)) {
    const manifest = manifestAt(root);
    if (manifest.name !== name || manifest.version !== version) continue;
    const require = createRequire(join(root, 'package.json'));
    // A package with `exports` can name itself, whatever its directory is called.
    return (inside) => require(manifest.exports === undefined ? `${root}${inside || '/'}` : `${name}${inside}`);
  }
  const alias = `${name.replace(/^@.*\//, '')}-${version}@npm:${name}@${version}`;
  throw new Error(`it needs the native package ${name}@${version}; install that too: npm install ${alias}`);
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
  } catch {
    return {};
  }
}
