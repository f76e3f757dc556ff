#!/usr/bin/env node
/**
 * Fills `prebuilds/` with the binaries of the npm package, after deleting those of earlier runs. Zig compiles them,
 * because it has the headers and libraries of all target systems. Unchanged files come from Zig's cache.
 *
 *   npm run prebuild                 all systems; without Zig only this machine's, as `npm run setup` has built it
 *   npm run prebuild -- SYSTEM …     only these, with Zig
 */
import { copyFileSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { runInNewContext } from 'node:vm';
import { canRun, ROOT, runLong, runScript, StepError, say } from './steps.mjs';

const PREBUILDS = join(ROOT, 'prebuilds');
const GET_ZIG = 'install Zig (https://ziglang.org/download), and put it on the PATH or set ZIG to its path';

/**
 * The systems that get a binary, with Zig's options for each. The options allow the CRC instruction although old
 * processors lack it. That is safe, because crc32c.cc checks at run time whether the processor has the instruction.
 */
const SYSTEMS = new Map([
  ['linux-x64-glibc', ['-target', 'x86_64-linux-gnu.2.31', '-mcpu=baseline+crc32']],
  ['linux-x64-musl', ['-target', 'x86_64-linux-musl', '-mcpu=baseline+crc32']],
  ['linux-arm64-glibc', ['-target', 'aarch64-linux-gnu.2.31', '-mcpu=baseline+crc']],
  ['linux-arm64-musl', ['-target', 'aarch64-linux-musl', '-mcpu=baseline+crc']],
]);

/** Returns the path at which node-gyp-build looks for a system's binary, and makes its folder. */
function preparePathOf(system) {
  const [platform, processor, cLibrary] = system.split('-');
  const folder = join(PREBUILDS, `${platform}-${processor}`);
  mkdirSync(folder, { recursive: true });
  return join(folder, `scriptorium.${cLibrary}.node`);
}

/** Returns the command that runs Zig, or undefined if there is none. */
function findZig() {
  const { ZIG, PYTHON = 'python3' } = process.env;
  const candidates = ZIG ? [[ZIG]] : [['zig'], [PYTHON, '-m', 'ziglang']];
  const found = candidates.find(([command, ...args]) => canRun(command, [...args, 'version']));
  if (found === undefined && ZIG) throw new StepError(`ZIG is ${ZIG}, which cannot be run`);
  return found;
}

/** Reads the sources and flags from binding.gyp, so that Zig builds the same as node-gyp. */
function readTarget() {
  // Without its `#` comments, the file is a JavaScript expression.
  const text = readFileSync(join(ROOT, 'binding.gyp'), 'utf8').replace(/^\s*#.*$/gm, '');
  return runInNewContext(`(${text})`).targets[0];
}

function findHeaders() {
  const configuration = join(ROOT, 'build', 'config.gypi');
  if (!existsSync(configuration)) throw new StepError('run `npm run setup` first: it finds the headers of Node.js');
  const { nodedir } = JSON.parse(readFileSync(configuration, 'utf8').replace(/^#.*$/gm, '')).variables;
  return [join(ROOT, 'native'), join(nodedir, 'include', 'node'), join(ROOT, 'node_modules', 'node-addon-api')];
}

async function compile([zig, ...first], systems) {
  const { sources, defines, cflags_cc: flags, ldflags } = readTarget();
  const shared = [
    ...flags,
    ...ldflags,
    ...defines.map((name) => `-D${name}`),
    ...findHeaders().map((folder) => `-I${folder}`),
    ...['-fPIC', '-shared', '-s'],
    ...sources,
  ];
  for (const system of systems) {
    const path = preparePathOf(system);
    await runLong(`compiling ${system}`, zig, [
      ...first,
      'c++',
      ...SYSTEMS.get(system),
      ...shared,
      '-o',
      `${path}.part`,
    ]);
    renameSync(`${path}.part`, path);
  }
}

function copyOwnBinary() {
  const built = join(ROOT, 'build', 'Release', 'scriptorium.node');
  if (!existsSync(built)) throw new StepError('run `npm run setup` first: it builds the binary for this machine');
  const glibc = process.report.getReport().header.glibcVersionRuntime;
  const system = `${process.platform}-${process.arch}-${glibc === undefined ? 'musl' : 'glibc'}`;
  copyFileSync(built, preparePathOf(system));
  say(`Zig is not found, so the package gets only this machine's binary: ${system}`);
  say(`it serves systems whose C and C++ libraries are at least as new as here${glibc ? ` (glibc ${glibc})` : ''}`);
  say(`for all of ${[...SYSTEMS.keys()].join(', ')}: ${GET_ZIG}`);
}

await runScript(async () => {
  const named = process.argv.slice(2);
  const unknown = named.find((system) => !SYSTEMS.has(system));
  if (unknown !== undefined) throw new StepError(`${unknown} is not one of ${[...SYSTEMS.keys()].join(', ')}`);
  const zig = findZig();
  if (zig === undefined && named.length > 0) throw new StepError(`to compile for ${named.join(', ')}, ${GET_ZIG}`);
  rmSync(PREBUILDS, { recursive: true, force: true });
  if (zig === undefined) copyOwnBinary();
  else await compile(zig, named.length > 0 ? named : SYSTEMS.keys());
});
