/** The first two programs of docs/guides/shards.md compile against the package, and print what the guide says. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { temporaryDirectory } from '../harness/temporary.ts';
import { compile, programsIn, runProgram } from './document-programs.ts';

test('the node of shards.md prints what the guide says', async () => {
  const folder = temporaryDirectory();
  const [seats = '', server = ''] = programsIn('docs/guides/shards.md');
  await compile(folder, 7100, { seats, server });
  const promised = [...server.matchAll(/\/\/ → (.*)$/gm)].map(([, line]) => line);
  assert.deepEqual((await runProgram(folder, 'server')).trimEnd().split('\n'), promised);
});
