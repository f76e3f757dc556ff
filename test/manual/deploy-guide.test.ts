/** Follows the six steps of docs/guides/new-code.md in a shell, once for each of the guide's two ways to deploy. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reservePortBlock } from '../../src/net/free-ports.ts';
import { linkDependencies, linkPackage, stepsIn, walkThrough } from '../cli/document-programs.ts';
import { missing } from '../harness/missing.ts';
import { ROOT } from '../harness/root.ts';
import { rotation } from '../harness/rotation.ts';
import { writeTree } from '../harness/temporary.ts';

// Each pattern matches the commands of one part of the guide.
const UPGRADE_FIRST = /^scriptorium upgrade-code --machine .*?^for node in .*?\n/ms;
const ONLY_RESTART = /^cp .*\ntsc\nstop 0; (?:.*\n)+?stop 2; .*\n/m;
const AFTER_LAST_STEP = /(?<=^stop 0; stop 1; stop 2\n).*/ms;

function without(script: string, part: RegExp): string {
  assert.match(script, part);
  return script.replace(part, '');
}

const WAYS = [
  ['upgrading the code first', ONLY_RESTART],
  ['only restarting the nodes', UPGRADE_FIRST],
] as const;

for (const [way, otherWay] of rotation.shareOf(WAYS))
  test(`a deploy by ${way} prints what the guide says`, { skip: missing('curl') }, async () => {
    const tsconfig = stepsIn('docs/tutorial.md').find(({ file }) => file === 'tsconfig.json')!;
    const folder = writeTree({ 'package.json': '{ "type": "module" }', 'tsconfig.json': tsconfig.text });
    linkPackage(folder);
    linkDependencies(folder, ['hono', '@hono/node-server', 'zod', '@types/node']);
    const PATH = `${folder}/node_modules/.bin:${ROOT}/node_modules/typescript/bin:${process.env.PATH}`;
    const adapt = (script: string): string => without(without(script, AFTER_LAST_STEP), otherWay);
    await walkThrough('docs/guides/new-code.md', folder, await reservePortBlock(), adapt, { ...process.env, PATH });
  });
