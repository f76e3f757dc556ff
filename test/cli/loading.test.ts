/** What a process loads is most of what its start costs. `npm run bench -- start` measures that cost. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { ROOT } from '../harness/root.ts';
import { writeTree } from '../harness/temporary.ts';

const PROGRAM = join(ROOT, 'dist/src/cli/bin.cjs');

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

/** Runs Node.js, without the cache that other tests start from. `files`: those that the engine's debugger has seen. */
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

for (const [name, args, prints, maxFiles, unwanted] of [
  ['--help', [PROGRAM, '--help'], /unsafe-recover +go on/, 35, /\/net\//],
  ['status', [PROGRAM, 'status', '--scribes', '127.0.0.1:1'], /UNREACHABLE/, 2, /node_modules/],
  [
    'a scribe with a settings file',
    withSettings('scribe', 'servers.toml'),
    /^dir = /m,
    300,
    /piscina|\/tools\/bench\//,
  ],
  ['scriptorium', importing('scriptorium'), /Client/, 125, /node_modules|\/libraries\/|\/core\/(scribe|worker)\//],
  ['scriptorium/journal', importing('scriptorium/journal'), /DurableLog/, 40, /node_modules|\/libraries\/|\/net\//],
] as const)
  test(`${name} loads at most ${maxFiles} files`, () => {
    const { files, printed } = run(...args);
    assert.match(printed, prints);
    assert.ok(files.length > 1 && files.length <= maxFiles, `${files.length} files:\n${files.join('\n')}`);
    assert.doesNotMatch(files.join('\n').replaceAll(ROOT, ''), unwanted);
  });

test('a settings file is checked against the commands that were not called, too', () => {
  assert.match(run(...withSettings('status', 'members.toml')).printed, /^cluster = /);
  assert.match(run(...withSettings('status', 'misspelt.toml')).printed, /BAD_OPTION.*"members-ad".*members-add/);
});

test('help loads the command that it is asked about', () => {
  assert.match(run(PROGRAM, 'help', 'probe-disk').printed, /--dir/);
});
