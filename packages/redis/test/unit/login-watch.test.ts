/** Tests how the engine recognizes from the replies of Redis that a client has logged in. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { watchForLogin } from '../../src/engine.ts';

const BEFORE_LOGIN = '-NOAUTH Authentication required.\r\n+RESET\r\n-WRONGPASS invalid username-password pair\r\n';

function timesKnown(replies: string, cut: number): number {
  let times = 0;
  const watch = watchForLogin(() => times++);
  watch(Buffer.from(replies.slice(0, cut)));
  watch(Buffer.from(replies.slice(cut)));
  return times;
}

test('N12: a client counts as logged in at the first reply that needs a login, however replies are split', () => {
  for (let cut = 0; cut <= BEFORE_LOGIN.length + 5; cut++) {
    assert.equal(timesKnown(BEFORE_LOGIN, cut), 0);
    for (const reply of ['+OK\r\n', '%7\r\n', ':1\r\n']) assert.equal(timesKnown(BEFORE_LOGIN + reply + reply, cut), 1);
  }
});
