/** Tests which flags of the process reach the package's threads. test/platforms/flags.test.ts starts real threads. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { threadOptions } from '../../src/base/thread-options.ts';

const CASES: Record<string, readonly [given: string, inherited: string[]]> = {
  'no preload, however it is spelled': [
    '-r a --require=b --import c --loader d --experimental_loader=e --env-file f --experimental-config-file=g',
    [],
  ],
  'the flags for diagnostics, with their values': [
    '--enable_source_maps --import a --cpu-prof --cpu-prof-dir out --disable-warning=DEP0040 --frozen-intrinsics',
    ['--enable-source-maps', '--cpu-prof', '--cpu-prof-dir=out', '--disable-warning=DEP0040'],
  ],
  "the preloads of Yarn's Plug'n'Play": [
    '--require /app/.pnp.cjs --require /app/monitor.cjs --experimental-loader=file:///app/.pnp.loader.mjs',
    ['--require', '/app/.pnp.cjs', '--experimental-loader', 'file:///app/.pnp.loader.mjs'],
  ],
};

for (const [name, [given, execArgv]] of Object.entries(CASES))
  test(`a thread inherits ${name}`, () => {
    const expected = { env: { HOME: '/' }, execArgv };
    assert.deepEqual(threadOptions({ env: { HOME: '/', NODE_OPTIONS: given }, execArgv: [] }), expected);
    assert.deepEqual(threadOptions({ env: { HOME: '/' }, execArgv: given.split(' ') }), expected);
    assert.deepEqual(threadOptions(expected), expected, 'and so does a thread of that thread');
  });

test('quotes in NODE_OPTIONS keep a value together', () => {
  const NODE_OPTIONS = String.raw`--title "a --no-warnings"  --require "/my \"app\"/.pnp.cjs"`;
  assert.deepEqual(threadOptions({ env: { NODE_OPTIONS }, execArgv: [] }).execArgv, [
    '--require',
    '/my "app"/.pnp.cjs',
  ]);
});
