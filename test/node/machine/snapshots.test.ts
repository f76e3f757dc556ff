/** Tests taking a snapshot from one `MachineHost` and restoring it in another, including every way that can fail. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isScriptoriumError } from '../../../src/base/errors.ts';
import { CrashHistory } from '../../../src/node/machine/crash-history.ts';
import type { MachineHost } from '../../../src/node/machine/host.ts';
import { BLOCK_BYTES } from '../../../src/wire/snapshot-format.ts';
import { batch, read, startHost } from './hosts.ts';

const DEADLINE_MILLIS = 600;
const machine = (name: string): URL => new URL(`./machines/${name}.js`, import.meta.url);

async function start(crashes?: CrashHistory): Promise<MachineHost> {
  const options = { module: machine('hoarder'), runDeadlineMillis: DEADLINE_MILLIS };
  return await startHost(options, crashes);
}

async function apply(host: MachineHost, ...commands: string[]): Promise<void> {
  await host.apply([{ ...batch(host.appliedIndex + 1, ...commands), timestampMillis: 1000, wantsResults: false }]);
}

async function snapshotOf(host: MachineHost): Promise<Uint8Array[]> {
  const blocks: Uint8Array[] = [];
  for await (const block of host.snapshot()) blocks.push(block);
  return blocks;
}

async function* each(blocks: readonly Uint8Array[]): AsyncGenerator<Uint8Array, void> {
  for (const block of blocks) yield new Uint8Array(block); // `restore` takes over their memory
}

const failed = (message: RegExp) => ({ code: 'STATE_MACHINE_FAILED', message });

test('a restored state machine has the same state as the original, and continues in the same way', async () => {
  const one = await start();
  const other = await start();
  assert.equal(one.canSnapshot, true);
  await apply(one, 'a', `fill 3 ${2 * BLOCK_BYTES + 5}`, 'fill 1000 300', 'b');
  const blocks: Uint8Array[] = [];
  const before = await read(one);
  for await (const block of one.snapshot()) {
    blocks.push(block);
    assert.equal(await read(one), before, 'queries are answered meanwhile');
  }
  assert.equal(blocks.length, 8);
  const restored = other.restore(one.appliedIndex, each(blocks));
  const answer = read(other);
  await restored;
  assert.equal(await answer, before);
  assert.equal(other.appliedIndex, 4);
  for (const host of [one, other]) await apply(host, 'c');
  assert.equal(await read(other), await read(one));
  assert.deepEqual(await snapshotOf(other), await snapshotOf(one));
});

test('a snapshot in progress is aborted by an applied entry or by another snapshot', async () => {
  const host = await start();
  await apply(host, 'fill 5 300000');
  const first = host.snapshot();
  const second = host.snapshot();
  const third = host.snapshot();
  const isEnded = async (blocks: AsyncGenerator<Uint8Array, void>): Promise<void> => {
    await blocks.next(); // The thread had already produced this block.
    await assert.rejects(blocks.next(), failed(/a later call/));
  };
  await first.next();
  await second.next();
  await isEnded(first);
  await apply(host, 'a');
  await isEnded(second);
  let count = 0;
  for await (const _ of third) count++;
  assert.equal(count, 6);
});

test('an abandoned snapshot is closed before the next command or snapshot', async () => {
  const host = await startHost({ module: machine('cursor') });
  await host.snapshot().next();
  await host.snapshot().next();
  await apply(host, 'a');
  assert.equal(await read(host), '1');
});

test('a state machine keeps running after it throws in `snapshot`', async () => {
  const one = await start();
  await apply(one, 'throw in snapshot');
  await assert.rejects(snapshotOf(one), failed(/failed to make a snapshot: no snapshot today/));
  await apply(one, 'a');
});

test('a state machine dies if it throws in `restore`', async () => {
  const other = await start();
  await apply(other, 'throw in restore');
  const blocks = await snapshotOf(other);
  const third = await start();
  await assert.rejects(third.restore(1, each(blocks)), failed(/died in restore: no restore today/));
});

test("a restore fails with the error of its block source, which does not count as the machine's crash", async () => {
  const crashes = new CrashHistory();
  const one = await start();
  await apply(one, 'fill 5 300000');
  const blocks = await snapshotOf(one);
  const error = new Error('the scribe is gone');
  for (let sent = 0; sent < 4; sent++) {
    const source = async function* () {
      yield* each(blocks.slice(0, sent));
      throw error;
    };
    await assert.rejects((await start(crashes)).restore(1, source()), error);
  }
  assert.equal(crashes.areInVain, false);
});

test('a restore refuses damaged, missing and surplus blocks', async () => {
  const one = await start();
  const other = await start();
  await apply(one, 'fill 5 300000');
  const blocks = await snapshotOf(one);
  const damaged = blocks.map((block) => new Uint8Array(block));
  damaged[3]![7]! ^= 1;
  for (const wrong of [damaged, blocks.slice(0, -1), [...blocks, ...blocks]])
    await assert.rejects((await start()).restore(1, each(wrong)), failed(/the snapshot is damaged/));
  await other.restore(1, each(blocks));
});

test('M05 a snapshot fails if the thread dies during it', async () => {
  const one = await start();
  await apply(one, 'fill 2 300000', 'exit in snapshot');
  await assert.rejects(snapshotOf(one), failed(/exited with code 7/));
});

test('M05 a restore fails, and closes its block source, if the thread dies during it', async () => {
  const other = await start();
  const third = await start();
  await apply(third, 'fill 2 300000', 'exit in restore', 'fill 9 300000');
  let isEnded = false;
  const source = async function* () {
    try {
      yield* await snapshotOf(third);
    } finally {
      isEnded = true;
    }
  };
  await assert.rejects(other.restore(1, source()), failed(/exited with code 7/));
  while (!isEnded) await new Promise(setImmediate);
});

test('M03 the deadline applies to each block of a snapshot or restore, and not to the whole', async () => {
  const snapshotAndRestore = async (...commands: string[]): Promise<void> => {
    const host = await start();
    await apply(host, ...commands);
    const blocks = await snapshotOf(host);
    await (await start()).restore(1, each(blocks));
  };
  const isStuck = (error: unknown): boolean => isScriptoriumError(error) && /no progress/.test(error.message);
  const block = `fill 1 ${BLOCK_BYTES}`;
  const checks = ['snapshot', 'restore'].map(async (place) => {
    await snapshotAndRestore(
      ...Array<string[]>(10)
        .fill([block, `sleep in ${place}`])
        .flat(),
    );
    await assert.rejects(snapshotAndRestore(block, `loop in ${place}`), isStuck);
  });
  await Promise.all(checks);
});
