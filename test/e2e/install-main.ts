/**
 * `npm run e2e -- install [TARBALL] [--node PROGRAM …]`: follows the tutorial in an empty folder, with an empty cache of npm
 * and no compiler on the PATH. Without TARBALL it runs `npm pack`. Each `--node` names a Node.js to try instead of this one.
 */

import { execFileSync } from 'node:child_process';
import { mkdirSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { scratchDirectory } from '../../src/tools/cluster/scratch.ts';
import { walkThrough } from '../cli/document-programs.ts';
import { ROOT } from '../harness/root.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { node: { type: 'string', multiple: true, default: [process.execPath] } },
});

const outputOf = (program: string, ...args: readonly string[]): string =>
  execFileSync(program, args, { cwd: ROOT, encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }).trim();

const pack = (directory: string): string =>
  join(directory, outputOf('npm', 'pack', '--silent', '--pack-destination', directory).split('\n').at(-1)!);

/** A directory for the PATH that has only Node.js, npm, a shell and the tools that the tutorial calls. */
function makePath(directory: string, node: string): string {
  mkdirSync(directory, { recursive: true });
  symlinkSync(resolve(node), join(directory, 'node'));
  for (const name of ['npm', 'npx', 'sh', 'cat', 'curl', 'grep', 'sleep', 'tail'])
    symlinkSync(outputOf('which', name), join(directory, name));
  return directory;
}

async function tryTutorial(directory: string, tarball: string, node: string): Promise<void> {
  const env = {
    ...process.env,
    PATH: makePath(join(directory, 'bin'), node),
    npm_config_cache: join(directory, 'cache'),
  };
  const folder = join(directory, 'empty');
  mkdirSync(folder);
  const began = performance.now();
  const withTarball = (script: string): string => script.replace(/\.\/scriptorium-\S+\.tgz/, `"${tarball}"`);
  await walkThrough('docs/tutorial.md', folder, await reservePortBlock(), withTarball, env);
  console.log(
    `Node ${outputOf(node, '--version')}: the tutorial works, in ${((performance.now() - began) / 1000).toFixed(1)} s`,
  );
}

const scratch = scratchDirectory();
try {
  const tarball = resolve(positionals[0] ?? pack(scratch.path));
  for (const [at, node] of values.node.entries()) await tryTutorial(join(scratch.path, String(at)), tarball, node);
} finally {
  scratch.remove();
}
