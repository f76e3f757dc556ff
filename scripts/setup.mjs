#!/usr/bin/env node
/**
 * Makes a checkout runnable: installs packages, builds the native addon and compiles TypeScript. Each step runs only if
 * its result is missing or outdated. Two concurrent runs take turns. The script needs no packages, only Node.js.
 *
 *   node scripts/setup.mjs [--to-run]      --to-run skips what only the tests need
 *
 * The old addon stays in place until the new one is linked, so programs that use this checkout are not disturbed.
 */
import { createHash } from 'node:crypto';
import {
  chmodSync,
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, join } from 'node:path';
import { canRun, ROOT, run, runLong, runScript, StepError, say } from './steps.mjs';

const WORKSPACE = 'packages/redis';
const TSC = join(ROOT, 'node_modules', 'typescript', 'bin', 'tsc');
const STATE = join(ROOT, 'dist', '.setup');
const ADDON = join(ROOT, 'build', 'Release', 'scriptorium.node');
const NATIVE_STAMP = join(ROOT, 'build', 'Release', 'made-from.txt');
/** This file marks an unfinished build of the addon. The next build deletes its object files, which may be broken. */
const UNFINISHED = join(ROOT, 'build', 'unfinished');
const SIM_ENGINE = join(ROOT, 'build', 'sim', 'engine.node');
const SIM_ENGINE_STAMP = join(ROOT, 'build', 'sim', 'made-from.txt');

// Packages ------------------------------------------------------------------------------------------------------------

/**
 * The makers of uWebSockets.js publish on no registry, so the lock file has a third party's copy under that name (see
 * SECURITY.md). Only tests and benchmarks of that transport need the copy, so `--to-run` never downloads it.
 */
const UWS = 'uWebSockets.js';

/** Whether the packages of the lock file are installed in their exact versions. Optional packages may be missing. */
function packagesAreCurrent(toRun) {
  const installedPath = join(ROOT, 'node_modules', '.package-lock.json');
  if (!existsSync(installedPath)) return false;
  const wanted = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8')).packages;
  const installed = JSON.parse(readFileSync(installedPath, 'utf8')).packages;
  return Object.entries(wanted).every(([path, entry]) => {
    if (path === '') return true; // the project itself
    const mayBeMissing = entry.optional === true || (toRun && path === `node_modules/${UWS}`);
    return installed[path] === undefined ? mayBeMissing : installed[path].version === entry.version;
  });
}

async function installPackages(toRun) {
  if (packagesAreCurrent(toRun)) return;
  // `npm ci` cannot leave out one package. `npm uninstall --no-save` installs all other packages of the lock file, and
  // leaves the lock file unchanged.
  const action = toRun ? ['uninstall', '--no-save', UWS] : ['ci'];
  // Skip install scripts: no package needs one, and the addon is built later with clearer errors.
  const args = [...action, '--include=dev', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];
  args.push('--dry-run=false'); // `npm pack --dry-run` passes its flag on to this script
  const npm = process.env.npm_execpath;
  const [command, first] = npm?.endsWith('.js') ? [process.execPath, [npm]] : ['npm', []];
  await runLong('installing packages from the lock file', command, [...first, ...args]);
}

// Native addon --------------------------------------------------------------------------------------------------------

function sourcesIn(...folders) {
  const folder = join(ROOT, ...folders);
  if (!existsSync(folder)) return [];
  const names = readdirSync(folder, { recursive: true }).filter((name) => /\.(cc|h)$/.test(name));
  return names.map((name) => join(folder, name)).sort();
}

function nativeSources() {
  if (!existsSync(join(ROOT, 'binding.gyp'))) return [];
  const isProgram = (path) => /^\/native\/(fuzz|test)\//.test(path.slice(ROOT.length));
  return [join(ROOT, 'binding.gyp'), ...sourcesIn('native').filter((path) => !isProgram(path))];
}

/** Hashes all sources of the addon. The Node.js version is left out, because Node-API is the same in all versions. */
function nativeFingerprint(sources) {
  const hash = createHash('sha256');
  for (const path of sources) hash.update(path.slice(ROOT.length)).update(readFileSync(path));
  return hash.update(readFileSync(join(ROOT, 'node_modules', 'node-addon-api', 'package.json'))).digest('hex');
}

/** The files that `binding.gyp` compiles. `build/` may also hold objects of sources that were renamed or deleted. */
const compiledSources = () =>
  readFileSync(join(ROOT, 'binding.gyp'), 'utf8').match(/(?<=')native\/\S+\.cc(?=')/g) ?? [];

const isInstalled = (tool) => canRun(tool, ['--version']);

function requireCompiler() {
  const compilers = [process.env.CXX, 'g++', 'clang++'].filter((name) => name !== undefined);
  const missing = [];
  if (!compilers.some(isInstalled)) missing.push('a C++20 compiler (g++ or clang++)');
  if (!isInstalled('make')) missing.push('make');
  if (!isInstalled(process.env.PYTHON ?? 'python3')) missing.push('python3');
  if (missing.length === 0) return;
  throw new StepError(
    `the native journal cannot be built: ${missing.join(', ')} not found. On Debian or Ubuntu: apt-get install build-essential python3`,
  );
}

async function buildNative() {
  const sources = nativeSources();
  if (sources.length === 0) return;
  const fingerprint = nativeFingerprint(sources);
  const isMadeFrom = existsSync(NATIVE_STAMP) ? readFileSync(NATIVE_STAMP, 'utf8') : null;
  if (existsSync(ADDON) && isMadeFrom === fingerprint && !existsSync(UNFINISHED)) return;
  requireCompiler();
  const gyp = join(ROOT, 'node_modules', 'node-gyp', 'bin', 'node-gyp.js');
  // Use the header files that came with this Node.js, if there are any, so that nothing is downloaded.
  const prefix = dirname(dirname(process.execPath));
  const headers = existsSync(join(prefix, 'include', 'node', 'node_api.h')) ? [`--nodedir=${prefix}`] : [];
  if (existsSync(UNFINISHED)) {
    say('the last build did not finish: starting anew');
    rmSync(join(ROOT, 'build', 'Release', 'obj.target'), { recursive: true, force: true });
  }
  mkdirSync(dirname(UNFINISHED), { recursive: true });
  writeFileSync(UNFINISHED, '');
  const args = [gyp, 'configure', 'build', `--jobs=${availableParallelism()}`, ...headers];
  const files = compiledSources().length;
  await runLong('building the native journal', process.execPath, args, (printed) => {
    return `${printed.split('CXX(target)').length - 1} of ${files} files, `;
  });
  if (!existsSync(ADDON)) throw new StepError(`native build left no ${ADDON}`);
  writeFileSync(NATIVE_STAMP, fingerprint);
  rmSync(UNFINISHED);
}

/**
 * Builds the storage engine with a simulated disk in memory, for tests only. It reuses the addon's object files. The
 * result is in no npm package, and the addon loader never finds it.
 */
async function buildSimulatedEngine() {
  const own = sourcesIn('test', 'sim', 'engine');
  if (own.length === 0) return;
  const fingerprint = nativeFingerprint([...nativeSources(), ...own]);
  if (existsSync(SIM_ENGINE) && existsSync(SIM_ENGINE_STAMP) && readFileSync(SIM_ENGINE_STAMP, 'utf8') === fingerprint)
    return;
  const config = readFileSync(join(ROOT, 'build', 'config.gypi'), 'utf8').replace(/^#.*$/gm, '');
  const { nodedir } = JSON.parse(config).variables;
  const objects = join(ROOT, 'build', 'Release', 'obj.target', 'scriptorium');
  const shared = compiledSources().filter((name) => name !== 'native/units/addon.cc');
  const disk = ['file_fault.cc', 'file_fault_io.cc'].map((name) => join(ROOT, 'native', 'testing', name));
  const compiler = [process.env.CXX, 'g++', 'clang++'].find((name) => name !== undefined && isInstalled(name));
  mkdirSync(dirname(SIM_ENGINE), { recursive: true });
  rmSync(SIM_ENGINE_STAMP, { force: true }); // if this build is interrupted, the next run repeats it
  await runLong('building the engine for the simulator', compiler, [
    '-std=c++20',
    '-O2',
    '-Wall',
    '-Wextra',
    '-fno-exceptions',
    '-fvisibility=hidden',
    '-fPIC',
    '-shared',
    '-pthread',
    ...['NAPI_VERSION=8', 'NAPI_DISABLE_CPP_EXCEPTIONS'].map((name) => `-D${name}`),
    ...[join(ROOT, 'native'), join(nodedir, 'include', 'node'), join(ROOT, 'node_modules', 'node-addon-api')].map(
      (folder) => `-I${folder}`,
    ),
    ...own.filter((path) => path.endsWith('.cc')),
    ...disk,
    ...shared.map((name) => join(objects, name.replace(/\.cc$/, '.o'))),
    ...['-o', SIM_ENGINE],
  ]);
  writeFileSync(SIM_ENGINE_STAMP, fingerprint);
}

// TypeScript ----------------------------------------------------------------------------------------------------------

/**
 * Compiles with `tsc -b`, which does nothing if no source has changed. With `toRun`, skips the tests if they were never
 * compiled before, or if a package that they need is missing.
 */
async function compileTypeScript(toRun) {
  const isNew = !existsSync(join(ROOT, 'dist', 'tsconfig.tsbuildinfo'));
  const canCompileTests = existsSync(join(ROOT, 'node_modules', UWS));
  const project = toRun && (isNew || !canCompileTests) ? 'tsconfig.run.json' : 'tsconfig.json';
  const args = [TSC, '-b', project];
  if (isNew && !existsSync(join(ROOT, 'dist', 'run.tsbuildinfo')))
    await runLong('compiling TypeScript', process.execPath, args);
  else run('compiling TypeScript', process.execPath, args);
}

/** Compiles the Redis engine as a package of its own, which finds this checkout under the name `scriptorium`. */
function compileWorkspace() {
  const link = join(ROOT, WORKSPACE, 'node_modules', 'scriptorium');
  mkdirSync(dirname(link), { recursive: true });
  if (!existsSync(link)) symlinkSync('../../..', link);
  run('compiling the Redis engine', process.execPath, [TSC, '-p', WORKSPACE]);
  chmodSync(join(ROOT, WORKSPACE, 'dist', 'main.js'), 0o755);
}

/**
 * Files that the package needs in `dist/` and that the compiler does not put there. `binding.gyp` must not be at the
 * top of the package, or pnpm 10 would offer to compile the prebuilt addon again.
 * `npm run compile` takes `binding.gyp` from `dist/`.
 */
const COPIED_FILES = ['src/ops/web/browser/style.css', 'binding.gyp'];

/** Copies COPIED_FILES to `dist/`. A copy that is up to date is left alone, because a server may be reading it. */
function copyFiles() {
  for (const name of COPIED_FILES) {
    const content = readFileSync(join(ROOT, name));
    const copy = join(ROOT, 'dist', name);
    if (!existsSync(copy) || !content.equals(readFileSync(copy))) writeFileSync(copy, content);
  }
}

/** Deletes what was compiled from sources that are gone, so that nothing loads it and no package contains it. */
function deleteLeftovers() {
  const folders = ['src', 'bench', 'examples', 'test', 'packages'].map((folder) => [folder, join('dist', folder)]);
  for (const [folder, output] of [...folders, [join(WORKSPACE, 'src'), join(WORKSPACE, 'dist')]]) {
    const compiled = join(ROOT, output);
    if (!existsSync(compiled)) continue;
    for (const name of readdirSync(compiled, { recursive: true })) {
      const source = name.replace(/\.(c?)js(\.map)?$/, '.$1ts').replace(/\.d\.(c?)ts$/, '.$1ts');
      if (source !== name && !existsSync(join(ROOT, folder, source))) rmSync(join(compiled, name));
    }
  }
}

// Setup lock ----------------------------------------------------------------------------------------------------------

function isAlive(pid) {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return error.code === 'EPERM';
  }
}

/** Holds `dist/.setup/lock` while `work` runs. A lock is taken over if its owner has ended. */
async function withLock(work) {
  mkdirSync(STATE, { recursive: true });
  const path = join(STATE, 'lock');
  let told = false;
  for (;;) {
    try {
      const file = openSync(path, 'wx');
      writeFileSync(file, String(process.pid));
      closeSync(file);
      break;
    } catch (error) {
      if (error.code !== 'EEXIST') throw error;
    }
    const owner = Number(existsSync(path) ? readFileSync(path, 'utf8') : '');
    if (owner > 0 && !isAlive(owner)) rmSync(path, { force: true });
    else if (!told) {
      told = true;
      say(`waiting for another setup${owner > 0 ? ` (pid ${owner})` : ''}`);
    }
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
  }
  try {
    await work();
  } finally {
    rmSync(path, { force: true });
  }
}

await runScript(() =>
  withLock(async () => {
    const toRun = process.argv.includes('--to-run');
    await installPackages(toRun);
    await buildNative();
    // The simulator's engine is built on one processor. Both steps must have ended before the lock is released.
    const results = await Promise.allSettled([toRun || buildSimulatedEngine(), compileTypeScript(toRun)]);
    for (const { status, reason } of results) if (status === 'rejected') throw reason;
    compileWorkspace();
    copyFiles();
    deleteLeftovers();
  }),
);
