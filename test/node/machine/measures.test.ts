/** Tests what the state machine's thread measures: the memory that the state needs, and the state hashes. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { MachineHost, MachineHostOptions } from '../../../src/node/machine/host.ts';
import type { MachineBatch } from '../../../src/node/machine/tasks.ts';
import { batch as batchOf, startHost } from './hosts.ts';

const HEAP_MEBIBYTES = 40;
const TEXT = Buffer.alloc(64 * 1024, 'x').toString();

async function start(options: Partial<MachineHostOptions> = {}): Promise<MachineHost> {
  return await startHost({ module: new URL('./machines/keeper.js', import.meta.url), ...options });
}

function batch(firstIndex: number, timestampMillis: number, ...commands: string[]): MachineBatch {
  return { ...batchOf(firstIndex, ...commands), timestampMillis, wantsResults: false };
}

test('M15: neither garbage nor removed data counts as memory that the state needs', async () => {
  const host = await start({ resourceLimits: { maxOldGenerationSizeMb: HEAP_MEBIBYTES } });
  const share = (): number => host.memory?.share ?? 0;
  let index = 1;
  const apply = async (...commands: string[]): Promise<void> => {
    await host.apply([batch(index, 1, ...commands)]);
    index += commands.length;
  };
  const texts = Array<string>(50).fill(TEXT); // 3 MiB
  for (let round = 1; round <= 25; round++) await apply(...texts, 'drop');
  assert.ok(share() > 0 && share() < 1 / 2, `${share()} of the heap is needed, as it says`);

  while (share() < 3 / 4) await apply(TEXT);
  assert.equal(host.memory?.limitBytes, HEAP_MEBIBYTES * 1024 * 1024);
  await apply('drop');
  await host.collectGarbage();
  assert.ok(share() < 1 / 2, `${share()} of the heap is needed, as it says`);
});

test('M14: a host computes a state hash exactly at each mark, however the entries are grouped into runs', async () => {
  const mark = (index: number): MachineBatch => ({ ...batch(index, 12_000, ''), section: null, nodeMajor: 24 });
  const log = [batch(1, 10_100, 'a'), mark(2), batch(3, 12_000, 'b', 'c'), mark(5), batch(6, 14_000, 'd')];
  const oneByOne = await start();
  for (const one of log) await oneByOne.apply([one]);
  assert.deepEqual(
    oneByOne.digests.map(({ index, digest }) => [index, digest.replace(/^[\da-f]{8} /, '')]),
    [
      [2, '1 0'],
      [5, '3 0'],
    ],
  );
  const together = await start();
  await together.apply(log);
  assert.deepEqual(together.digests, oneByOne.digests);
});

test("a host forgets the digests of its initial state when the log's first code replaces its own", async () => {
  const host = await start();
  await host.stateHash();
  assert.equal(host.digests.length, 1);
  await host.replace(host.library.own, 1, true);
  assert.deepEqual(host.digests, []);
});
