/** Whole clusters whose state machine gets new code again and again, while everything else goes wrong as usual. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { realCores } from './cores.ts';
import { runMissingCode } from './missing-code.ts';
import { reportFailure } from './report.ts';
import { runSeed } from './run.ts';

const SEEDS = 40;
/** What must have happened for these runs to mean anything. */
const RARE = [
  'new code answers',
  'state machine is built anew',
  'worker is stuck for ever',
  'worker starts again with the code',
  'worker does not start without the code',
  'worker is to start with new code',
];

test(`M06 M07 R33: in ${SEEDS} seeds each entry is answered by the code that the log names, and no write is lost`, () => {
  const reached = new Map<string, number>();
  for (let seed = 1; seed <= SEEDS; seed++) {
    const result = runSeed(seed, realCores, 'swaps');
    if (result.violation !== null) assert.fail(reportFailure(result, realCores));
    for (const [branch, times] of result.reached) reached.set(branch, (reached.get(branch) ?? 0) + times);
  }
  for (const branch of RARE) assert.ok((reached.get(branch) ?? 0) > 0, `no seed met "${branch}"`);
});

test('M07 R33: if one worker of five has the new code, it comes to lead', () => {
  for (let seed = 1; seed <= 20; seed++) {
    const { violation, lines } = runMissingCode(seed, realCores);
    assert.equal(violation, null, `seed ${seed}: ${violation?.message}\n${lines.join('\n')}`);
  }
});
