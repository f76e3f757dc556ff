/** Runs scenarios for a test, and fails with the command that repeats a violation. */
import assert from 'node:assert/strict';
import { after } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { Piscina } from 'piscina';
import type { Outcome, Task } from './run.ts';
import type { ScenarioName } from './scenarios.ts';

// Each simulated process has its own copy of the code, which V8 optimizes anew. That effort rarely pays off, so
// V8 is told to inline nothing, and on Node.js 20 also to optimize later.
setFlagsFromString('--no-turbo-inlining');
if (process.versions.node.startsWith('20.')) setFlagsFromString('--interrupt-budget=1000000');

// The scenarios run in another thread, because node:test tracks every promise of this thread, which is slow.
const thread = new Piscina({
  filename: new URL('./run.js', import.meta.url).href,
  name: 'runTask',
  minThreads: 1,
  maxThreads: 1,
  atomics: 'disabled',
});
after(() => thread.destroy());

export const runInThread = (task: Task): Promise<Outcome> => thread.run(task);

/** Fails unless the shipped code keeps every invariant with this seed. */
export async function checkSeed(scenario: ScenarioName, seed: number): Promise<Outcome> {
  const outcome = await runInThread({ scenario, seed });
  if (outcome.violation === null) return outcome;
  const { invariant, message } = outcome.violation;
  assert.fail(
    [
      `seed ${seed} of ${scenario} breaks ${message}`,
      `repeat: npm run sim -- system ${scenario} --seed ${seed} --trace`,
      `keep: ${JSON.stringify({ scenario, seed, found: invariant })} in test/seeds/system.json`,
    ].join('\n'),
  );
}
