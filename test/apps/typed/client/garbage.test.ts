/** Tests that answered calls die young, so that they do not fill the heap of the application. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { getHeapSpaceStatistics } from 'node:v8';
import { CommandSender } from '../../../../src/apps/typed/client/command-sender.ts';
import { encodeValue } from '../../../../src/apps/typed/values/index.ts';
import type { LogService } from '../../../../src/node/client/log-service.ts';
import { Entry } from '../../../../src/node/machine/entry.ts';
import shop from './shop.ts';

const BATCH = 100;
const BATCHES = 500;
const oldBytes = (): number => getHeapSpaceStatistics().find((it) => it.space_name === 'old_space')!.space_used_size;

test('after a stall, answered calls still do not reach the old generation', async () => {
  const machine = shop(undefined);
  const results = new Map<number, Uint8Array>();
  const service: Pick<LogService, 'propose' | 'read'> = {
    // Commands of equal length have equally many calls, so the machine need not run them again.
    async propose(command) {
      if (!results.has(command.length))
        results.set(command.length, Uint8Array.from(machine.apply(command, new Entry(1, 1, 1000)) as Uint8Array));
      return { index: 1, result: results.get(command.length)! };
    },
    read: async (query) => new Uint8Array(machine.read(query)),
  };
  const sender = new CommandSender(service as LogService);
  const call = { name: 'tick', key: '', input: encodeValue(undefined, 'input') };
  const options = {};
  const send = (length: number) => Promise.all(Array.from({ length }, () => sender.send(call, options)));
  await send(100_000);
  // The calls of the stall itself are promoted, and the last of them only by the next two collections.
  for (let count = 0; count < BATCHES; count++) await send(BATCH);
  let grown = 0;
  for (let count = 0; count < BATCHES; count++) {
    const before = oldBytes();
    await send(BATCH);
    grown += Math.max(0, oldBytes() - before);
  }
  const perCall = grown / (BATCH * BATCHES);
  assert.ok(perCall < 100, `each call left ${perCall} bytes in the old generation`);
});
