/** The opening handshake. test/net/links/conformance.test.ts runs it against uWebSockets.js. */
import assert from 'node:assert/strict';
import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { test } from 'node:test';
import {
  answerTo,
  failureIn,
  type Head,
  newKey,
  readHead,
  upgradeRequest,
} from '../../../src/net/links/transport/upgrade.ts';

/** Undefined if the reader waits for more. */
function headOf(...parts: readonly string[]): Head | null | undefined {
  const socket = new EventEmitter();
  let found: Head | null | undefined;
  readHead(socket as Socket, (head) => (found = head));
  for (const part of parts) socket.emit('data', Buffer.from(part, 'latin1'));
  return found;
}

test('a request is understood wherever it is cut, and what follows it is kept', () => {
  const key = newKey();
  const request = upgradeRequest('host:1', key);
  for (let cut = 1; cut < request.length; cut++) {
    const head = headOf(request.slice(0, cut), `${request.slice(cut)}\x82\x00`)!;
    assert.deepEqual([...head.rest], [0x82, 0]);
    const answer = headOf(answerTo(head).text)!;
    assert.equal(failureIn(answer, key), null);
    assert.notEqual(failureIn(answer, newKey()), null);
  }
});

test('what is no HTTP, or never ends, is refused without waiting', () => {
  assert.equal(headOf('GET / HT'), undefined);
  for (const parts of [['\x16\x03\x01'], ['*1\r\n'], ['GET', '\0'], ['GET /', ...Array(17).fill('a'.repeat(1024))]])
    assert.equal(headOf(...parts), null);
});
