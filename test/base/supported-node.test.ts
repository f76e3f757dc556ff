/** Tests that the check of the Node.js version and the field `engines` accept the same versions. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { checkNodeVersion } from '../../src/base/supported-node.ts';
import { ROOT } from '../harness/root.ts';

test('exactly the versions of Node.js that `engines` names may run a typed state machine', () => {
  const { engines } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'));
  assert.equal(engines.node, '^20.19.0 || >=22.12.0');
  for (const node of ['20.19.0', '20.20.2', '22.12.0', '23.0.0', '26.1.0']) checkNodeVersion({ node });
  for (const node of ['18.20.8', '20.18.3', '21.7.3', '22.0.0', '22.11.0'])
    assert.throws(() => checkNodeVersion({ node }), { code: 'NOT_BUILT', message: /use Node\.js 20\.19 .* 22\.12/ });
});

test('the version of Node.js that Bun or Deno claims is not checked', () => {
  for (const runtime of ['bun', 'deno']) checkNodeVersion({ node: '22.6.0', [runtime]: '2.0.0' });
});
