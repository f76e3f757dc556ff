/** Tests the checker of the bank workload on hand-written histories, one for each way that a transfer can go wrong. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { BankOperation, BankPhase } from '../../../src/tools/stress/bank.ts';
import { checkBank } from '../../../src/tools/stress/check-bank.ts';

/** A transfer from account 0 to account 1, answered with the balances given and the length of the ledger. */
const transfer = (
  id: number,
  amount: number,
  [startedAt, at]: readonly [number, number],
  answer?: readonly [number, number, number],
): BankOperation => ({
  client: 'teller',
  key: 'bank:0',
  action: { kind: 'transfer', id, from: 0, to: 1, amount },
  startedAt,
  ending:
    answer === undefined
      ? { kind: 'unknown' }
      : { kind: 'answered', at, result: { balances: answer.slice(0, 2), ledgerBytes: answer[2] } },
});
const balances = (startedAt: number, at: number, all: readonly number[], ledgerBytes: number): BankOperation => ({
  client: 'teller',
  key: 'bank:0',
  action: { kind: 'balances' },
  startedAt,
  ending: { kind: 'answered', at, result: { balances: all, ledgerBytes } },
});

const first = transfer(1, 10, [1, 2], [-10, 10, 2]);
const second = transfer(2, 5, [3, 4], [-15, 15, 4]);

describe('the checker of the bank', () => {
  const cases: readonly (readonly [string, BankPhase, RegExp | null])[] = [
    [
      'accepts a history that matches the ledger',
      { operations: [first, second, balances(5, 6, [-15, 15, 0, 0, 0], 4)], ledger: '1,2,' },
      null,
    ],
    [
      'accepts an unanswered transfer that took no effect',
      { operations: [first, transfer(2, 5, [3, 4])], ledger: '1,' },
      null,
    ],
    [
      'finds a transfer that was lost',
      { operations: [first, second], ledger: '1,' },
      /^acknowledged and lost: .*transfer 2/,
    ],
    [
      'finds a transfer that took effect twice',
      { operations: [first, second], ledger: '1,1,2,' },
      /^took effect twice/,
    ],
    ['finds a transfer that nobody asked for', { operations: [first], ledger: '1,7,' }, /nobody asked for/],
    [
      'finds a transfer that took effect although it was reported as not executed',
      { operations: [{ ...first, ending: { kind: 'not-executed' } }], ledger: '1,' },
      /promised not to/,
    ],
    [
      'finds half a transfer',
      { operations: [first, balances(3, 4, [-10, 0, 0, 0, 0], 2)], ledger: '1,' },
      /the balances there were -10 10/,
    ],
    [
      'finds a stale read',
      { operations: [first, balances(3, 4, [0, 0, 0, 0, 0], 0)], ledger: '1,' },
      /balances.*\n {2}took effect before\n.*transfer 1/,
    ],
    [
      'finds a transfer that took effect before it was asked for',
      { operations: [transfer(1, 10, [1, 2], [-15, 15, 4]), transfer(2, 5, [3, 4])], ledger: '2,1,' },
      /transfer 2.*\n {2}took effect before/,
    ],
  ];
  for (const [name, phase, expected] of cases)
    test(name, () => {
      const found = checkBank(phase);
      if (expected === null) assert.equal(found, null);
      else assert.match(found ?? '', expected);
    });
});
