#!/usr/bin/env node
/**
 * Compiles the native addon for every system that the npm package serves, into `prebuilds/`. Zig is the compiler,
 * because it has the headers and libraries of all these systems. What has not changed is taken from Zig's cache.
 *
 *   npm run prebuild
 */
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { runInNewContext } from 'node:vm';
import { canRun, ROOT, runLong, runScript, StepError } from './steps.mjs';

/**
 * The addon loader (src/addon/binary.ts) finds a binary by its name. The CRC instruction must be allowed here, although
 * old processors do not have it: crc32c.cc asks the processor before it uses this instruction.
 */
const TARGETS = [
  { name: 'linux-x64/scriptorium.glibc.node', flags: ['-target', 'x86_64-linux-gnu.2.31', '-mcpu=baseline+crc32'] },
  { name: 'linux-x64/scriptorium.musl.node', flags: ['-target', 'x86_64-linux-musl', '-mcpu=baseline+crc32'] },
  { name: 'linux-arm64/scriptorium.glibc.node', flags: ['-target', 'aarch64-linux-gnu.2.31', '-mcpu=baseline+crc'] },
  { name: 'linux-arm64/scriptorium.musl.node', flags: ['-target', 'aarch64-linux-musl', '-mcpu=baseline+crc'] },
];

function findZig() {
  const python = process.env.PYTHON ?? 'python3';
  const candidates = [[process.env.ZIG ?? 'zig'], [python, '-m', 'ziglang']];
  const found = candidates.find(([command, ...args]) => canRun(command, [...args, 'version']));
  if (found !== undefined) return found;
  throw new StepError(
    'the compiler Zig is not found. Install it from https://ziglang.org/download, or with `pip install ziglang`. If it is not on the PATH, set ZIG to its path',
  );
}

/** Reads what to compile from binding.gyp, so that both builds are the same. Its syntax is JavaScript's, but for `#`. */
function readTarget() {
  const text = readFileSync(join(ROOT, 'binding.gyp'), 'utf8').replace(/^\s*#.*$/gm, '');
  return runInNewContext(`(${text})`).targets[0];
}

function findHeaders() {
  const configuration = join(ROOT, 'build', 'config.gypi');
  if (!existsSync(configuration)) throw new StepError('run `npm run setup` first: it finds the headers of Node.js');
  const { nodedir } = JSON.parse(readFileSync(configuration, 'utf8').replace(/^#.*$/gm, '')).variables;
  return [join(ROOT, 'native'), join(nodedir, 'include', 'node'), join(ROOT, 'node_modules', 'node-addon-api')];
}

await runScript(async () => {
  const [zig, ...first] = findZig();
  const { sources, defines, cflags_cc: flags, ldflags } = readTarget();
  const shared = [
    ...flags,
    ...ldflags,
    ...defines.map((name) => `-D${name}`),
    ...findHeaders().map((folder) => `-I${folder}`),
    ...['-fPIC', '-shared', '-s'],
    ...sources,
  ];
  for (const { name, flags: own } of TARGETS) {
    const path = join(ROOT, 'prebuilds', name);
    mkdirSync(join(path, '..'), { recursive: true });
    rmSync(path, { force: true });
    await runLong(`compiling ${name}`, zig, [...first, 'c++', ...own, ...shared, '-o', `${path}.part`]);
    renameSync(`${path}.part`, path);
  }
});
