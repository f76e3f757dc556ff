/**
 * Tests that `bench` names the right limit for real clusters in which one resource was starved. On a busy host, the
 * other programs would be the real limit. So the measurements were recorded on a quiet host, by
 * `npm run bench -- starved --record`, and only the diagnosis is repeated here.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { type Limit, limitOf } from '../../../src/tools/bench/limit.ts';
import { sustain } from '../../../src/tools/bench/plans/sustain.ts';
import type { BenchRun } from '../../../src/tools/bench/run.ts';
import { UNOBSERVED } from '../../../src/tools/bench/subjects/kv.ts';
import { warningsOf } from '../../../src/tools/bench/summary.ts';
import { ROOT } from '../../harness/root.ts';

const recorded = (name: string): BenchRun =>
  JSON.parse(readFileSync(join(ROOT, 'test/golden/starved', `${name}.json`), 'utf8'));

const diagnose = ({ steps, hardware }: BenchRun): Limit => limitOf(steps[0]!, hardware);

const LIMITS: Readonly<Record<string, Limit['kind']>> = {
  'two-slow-disks': 'disk-latency',
  'capped-disks': 'disk-bandwidth',
  'distant-scribe': 'link-latency',
  'narrow-link': 'link-bandwidth',
  'busy-leader': 'leader',
  'slow-machine': 'machine',
  'starved-load': 'load',
};

for (const [name, kind] of Object.entries(LIMITS))
  test(`the limit of the recording ${name} is ${kind}`, () => {
    const limit = diagnose(recorded(name));
    assert.equal(limit.kind, kind, limit.what);
  });

test('one slow disk of three gets a warning, but is not the limit, because a quorum does not need it', () => {
  const run = recorded('one-slow-disk');
  const { kind, what } = diagnose(run);
  assert.equal(kind, 'processors', what);
  assert.match(warningsOf(run).join(), /The disk of a on .* only when another/);
});

test('a sustained load finds the second in which the disks were throttled, and blames their bandwidth', async () => {
  const { steps, sustained, ...rest } = recorded('capped-midway');
  const run: BenchRun = { ...rest, steps: [], answers: [] };
  await sustain({ ...steps[0]!.load, seconds: steps.length, warmupSeconds: 0 })({
    run,
    system: { ...UNOBSERVED, hardware: async () => sustained!.hardware! },
    workload: 'synthetic',
    signal: new AbortController().signal,
    begin() {},
    async measure() {
      run.steps.push(steps[run.steps.length]!);
      return run.steps.at(-1)!;
    },
  });
  const [before, after] = run.answers.filter(({ unit }) => unit === 'bytes/s');
  assert.equal(run.sustained?.dropSecond, 4);
  assert.ok(after!.value < before!.value / 2);
  assert.equal(after!.limit?.kind, 'disk-bandwidth');
});
