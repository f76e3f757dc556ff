/** Tests that a full heap is noticed before the thread dies, however V8's flags divide the heap. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { missing } from '../../harness/missing.ts';
import { rotation } from '../../harness/rotation.ts';
import { outputOf } from '../../platforms/programs.ts';

const PROGRAM = join(import.meta.dirname, 'fill-heap.js');
const FLAGS = ['max-old-space-size=64', 'max-semi-space-size=64'];
const DASHED = FLAGS.map((flag) => `--${flag}`);

/** Commands in which the old generation has 64 MiB. The young generation is three times as large as a semi-space. */
const COMMANDS: Record<string, (node: string) => string[]> = {
  NODE_OPTIONS: (node) => ['env', `NODE_OPTIONS=${DASHED.join(' ')}`, node, PROGRAM],
  'v8.setFlagsFromString': (node) => [node, PROGRAM, ...FLAGS],
  '--max-heap-size': (node) => [node, '--max-heap-size=160', '--max-semi-space-size=32', PROGRAM],
};

for (const node of rotation.shareOf(['node', 'node24', 'node26']))
  for (const [way, commandFor] of Object.entries(COMMANDS))
    test(`M15: ${node} notices a full heap if ${way} enlarges the young generation`, {
      skip: missing(node),
    }, async () => {
      const output = await outputOf(...commandFor(node === 'node' ? process.execPath : node));
      const { emptyShare, limitMebibytes } = JSON.parse(output);
      assert.equal(limitMebibytes, 64);
      assert.ok(emptyShare < 1 / 2, `an empty state needs ${emptyShare} of the heap`);
    });
