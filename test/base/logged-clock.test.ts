/** P34: the clock on the wall of a worker's machine, as wrong as one can be. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '../../src/base/log.ts';
import { LoggedClock } from '../../src/base/logged-clock.ts';
import { ManualClock } from '../harness/manual-clock.ts';

const SECOND = 1000;
const DAY = 86_400 * SECOND;
const YEAR = 365 * DAY;

/** A worker's machine; its clock is off by `error`. */
class Machine extends ManualClock {
  error = 0;
  readonly complaints: string[] = [];
  readonly logged = new LoggedClock(this, {
    ...silentLogger,
    error: (_: unknown, text?: string) => this.complaints.push(text ?? ''),
  });

  constructor(error = 0) {
    super();
    this.error = error;
  }

  /** What a clock that is right would say. */
  get truth(): number {
    return super.wallMillis();
  }

  override wallMillis(): number {
    return this.truth + this.error;
  }
}

const assertNear = (actual: number, expected: number, within = 10): void =>
  assert.ok(Math.abs(actual - expected) <= within, `${actual} is ${actual - expected} from ${expected}`);

for (const [name, error] of [
  ['a day', DAY],
  ['ten years', 10 * YEAR],
] as const) {
  test(`P34 a clock that leaps ${name} ahead is not followed, and time goes on`, () => {
    const machine = new Machine();
    const first = machine.logged.stamp(machine.truth - 3 * DAY);
    assertNear(first, machine.truth); // the cluster had stood still for three days
    machine.advance(SECOND);
    machine.error = error;
    assertNear(machine.logged.stamp(first), machine.truth);
    machine.advance(5 * SECOND);
    assertNear(machine.logged.now(), machine.truth);
    machine.logged.stamp(first);
    machine.error = 0;
    machine.advance(5 * SECOND);
    assertNear(machine.logged.stamp(first), machine.truth);
    assert.equal(machine.complaints.length, 1);
  });
}

test('P34 a log that is ahead of all clocks goes on by elapsed time and comes nearer', () => {
  const machine = new Machine();
  const ahead = machine.truth + DAY;
  machine.logged.heard(ahead);
  assertNear(machine.logged.now(), ahead);
  machine.advance(10 * SECOND);
  const stamp = machine.logged.stamp(ahead);
  assert.ok(stamp >= ahead + 9 * SECOND && stamp < ahead + 10 * SECOND);
  machine.advance(11 * DAY);
  assertNear(machine.logged.stamp(stamp), machine.truth);
});

test('P34 a small difference between clocks is followed, and never backwards', () => {
  const machine = new Machine();
  let before = machine.logged.stamp(0);
  for (const error of [20 * SECOND, -5 * SECOND, -DAY, 0, 3 * SECOND]) {
    machine.error = error;
    machine.advance(100);
    const stamp = machine.logged.stamp(before);
    assert.ok(stamp >= before);
    before = stamp;
  }
  assert.deepEqual(machine.complaints, []);
});

test('P34 a worker with a wrong clock that heard entries as they were made takes over without a leap', () => {
  const machine = new Machine(DAY);
  for (let count = 0; count < 5; count++) {
    machine.logged.heard(machine.truth);
    machine.advance(6 * SECOND);
  }
  assertNear(machine.logged.stamp(machine.truth - 6 * SECOND), machine.truth);
  assert.equal(machine.complaints.length, 1);
});

test('P34 a worker that has only read the log follows its clock, unless that is more than a year ahead', () => {
  const read = (machine: Machine): number => {
    const last = machine.truth - 10 * DAY;
    for (const age of [500, 300, 0]) {
      machine.logged.heard(last - age * DAY);
      machine.advance(7 * SECOND);
    }
    return machine.logged.stamp(last);
  };
  const right = new Machine();
  assertNear(read(right), right.truth);
  const wrong = new Machine(10 * YEAR);
  assertNear(read(wrong), wrong.truth - 10 * DAY, 21 * SECOND);
  assert.equal(wrong.complaints.length, 1);
});

test('P34 a cluster that was made in 1970 finds the time when a worker starts with a clock that is set', () => {
  const machine = new Machine();
  machine.logged.heard(5 * SECOND);
  assertNear(machine.logged.stamp(5 * SECOND), machine.truth);
});
