/** Tests that a client of the Sentinel port cannot block the event loop. A stream stands in for the socket. */
import assert from 'node:assert/strict';
import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SentinelConnection } from '../../src/sentinel/connection.ts';
import type { Sentinel } from '../../src/sentinel/sentinel.ts';

test('a flood of blank lines at the Sentinel port does not block the event loop', async () => {
  const socket = Readable.from(Array<Buffer>(50).fill(Buffer.alloc(1000, '\n')));
  new SentinelConnection(socket as Socket, new EventEmitter() as Sentinel);
  let turns = 0;
  for (; !socket.destroyed; turns++) await setImmediate();
  assert.ok(turns >= 40, `${turns} turns`);
});
