/** Tests the linearizability checker on hand-written histories, and against a brute-force checker on generated ones. */

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { checkHistory } from '../../../../src/tools/stress/linearizability/check.ts';
import {
  type Action,
  type Ending,
  type Operation,
  REFUSED,
  type Result,
} from '../../../../src/tools/stress/linearizability/history.ts';
import { perform, type Value } from '../../../../src/tools/stress/linearizability/model.ts';
import { Recorder } from '../../../../src/tools/stress/linearizability/recorder.ts';
import { fc } from '../../../harness/property.ts';
import { isLinearizable } from './naive.ts';

/** `[client, action, startedAt, endedAt or how it ended, result]`, all on one key. */
type Row = readonly [string, Action, number, number | 'unknown' | 'not-executed', Result?];

const get: Action = { kind: 'get' };
const take: Action = { kind: 'take' };
const remove: Action = { kind: 'delete' };
const set = (value: string): Action => ({ kind: 'set', value });
const increment = (by = 1): Action => ({ kind: 'increment', by });
const append = (text: string): Action => ({ kind: 'append', text });
const compareAndSet = (expected: string | undefined, value: string): Action => ({
  kind: 'compareAndSet',
  expected,
  value,
});

function operationsOf(rows: readonly Row[], key = 'k'): Operation[] {
  return rows.map(([client, action, startedAt, end, result = null]) => {
    const ending: Ending = typeof end === 'number' ? { kind: 'answered', at: end, result } : { kind: end };
    return { client, key, action, startedAt, ending };
  });
}

const GOOD: Readonly<Record<string, readonly Row[]>> = {
  'an empty history': [],
  'a read of a key never written': [['a', get, 1, 2, null]],
  'one client after another': [
    ['a', set('1'), 1, 2],
    ['b', get, 3, 4, '1'],
    ['a', set('2'), 5, 6],
    ['b', get, 7, 8, '2'],
  ],
  'a read that overlaps a write and sees the old value': [
    ['a', set('1'), 1, 2],
    ['a', set('2'), 3, 6],
    ['b', get, 4, 5, '1'],
  ],
  'a read that overlaps a write and sees the new value': [
    ['a', set('1'), 1, 2],
    ['a', set('2'), 3, 6],
    ['b', get, 4, 5, '2'],
  ],
  'writes that overlap and end in the other order': [
    ['a', set('1'), 1, 6],
    ['b', set('2'), 2, 3],
    ['c', get, 7, 8, '1'],
  ],
  'an unknown write that took effect much later': [
    ['a', set('1'), 1, 'unknown'],
    ['b', get, 2, 3, null],
    ['b', set('2'), 4, 5],
    ['b', get, 6, 7, '2'],
    ['b', get, 8, 9, '1'],
  ],
  'an unknown write that never took effect': [
    ['a', set('1'), 1, 'unknown'],
    ['b', set('2'), 2, 3],
    ['b', get, 4, 5, '2'],
  ],
  'an unknown increment that took effect between two others': [
    ['a', increment(), 1, 2, 1],
    ['b', increment(5), 3, 'unknown'],
    ['a', increment(), 4, 5, 2],
    ['a', increment(), 6, 7, 8],
  ],
  'a write promised not to have been executed that is not seen': [
    ['a', set('1'), 1, 2],
    ['b', set('2'), 3, 'not-executed'],
    ['a', get, 4, 5, '1'],
  ],
  'compare-and-set won by one of two': [
    ['a', compareAndSet(undefined, 'a'), 1, 4, true],
    ['b', compareAndSet(undefined, 'b'), 2, 3, false],
    ['c', get, 5, 6, 'a'],
  ],
  'an order found only after one that wastes an unknown call': [
    ['a', increment(), 1, 'unknown'],
    ['c', remove, 2, 4, true],
    ['b', append('2'), 3, 'unknown'],
    ['c', get, 5, 6, '1'],
  ],
  'delete, append and a refused increment': [
    ['a', append('xy'), 1, 2, 2],
    ['a', increment(), 3, 4, REFUSED],
    ['a', append('z'), 5, 6, 3],
    ['a', get, 7, 8, 'xyz'],
    ['a', remove, 9, 10, true],
    ['a', remove, 11, 12, false],
    ['a', increment(), 13, 14, 1],
  ],
};

const BAD: Readonly<Record<string, readonly Row[]>> = {
  'a stale read': [
    ['a', set('1'), 1, 2],
    ['a', set('2'), 3, 4],
    ['b', get, 5, 6, '1'],
  ],
  'an acknowledged write that is lost': [
    ['a', set('1'), 1, 2],
    ['b', get, 3, 4, null],
  ],
  'a lost update': [
    ['a', increment(), 1, 4, 1],
    ['b', increment(), 2, 3, 1],
  ],
  'a read from the future': [
    ['b', get, 1, 2, '1'],
    ['a', set('1'), 3, 4],
  ],
  'a value nobody wrote': [
    ['a', set('1'), 1, 2],
    ['b', get, 3, 4, '7'],
  ],
  'reads that go back while a write is under way': [
    ['a', set('1'), 1, 2],
    ['a', set('2'), 3, 10],
    ['b', get, 4, 5, '2'],
    ['c', get, 6, 7, '1'],
  ],
  'reads of two clients that disagree on the order of two writes': [
    ['a', set('1'), 1, 12],
    ['b', set('2'), 2, 12],
    ['c', get, 3, 4, '1'],
    ['c', get, 7, 8, '2'],
    ['d', get, 9, 10, '1'],
  ],
  'an unknown increment that takes effect twice': [
    ['a', increment(), 1, 2, 1],
    ['b', increment(), 3, 'unknown'],
    ['a', get, 4, 5, '3'],
  ],
  'an unknown append that takes effect twice': [
    ['a', append('x'), 1, 'unknown'],
    ['b', append('y'), 2, 3, 2],
    ['b', get, 4, 5, 'xyx'],
  ],
  'an unknown write seen, gone and seen again': [
    ['a', set('1'), 1, 'unknown'],
    ['b', get, 2, 3, '1'],
    ['b', set('2'), 4, 5],
    ['b', get, 6, 7, '1'],
  ],
  'an unknown write seen before it started': [
    ['b', get, 1, 2, '1'],
    ['a', set('1'), 3, 'unknown'],
  ],
  'a write promised not to have been executed that is seen': [
    ['a', set('1'), 1, 2],
    ['b', set('2'), 3, 'not-executed'],
    ['a', get, 4, 5, '2'],
  ],
  'compare-and-set won by both': [
    ['a', compareAndSet(undefined, 'a'), 1, 4, true],
    ['b', compareAndSet(undefined, 'b'), 2, 3, true],
  ],
  'a delete that is undone': [
    ['a', set('1'), 1, 2],
    ['a', remove, 3, 4, true],
    ['b', get, 5, 6, '1'],
  ],
  'appends acknowledged in an order the value contradicts': [
    ['a', append('x'), 1, 2, 1],
    ['b', append('y'), 3, 4, 2],
    ['c', get, 5, 6, 'yx'],
  ],
  'an answer of an increment on a word': [
    ['a', set('word'), 1, 2],
    ['a', increment(), 3, 4, 1],
  ],
};

describe('the linearizability checker', () => {
  for (const [name, rows] of Object.entries(GOOD))
    test(`accepts ${name}`, () => {
      const verdict = checkHistory(operationsOf(rows));
      assert.equal(verdict.verdict, 'valid', verdict.report);
      assert.ok(isLinearizable(operationsOf(rows)), 'the naive checker disagrees');
    });

  for (const [name, rows] of Object.entries(BAD))
    test(`rejects ${name}`, () => {
      const verdict = checkHistory(operationsOf(rows));
      assert.equal(verdict.verdict, 'invalid');
      assert.ok(!isLinearizable(operationsOf(rows)), 'the naive checker disagrees');
    });

  test('checks keys separately and names the one that is wrong', () => {
    const history = [
      ...operationsOf(GOOD['an unknown write that took effect much later']!, 'fine'),
      ...operationsOf(BAD['a stale read']!, 'stale'),
    ];
    const verdict = checkHistory(history);
    assert.equal(verdict.verdict, 'invalid');
    assert.equal(verdict.keys, 2);
    assert.match(verdict.report, /^key stale: not linearizable/);
  });

  test('names the first impossible answer and what would have been right', () => {
    const rows: Row[] = [
      ['a', set('1'), 1, 2],
      ['a', set('2'), 3, 4],
      ['b', get, 5, 6, '1'],
      ['a', set('3'), 7, 8],
      ['c', get, 9, 10, '3'],
    ];
    const { report } = checkHistory(operationsOf(rows));
    const [, first] = report.split('\n');
    assert.match(first!, /\[5, 6\] +b +get → "1"/);
    assert.match(report, /\[5, 6\] .*would answer "2"/);
    assert.doesNotMatch(report, /\[9, 10\]/);
  });

  test('shows the text of an append that has lost its answer, even if nobody has read that text', () => {
    const rows: Row[] = [
      ['a', append('70,'), 1, 'unknown'],
      ['b', append('1,'), 2, 3, 5],
      ['b', get, 4, 5, '1,'],
    ];
    assert.match(checkHistory(operationsOf(rows)).report, /leaves the value "70,1,".*would answer "70,1,"/s);
  });

  test('says undecided, and not valid, when its budget is used up', () => {
    const verdict = checkHistory(operationsOf(GOOD['one client after another']!), 2);
    assert.equal(verdict.verdict, 'undecided');
    assert.match(verdict.report, /undecided after 2 configurations/);
  });

  for (const [name, lostAction] of [
    ['different writes', (position: number) => set(`lost${position}`)],
    ['equal increments', () => increment()],
    ['deletes', () => remove],
  ] as const)
    test(`rejects a wrong history with sixty lost answers to ${name}`, () => {
      const lost = Array.from({ length: 60 }, (_, position): Row => ['b', lostAction(position), position, 'unknown']);
      const rest = Array.from({ length: 60 }, (_, position): Row => {
        const startedAt = 100 + 2 * position;
        return position % 2 === 0
          ? ['a', set(`${position}`), startedAt, startedAt + 1, null]
          : ['a', get, startedAt, startedAt + 1, `${position - 1}`];
      });
      const verdict = checkHistory(operationsOf([...lost, ...rest, ['a', get, 900, 901, 'never written']]));
      assert.equal(verdict.verdict, 'invalid');
    });

  for (const [name, read] of [
    ['a text', get],
    ['a queue', take],
  ] as const)
    test(`decides the history of ${name} after an outage in which sixty appends have lost their answers`, () => {
      const items = Array.from({ length: 60 }, (_, position) => `${70 + position},`);
      const lost = items.map((item, position): Row => ['b', append(item), position, 'unknown']);
      const lostReads = Array.from({ length: 20 }, (_, position): Row => ['c', read, position, 'unknown']);
      // Every third append has taken effect, in reverse order.
      const value = `${items
        .filter((_, position) => position % 3 === 0)
        .reverse()
        .join('')}1,`;
      const verdictAfter = (valueRead: string): string =>
        checkHistory(
          operationsOf([
            ...lost,
            ...lostReads,
            ['a', append('1,'), 100, 101, value.length],
            ['a', read, 102, 103, valueRead],
          ]),
        ).verdict;
      assert.equal(verdictAfter(value), 'valid');
      assert.equal(verdictAfter(value.replace('73,', '76,')), 'invalid');
    });

  test('decides a long history of eight concurrent clients', () => {
    // Rounds of eight overlapping increments: any order fits until the answers are compared.
    const rows = Array.from({ length: 400 }, (_, round) =>
      Array.from(
        { length: 8 },
        (_, client): Row => [
          `${client}`,
          increment(),
          100 * round + client,
          100 * round + 50 + client,
          8 * round + 8 - client,
        ],
      ),
    ).flat();
    assert.equal(checkHistory(operationsOf(rows)).verdict, 'valid');
    const wrong = rows.with(-1, ['7', increment(), 39_907, 39_957, 3_194]);
    assert.equal(checkHistory(operationsOf(wrong)).verdict, 'invalid');
  });
});

describe('the recorder', () => {
  test('puts starts and ends in the order they were seen', () => {
    const recorder = new Recorder();
    const first = recorder.start('a', 'k', set('1'));
    const second = recorder.start('b', 'k', get);
    recorder.answered(second, '1');
    recorder.answered(first, null);
    const third = recorder.start('a', 'k', set('2'));
    recorder.failed(third, 'not-executed');
    recorder.start('b', 'k', increment());
    assert.deepEqual(recorder.history(), [
      { client: 'b', key: 'k', action: get, startedAt: 2, ending: { kind: 'answered', at: 3, result: '1' } },
      { client: 'a', key: 'k', action: set('1'), startedAt: 1, ending: { kind: 'answered', at: 4, result: null } },
      { client: 'a', key: 'k', action: set('2'), startedAt: 5, ending: { kind: 'not-executed' } },
      { client: 'b', key: 'k', action: increment(), startedAt: 6, ending: { kind: 'unknown' } },
    ]);
  });

  test('does not let an operation end twice', () => {
    const recorder = new Recorder();
    const pending = recorder.start('a', 'k', get);
    recorder.answered(pending, null);
    assert.throws(() => recorder.failed(pending, 'unknown'), /ended twice/);
  });
});

// Generated histories. A history that is made from a sequential execution is linearizable by construction. For
// arbitrary small histories, the naive checker gives the expected verdict.

const word = fc.constantFrom('1', '2', 'x');
const action: fc.Arbitrary<Action> = fc.oneof(
  fc.constant<Action>({ kind: 'get' }),
  word.map((value): Action => ({ kind: 'set', value })),
  fc.constantFrom(1, 2).map((by): Action => ({ kind: 'increment', by })),
  word.map((text): Action => ({ kind: 'append', text })),
  fc
    .record({ expected: fc.option(word, { nil: undefined }), value: word })
    .map((pair): Action => ({ kind: 'compareAndSet', ...pair })),
  fc.constant<Action>({ kind: 'delete' }),
  fc.constant<Action>({ kind: 'take' }),
);

/** One call of a sequential execution: how far it extends before and after it takes effect, and how it ends. */
const call = fc.record({
  action,
  before: fc.nat(40),
  after: fc.nat(40),
  fate: fc.constantFrom('answered', 'answered', 'answered', 'lost after', 'lost before', 'refused before'),
});
type Call = typeof call extends fc.Arbitrary<infer T> ? T : never;

/** Turns calls into a history. Each call gets ten units of time, and takes effect in the middle of them. */
function execute(calls: readonly Call[]): Operation[] {
  let value: Value;
  return calls.map(({ action, before, after, fate }, position) => {
    const moment = 10 * position + 5;
    const startedAt = moment - before;
    const client = `${position}`;
    if (fate === 'lost before') return { client, key: 'k', action, startedAt, ending: { kind: 'unknown' } };
    if (fate === 'refused before') return { client, key: 'k', action, startedAt, ending: { kind: 'not-executed' } };
    const step = perform(value, action);
    value = step.value;
    const ending: Ending =
      fate === 'lost after' ? { kind: 'unknown' } : { kind: 'answered', at: moment + after, result: step.result };
    return { client, key: 'k', action, startedAt, ending };
  });
}

const anyResult: fc.Arbitrary<Result> = fc.constantFrom<Result>(
  null,
  true,
  false,
  '1',
  '2',
  'x',
  '11',
  'x1',
  1,
  2,
  3,
  REFUSED,
);
const anyEnding = (startedAt: number): fc.Arbitrary<Ending> =>
  fc.oneof(
    {
      weight: 5,
      arbitrary: fc
        .record({ lasts: fc.integer({ min: 1, max: 8 }), result: anyResult })
        .map(({ lasts, result }): Ending => ({ kind: 'answered', at: startedAt + lasts, result })),
    },
    { weight: 1, arbitrary: fc.constant<Ending>({ kind: 'unknown' }) },
  );
const anyOperation: fc.Arbitrary<Operation> = fc
  .record({ action, startedAt: fc.nat(12) })
  .chain(({ action, startedAt }) =>
    anyEnding(startedAt).map((ending) => ({ client: 'c', key: 'k', action, startedAt, ending })),
  );

/** Calls on a list, as the load makes them: no item is appended twice. The items have two lengths. */
const callsOnList = (maxLength: number): fc.Arbitrary<Call[]> =>
  fc
    .array(fc.tuple(call, fc.constantFrom('append', 'append', 'append', 'get', 'take')), { minLength: 1, maxLength })
    .map((pairs) =>
      pairs.map(([call, kind], position) => ({
        ...call,
        action: kind === 'append' ? append(`${7 + position},`) : { kind },
      })),
    );
const anyListResult = fc.oneof(
  fc.constant(null),
  fc.integer({ min: 2, max: 10 }),
  fc
    .array(fc.constantFrom('7,', '8,', '9,', '10,', '??'), { minLength: 1, maxLength: 3 })
    .map((items) => items.join('')),
);

function withResult(history: readonly Operation[], changed: number, result: Result): Operation[] {
  return history.map((operation, position) =>
    position === changed % history.length && operation.ending.kind === 'answered'
      ? { ...operation, ending: { ...operation.ending, result } }
      : operation,
  );
}

function checkAgainstNaive(history: readonly Operation[]): void {
  const { verdict, report } = checkHistory(history);
  assert.equal(verdict, isLinearizable(history) ? 'valid' : 'invalid', report);
}

describe('the linearizability checker, on generated histories', () => {
  for (const [name, callsUpTo, anyAnswer] of [
    ['any key', (maxLength: number) => fc.array(call, { minLength: 1, maxLength }), anyResult],
    ['a list', callsOnList, anyListResult],
  ] as const) {
    test(`accepts every history of a sequential execution on ${name}`, () => {
      fc.assert(
        fc.property(callsUpTo(60), (calls) => {
          const { verdict, report } = checkHistory(execute(calls));
          assert.equal(verdict, 'valid', report);
        }),
        { numRuns: 3_000 },
      );
    });

    test(`classifies an execution on ${name} with one answer changed as the naive checker does`, () => {
      fc.assert(
        fc.property(callsUpTo(6), fc.nat(5), anyAnswer, (calls, changed, result) =>
          checkAgainstNaive(withResult(execute(calls), changed, result)),
        ),
        { numRuns: 10_000 },
      );
    });
  }

  test('classifies arbitrary small histories as the naive checker does', () => {
    fc.assert(fc.property(fc.array(anyOperation, { maxLength: 6 }), checkAgainstNaive), { numRuns: 10_000 });
  });
});
