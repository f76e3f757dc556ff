/** Checks that the simulator catches bugs in the table of sessions, which lies outside the core. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Sessions } from '../../../src/node/machine/sessions.ts';
import { realCores } from '../cores.ts';
import { runSeed } from '../run.ts';

/** Returns the first invariant that seeds 1 to 5 break while `change` replaces methods of the session table. */
function brokenBy(change: Partial<Pick<Sessions, 'begin' | 'applied'>>): string | undefined {
  const { begin, applied } = Sessions.prototype;
  Object.assign(Sessions.prototype, change);
  try {
    for (let seed = 1; seed <= 5; seed++) {
      const { violation } = runSeed(seed, realCores, 'repeats');
      if (violation !== null) return violation.invariant;
    }
    return undefined;
  } finally {
    Object.assign(Sessions.prototype, { begin, applied });
  }
}

test('the simulator catches a session table that forgets calls', () => {
  assert.match(brokenBy({ begin: () => 'apply' }) ?? 'none', /^(?:applied-twice|another-answer)$/);
});

test('the simulator catches a session table that remembers the wrong index for a call', () => {
  const { applied } = Sessions.prototype;
  const elsewhere: Sessions['applied'] = function (this: Sessions, header, firstIndex, ...results) {
    applied.call(this, header, firstIndex + 1, ...results);
  };
  assert.match(brokenBy({ applied: elsewhere }) ?? 'none', /^(?:result-of-another|another-answer)$/);
});
