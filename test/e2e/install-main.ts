/**
 * `npm run e2e -- install [TARBALL] [--node PROGRAM …]`: from an empty folder to the first durable append, by the first commands and the
 * first program of the README. The cache of npm is empty, and there is no compiler on the PATH. Without TARBALL it runs `npm pack`.
 * Each `--node` names a Node.js to try instead of this one. Ends with 1 if it fails, or takes more than 30 s or 10 lines.
 */

import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { parseArgs } from 'node:util';
import { reservePortBlock } from '../../src/tools/cluster/ports.ts';
import { scratchDirectory } from '../../src/tools/cluster/scratch.ts';
import { commandsIn, movePorts, programsIn, ROOT } from '../cli/document-programs.ts';

const MAX_SECONDS = 30;
const MAX_LINES = 10;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { node: { type: 'string', multiple: true, default: [process.execPath] } },
});

const outputOf = (program: string, ...args: readonly string[]): string =>
  execFileSync(program, args, { cwd: ROOT, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }).trim();

const pack = (directory: string): string =>
  join(directory, outputOf('npm', 'pack', '--silent', '--pack-destination', directory).split('\n').at(-1)!);

/** A directory for the PATH that has only Node.js, npm and a shell. */
function makePath(directory: string, node: string): string {
  mkdirSync(directory, { recursive: true });
  symlinkSync(resolve(node), join(directory, 'node'));
  for (const name of ['npm', 'npx', 'sh']) symlinkSync(outputOf('which', name), join(directory, name));
  return directory;
}

async function tryReadme(directory: string, tarball: string, node: string): Promise<void> {
  const port = await reservePortBlock();
  const commands = `${commandsIn('README.md', port)[0]}node first.mjs\n`;
  const program = movePorts(programsIn('README.md')[0]!, port);
  const lines = (commands + program).split('\n').filter((line) => line !== '').length;
  const env = {
    ...process.env,
    PATH: makePath(join(directory, 'bin'), node),
    npm_config_cache: join(directory, 'cache'),
    SCRIPTORIUM_DEV_BASE_PORT: String(port),
  };
  const cwd = join(directory, 'empty');
  mkdirSync(cwd);
  writeFileSync(join(cwd, 'first.mjs'), program);

  const began = performance.now();
  const script = `exec 2>&1\n${commands.replace(/^npm install .*/m, `npm install "${tarball}"`)}`;
  const shell = spawn('sh', ['-e', '-c', script], { cwd, env, detached: true, stdio: ['ignore', 'pipe', 'inherit'] });
  const printed = text(shell.stdout);
  await once(shell, 'exit');
  const seconds = (performance.now() - began) / 1000;
  try {
    process.kill(-shell.pid!, 'SIGTERM'); // the cluster, which runs in the background
  } catch {
    // It has not started. The output says why.
  }
  assert.match(await printed, /^a majority has fsynced entry \d+$/m);
  const targets = `targets: ${MAX_SECONDS} s and ${MAX_LINES} lines at most`;
  console.log(`Node ${outputOf(node, '--version')}: ${seconds.toFixed(1)} s, ${lines} lines (${targets})`);
  if (seconds > MAX_SECONDS || lines > MAX_LINES) process.exitCode = 1;
}

const scratch = scratchDirectory();
try {
  const tarball = resolve(positionals[0] ?? pack(scratch.path));
  for (const [at, node] of values.node.entries()) await tryReadme(join(scratch.path, String(at)), tarball, node);
} finally {
  scratch.remove();
}
