/** The report says what happened in a second that stands out, and names only what was seen. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findingsOf } from '../../../src/tools/bench/findings.ts';
import { outliersOf } from '../../../src/tools/bench/outliers.ts';
import type { BenchReport } from '../../../src/tools/bench/report.ts';
import type { SystemSample } from '../../../src/tools/bench/system-samples.ts';
import { madeUpRun, madeUpStep } from './made-up-run.ts';

/** The calls of 00:42 and 00:43 take 200 ms, all others 2. */
const millis = Array.from({ length: 60 }, (_, second) => (second === 42 || second === 43 ? 200 : 2));
const stalled = madeUpStep({ outstanding: 64, callsPerSecond: 10, millis });

const seeing = (seen: Partial<SystemSample>, from = 42, to = 43): BenchReport => ({
  ...stalled,
  samples: stalled.samples.map((typical, at) => (at >= from && at < to ? { ...typical, ...seen } : typical)),
});

for (const [step, seen] of [
  [seeing({ longestFsyncMicros: 190_000 }, 42, 60), 'the disk of a scribe took 190.0 ms for a write'],
  [seeing({ blockedMicros: 150_000 }), 'the process of the load stood still for 150.0 ms'],
  [seeing({ othersShare: 0.6 }), 'other programs used 60 % of the processors'],
  [seeing({ cpuSeconds: 0.1 }), 'the load and the servers used less than half of their usual CPU time'],
  [{ ...stalled, events: [{ seconds: 42.5, text: 'w2 leads instead of w1' }] }, 'w2 leads instead of w1'],
] as const)
  test(`two slow seconds are one moment, in which ${seen}`, () => {
    assert.deepEqual(
      outliersOf(step).map(({ from, to, seen: said }) => [from, to, said]),
      [[42, 44, seen]],
    );
  });

test('what happened at another time explains nothing', () => {
  const step = { ...seeing({ longestFsyncMicros: 190_000 }, 10, 60), events: [{ seconds: 10, text: 'a snapshot' }] };
  assert.equal(outliersOf(step)[0]?.seen, 'nothing that explains it');
});

test('the findings name the worst moment by its time, or say that there is none', () => {
  const even = madeUpRun({ outstanding: 64, callsPerSecond: 10, millis: [2, 3, 2] });
  assert.ok(findingsOf(even).includes('No second stands out from the others.'));
  assert.match(
    findingsOf({ ...even, steps: [stalled] }).join('\n'),
    /^At 00:42 of 64 at once, a call took 200\.\d ms/m,
  );
});
