/** Tests that a code upgrade reports its progress through a large state, so that the watchdog lets it finish. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defineMachine } from '../../../../src/machine.ts';
import type { StateMachine, StateMachineFactory } from '../../../../src/node/machine/contract.ts';

type Notes = { notes: string[] };

/** Each report's time limits, and the word `migration` where the user's function has run. */
const events: (number | string)[] = [];

const first = (count: number, length: number) =>
  defineMachine({
    name: 'notes',
    state: (): Notes => ({ notes: Array(count).fill('x'.repeat(length)) }),
    commands: () => ({}),
  });

const second = defineMachine({
  name: 'notes',
  version: 2,
  state: (): Notes => ({ notes: [] }),
  migrations: {
    2: (old: Notes): Notes => {
      events.push('migration');
      return old;
    },
  },
  commands: () => ({}),
});

function upgrade(old: StateMachine, factory: StateMachineFactory): StateMachine {
  const machine = factory(undefined);
  events.length = 0;
  const progressed = (timeLimits = 1): void => void events.push(timeLimits);
  machine.restore!(old.snapshot!(), { from: { file: 'notes', hash: '' }, progressed });
  return machine;
}

test('each pass of a migration and of a rollback over the state reports its progress', () => {
  const reportsWith = (count: number) => {
    const migrated = upgrade(first(count, 62)(undefined), second);
    const before = events.indexOf('migration');
    const after = events.length - before;
    upgrade(migrated, first(0, 0));
    return { before, after, rollback: events.length };
  };
  const small = reportsWith(1);
  // These notes are ten pieces, and ten times the number of values after which a walk reports.
  const large = reportsWith(10 * 4096);
  assert.ok(large.before - small.before >= 4 * 9, 'the state is restored, kept, copied and searched for mistakes');
  assert.ok(large.after - small.after >= 2 * 9, 'the result is stored and searched for mistakes');
  assert.ok(large.rollback - small.rollback >= 3 * 9, 'two states are read, and the kept state is restored');
});

test("only the user's function gets a longer time limit, and only for a large state", () => {
  const limitsWith = (count: number): readonly unknown[] => {
    upgrade(first(count, 256 * 1024)(undefined), second);
    const at = events.indexOf('migration');
    assert.deepEqual(
      events.toSpliced(at - 1, 2).filter((limits) => limits !== 1),
      [],
    );
    return events.slice(at - 1, at + 2);
  };
  assert.deepEqual(limitsWith(1), [1, 'migration', 1]);
  assert.deepEqual(limitsWith(40), [2, 'migration', 1]);
});
