/** Whole clusters with clients whose first answers are all lost: each call is applied once, and its answers are the same. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { Sessions } from '../../../src/node/machine/sessions.ts';
import { budget } from '../../harness/tier.ts';
import { realCores } from '../cores.ts';
import { checkSeeds, timesReached } from '../report.ts';
import { runSeed } from '../run.ts';

const SEEDS = budget(8, 60);

/** The invariant that the first seeds break while `change` is made to the table of sessions. */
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

describe('calls that are sent again', () => {
  test(`C01: in ${SEEDS} seeds each is applied once and answered alike`, () => {
    const answered = timesReached(checkSeeds(SEEDS, 'repeats'), 'call is answered twice');
    assert.ok(answered > SEEDS / 2, `${answered} seeds had such calls`);
  });

  test('the simulator notices a table that forgets calls, or their answers', () => {
    assert.match(brokenBy({ begin: () => 'apply' }) ?? 'none', /^(?:applied-twice|another-answer)$/);
    const { applied } = Sessions.prototype;
    const elsewhere: Sessions['applied'] = function (this: Sessions, header, firstIndex, ...results) {
      applied.call(this, header, firstIndex + 1, ...results);
    };
    assert.match(brokenBy({ applied: elsewhere }) ?? 'none', /^(?:result-of-another|another-answer)$/);
  });
});
