#!/usr/bin/env node
/**
 * The installed `scriptorium`: main.ts, with a shortcut for `status` and `check`, which monitors run again and again. They spend
 * a third of their time on compiling, and on the loader of ES modules. So this file is CommonJS, and keeps their bytecode.
 */
const fs: typeof import('node:fs') = require('node:fs');
const { Script }: typeof import('node:vm') = require('node:vm');

const BUNDLE = `${__dirname}/status.cjs`;

/** A cache begins with all that it was made from. V8 itself compares only its own version and the length of the source. */
function readCache(path: string, origin: Buffer): Buffer | undefined {
  try {
    const cache = fs.readFileSync(path);
    return origin.equals(cache.subarray(0, origin.length)) ? cache.subarray(origin.length) : undefined;
  } catch {
    return undefined;
  }
}

/** Bytecode is code: it stays inside the package, and only the package's owner writes it. */
function writeCache(path: string, origin: Buffer, script: InstanceType<typeof Script>): void {
  const unfinished = `${path}.${process.pid}`;
  try {
    const { uid, mode } = fs.statSync(BUNDLE);
    if (uid !== process.geteuid?.()) return;
    const file = fs.openSync(unfinished, 'wx', mode);
    try {
      fs.writeFileSync(file, Buffer.concat([origin, script.createCachedData()]));
      fs.fsyncSync(file); // V8 would run what a power cut has left
      fs.renameSync(unfinished, path);
    } finally {
      fs.closeSync(file);
      fs.rmSync(unfinished, { force: true });
    }
  } catch {
    // The disk is read-only or full, so the next run compiles again.
  }
}

async function runCached(args: readonly string[]): Promise<void> {
  const source = fs.readFileSync(BUNDLE);
  const origin = Buffer.concat([Buffer.from(`${process.execPath} ${process.version} ${process.arch}\n`), source]);
  const path = `${__dirname}/../../${args[0]}.bytecode`;
  const cachedData = readCache(path, origin);
  const script = new Script(`(function (module, require, __filename) {${source}})`, { filename: BUNDLE, cachedData });
  const loaded = { exports: {} as typeof import('./command-line.ts'), import: (name: string) => import(name) };
  script.runInThisContext()(loaded, require, BUNDLE);
  process.exitCode = await loaded.exports.runCommandLine(args, process.env);
  // V8 has compiled only what has run, so a cache is worth keeping only after a whole run.
  const isWhole = process.exitCode === 0 && !args.some((word) => ['-h', '--help', '--print-config'].includes(word));
  if (isWhole && script.cachedDataRejected !== false) writeCache(path, origin, script);
}

// As for a top-level `await` that never settles: a command that has not finished must not end with 0.
process.once('beforeExit', () => (process.exitCode ??= 13));

const runMain = () => import('./main.ts');
const isNode = process.versions.bun === undefined && process.versions.deno === undefined;
// It rejects only before the command has run, if the build is broken. main.ts says so.
if (isNode && ['status', 'check'].includes(process.argv[2] ?? '')) runCached(process.argv.slice(2)).catch(runMain);
else void runMain();
