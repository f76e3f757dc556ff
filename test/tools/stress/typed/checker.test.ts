/** Tests the checker of the typed machine workload on one valid history, and on a history for each wrong answer. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WrongAnswer } from '../../../../src/tools/stress/answers.ts';
import { type Answer, TypedChecker } from './checker.ts';
import type { Happening, LoggedEvent } from './events.ts';

type Step = (checker: TypedChecker) => void;

const event =
  (what: Happening, rest: Partial<Pick<LoggedEvent, 'sequence' | 'version' | 'atMillis'>> = {}): Step =>
  (checker) =>
    checker.event({ ...what, sequence: checker.counts.events + 1, version: 2, atMillis: 100, ...rest });
const set = (timer: string, millis = 0, call = timer): Step => event({ kind: 'set', call, timer, millis });
const cancel = (timer: string, wasPending: boolean): Step => event({ kind: 'cancel', call: 'c', timer, wasPending });
const fired = (timer: string, rest = {}): Step => event({ kind: 'fired', timer }, rest);
const answered =
  (call: string, answer: Answer): Step =>
  (checker) =>
    checker.answered(call, answer);
const watched =
  (count: number): Step =>
  (checker) =>
    checker.watched(0, count);
const finish =
  (count: number): Step =>
  (checker) =>
    checker.finish(count);

function run(steps: readonly Step[]): TypedChecker {
  const checker = new TypedChecker(1);
  for (const step of steps) step(checker);
  return checker;
}

test('the checker accepts a valid history', () => {
  const calls = [answered('a', 1), set('a', 9), set('b'), set('a', 5, 'again'), answered('a', 1), cancel('b', true)];
  const end = [answered('r', 'refused'), fired('a', { atMillis: 105, version: 3 }), watched(5), finish(5)];
  const { counts, isSettled } = run([...calls, ...end]);
  assert.deepEqual(counts, { events: 5, fired: 1, cancelled: 1, replaced: 1, versions: 2, acrossVersions: 1 });
  assert.ok(isSettled);
});

const WRONG: readonly [RegExp, ...Step[]][] = [
  [/not pending/, set('a'), fired('a'), fired('a')],
  [/though it was not pending/, set('a'), cancel('a', true), fired('a')],
  [/never fired/, set('a'), finish(1)],
  [/5 ms early/, set('a', 5), fired('a')],
  [/after a later one/, set('a'), set('b'), fired('b'), fired('a')],
  [/cancel said otherwise/, set('a'), cancel('a', false)],
  [/event 1 follows 1/, set('a'), fired('a', { sequence: 1 })],
  [/event 3 follows 1/, set('a'), fired('a', { sequence: 3 })],
  [/has 0 of 1 events/, finish(1)],
  [/version 1 ran after/, set('a'), fired('a', { version: 1 })],
  [/taken effect twice/, set('a'), set('a')],
  [/when it was repeated/, answered('a', 1), answered('a', 2)],
  [/answered 2, but it is event 1/, set('a'), answered('a', 2)],
  [/answered refused, but/, answered('a', 'refused'), set('a')],
  [/answered, and lost/, answered('a', 1), finish(0)],
  [/went back/, watched(2), watched(1)],
  [/ended on 1, not on 2/, set('a'), fired('a'), watched(1), finish(2)],
];

for (const [message, ...steps] of WRONG)
  test(`the checker reports "${message.source}"`, () => {
    assert.throws(
      () => run(steps),
      (error) => error instanceof WrongAnswer && message.test(error.message),
    );
  });
