/** Explores every state of a new cluster with two workers. Two searches take minutes. model.test.ts has the smaller ones. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { rotation } from '../harness/rotation.ts';
import { loadOpened } from '../sim/mutants/patched-core.ts';
import { CLOSED_WITH_TWO_WORKERS } from './directed.ts';
import { explore } from './scope.ts';

const UNBOUNDED = { states: Number.POSITIVE_INFINITY, depth: Number.POSITIVE_INFINITY };

for (const scope of rotation.shareOf(CLOSED_WITH_TWO_WORKERS, ({ name }) => name))
  test(`the invariants hold in every state of ${scope.name}`, async (context) => {
    const found = explore(scope, await loadOpened([]), UNBOUNDED);
    assert.equal(found.violation, null, [found.violation?.message, ...found.lines].join('\n'));
    assert.ok(found.closed);
    context.diagnostic(`${found.states} states, depth ${found.depth}, nothing left`);
  });
