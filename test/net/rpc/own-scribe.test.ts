/** Tests when a worker gives up on the scribe in its own thread, and so reads over the network. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { systemClock } from '../../../src/base/clock.ts';
import { OwnScribeReader } from '../../../src/net/rpc/own-scribe.ts';

test('a read is given up if the own scribe is absent, fails or is slow, and none waits behind a slow one', async (context) => {
  const timers = context.mock.method(systemClock, 'setTimer', () => () => {}).mock;
  const pending: { resolve(): void; reject(): void }[] = [];
  const scribe = {
    key: 'scribe:a',
    takes: () => false,
    read: () => new Promise<void>((resolve, reject) => pending.push({ resolve, reject })),
  } as const;
  const reader = new OwnScribeReader(() => scribe);
  const read = (from = reader) => from.read([{ dataBlob: 1, offset: 0, length: 1 }], Buffer.alloc(1));
  assert.equal(await read(new OwnScribeReader(undefined)), false);

  const reads = [read(), read(), read()];
  pending[0]!.resolve();
  pending[1]!.reject();
  timers.calls[2]!.arguments[1]!();
  assert.deepEqual(await Promise.all([...reads, read()]), [true, false, false, false]);
  assert.equal(pending.length, 3);

  pending[2]!.resolve();
  await turn();
  const later = read();
  pending[3]!.resolve();
  assert.equal(await later, true);
});
