/**
 * Checks that a command or an entry point does not load the servers, tools and libraries that it does not use. Each
 * test runs a process and asks V8's debugger for the files that were loaded.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { ROOT } from '../harness/root.ts';
import { writeTree } from '../harness/temporary.ts';

const PROGRAM = join(ROOT, 'dist/src/cli/main.js');

const folder = writeTree({
  'list-files.cjs': `process.on('exit', () => {
    const session = new (require('node:inspector').Session)();
    session.connect();
    session.on('Debugger.scriptParsed', ({ params }) => require('node:fs').writeSync(3, params.url + '\\n'));
    session.post('Debugger.enable');
  });`,
  'servers.toml': '[scribe]\n[worker]\n',
  'members.toml': '[members-add]\n',
  'misspelt.toml': '[members-ad]\n',
});

/** Runs Node.js, and returns what it printed and the files that it loaded, as V8's debugger has seen them. */
function run(...args: readonly string[]): { readonly files: readonly string[]; readonly printed: string } {
  const { output } = spawnSync(process.execPath, ['--require', join(folder, 'list-files.cjs'), ...args], {
    cwd: ROOT,
    env: {},
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
  });
  const files = output[3]!.split('\n').filter((url) => /\/(dist|node_modules)\//.test(url) && url.startsWith('file:'));
  return { files, printed: `${output[1]}${output[2]}` };
}

const importing = (name: string) => ['--input-type=module', '--eval', `console.log(await import('${name}'))`];
const withSettings = (command: string, file: string) => [
  PROGRAM,
  command,
  '--config',
  join(folder, file),
  '--print-config',
];

const CASES = [
  {
    name: '--help loads no network code',
    args: [PROGRAM, '--help'],
    prints: /unsafe-recover +make a new cluster/,
    unwanted: /src\/net\//,
  },
  {
    name: 'status loads no server',
    args: [PROGRAM, 'status', '--peers', '127.0.0.1:1'],
    prints: /UNREACHABLE/,
    unwanted: /piscina|esbuild|@peculiar|\/node\/(scribe|worker)\/node\.js/,
  },
  {
    name: 'a scribe with a settings file loads neither state machines nor benchmarks',
    args: withSettings('scribe', 'servers.toml'),
    prints: /^dir = /m,
    unwanted: /piscina|\/tools\/bench\//,
  },
  {
    name: 'importing scriptorium loads neither the bundler, the thread pool nor the libraries of the command line',
    args: importing('scriptorium'),
    prints: /Client/,
    unwanted: /node_modules\/(esbuild|piscina|commander|pino)\//,
  },
  {
    name: 'scriptorium/service loads no library, no server and no native addon',
    args: importing('scriptorium/service'),
    prints: /gauge/,
    // portable.js is what stands in for the addon in JavaScript.
    unwanted: /node_modules|\/src\/node\/|\/addon\/(?!portable\.js)/,
  },
  {
    name: 'scriptorium/journal loads no network code, and no library but node-gyp-build',
    args: importing('scriptorium/journal'),
    prints: /DurableLog/,
    unwanted: /node_modules\/(?!node-gyp-build\/)|\/net\//,
  },
];

for (const { name, args, prints, unwanted } of CASES)
  test(name, () => {
    const { files, printed } = run(...args);
    assert.match(printed, prints);
    assert.notDeepEqual(files, [], 'the debugger has listed no file');
    assert.doesNotMatch(files.join('\n').replaceAll(ROOT, ''), unwanted);
  });

test('the tables of a settings file are checked even if they belong to other commands', () => {
  assert.match(run(...withSettings('status', 'members.toml')).printed, /^cluster = /m);
  assert.match(run(...withSettings('status', 'misspelt.toml')).printed, /BAD_OPTION.*"members-ad".*members-add/);
});

test('help loads the command that it describes', () => {
  assert.match(run(PROGRAM, 'help', 'inspect').printed, /--dir/);
});
