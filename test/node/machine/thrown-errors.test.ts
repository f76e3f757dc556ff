/** Tests that an error thrown by a state machine keeps its code for the caller, and its file and line for the log. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ThrownErrors } from '../../../src/node/machine/thrown-errors.ts';
import { codeOfThrown, decodeThrown, encodeThrown } from '../../../src/wire/thrown-error.ts';

const coded = (code: unknown): Error => Object.assign(new Error('no'), { code });

test("a thrown error's code is kept only if it is a number or a short string, and no message can forge one", () => {
  const passed = (text: string, thrown: unknown) => {
    const { code, message, cause } = decodeThrown(encodeThrown(text, codeOfThrown(thrown)));
    assert.deepEqual([code, message], ['COMMAND_FAILED', text]);
    return codeOfThrown(cause);
  };
  for (const code of ['SOLD', 'NO_LEADER', '', 0, 404, '\0'.repeat(128)]) assert.equal(passed('no', coded(code)), code);
  const hostile = new Proxy({}, { get: () => assert.fail() });
  for (const thrown of [null, 'text', hostile, coded({}), coded(1n), coded(Number.NaN), coded('x'.repeat(129))])
    assert.equal(passed('\xff"SOLD"', thrown), undefined);
  assert.equal(decodeThrown(Uint8Array.of(65, 0xff, 123)).cause, undefined);
});

test('each kind of thrown error is logged once a minute, and a flood of codes does not hide a bug', () => {
  const errors = new ThrownErrors();
  for (let index = 1; index <= 1000; index += 1) errors.note(coded(index), index);
  for (const index of [1001, 1002]) errors.note(new TypeError('file:///quoted.js:1'), index);
  const noted = errors.take();
  assert.equal(noted.length, 33);
  assert.equal(noted.at(-1)?.index, 1001);
  assert.match(noted.at(-1)?.place ?? '', /thrown-errors\.test\.[jt]s:\d+$/);
  errors.advance(60_000);
  errors.note(new TypeError('again'), 1003);
  assert.deepEqual(
    errors.take().map(({ index }) => index),
    [1003],
  );
});
