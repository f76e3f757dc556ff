/** Tests that a malformed reply throws `WrongAnswer`, which makes a run invalid. Other errors only make it unknown. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeAnswer } from '../../../src/apps/kv/format.ts';
import { repliesToQuery, replyToCommand, WrongAnswer } from '../../../src/tools/stress/answers.ts';

test('well-formed replies are parsed', () => {
  assert.equal(replyToCommand(Buffer.from(':7\r\n')), 7);
  assert.deepEqual(repliesToQuery(encodeAnswer(2, '$-1\r\n*1\r\n+a\r\n'), 2), [null, ['a']]);
});

for (const text of ['', ':7', '$3\r\na\r\n', '*2\r\n:1\r\n', 'what\r\n', ':1\r\n:2\r\n', ':1\r\n:'])
  test(`${JSON.stringify(text)} is a wrong answer`, () => {
    assert.throws(() => replyToCommand(Buffer.from(text)), WrongAnswer);
    assert.throws(() => repliesToQuery(encodeAnswer(1, text), 1), WrongAnswer);
  });

test('the answer to a query is wrong without its header', () => {
  assert.throws(() => repliesToQuery(new Uint8Array(0), 1), WrongAnswer);
});
