/** Snapshots of a state machine in its thread: taken from one host, restored in another. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isScriptoriumError } from '../../../src/base/errors.ts';
import { CrashHistory } from '../../../src/node/machine/crash-history.ts';
import type { MachineHost } from '../../../src/node/machine/host.ts';
import { BLOCK_BYTES } from '../../../src/node/machine/snapshot-format.ts';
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

test('a restored state machine goes on where the other one was', async () => {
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

test('an entry that is applied while a snapshot is taken ends the snapshot, and so does another snapshot', async () => {
  const host = await start();
  await apply(host, 'fill 5 300000');
  const first = host.snapshot();
  const second = host.snapshot();
  const third = host.snapshot();
  const isEnded = async (blocks: AsyncGenerator<Uint8Array, void>): Promise<void> => {
    await blocks.next(); // was made before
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

test('a snapshot that is given up is closed before the next command or snapshot', async () => {
  const host = await startHost({ module: machine('cursor') });
  await host.snapshot().next();
  await host.snapshot().next();
  await apply(host, 'a');
  assert.equal(await read(host), '1');
});

test('a state machine that throws in `snapshot` goes on with its state; one that throws in `restore` ends', async () => {
  const one = await start();
  const other = await start();
  await apply(one, 'throw in snapshot');
  await assert.rejects(snapshotOf(one), failed(/gave no snapshot: no snapshot today/));
  await apply(one, 'a');
  await apply(other, 'throw in restore');
  const blocks = await snapshotOf(other);
  const third = await start();
  await assert.rejects(third.restore(1, each(blocks)), failed(/died in restore: no restore today/));
});

test('blocks that cannot be read end the thread, and their error comes back; that is no fault of the state machine', async () => {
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

test('damaged, missing and surplus blocks are refused', async () => {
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

test('M05 the death of the thread ends both calls, and a source is not read any further', async () => {
  const one = await start();
  const other = await start();
  await apply(one, 'fill 2 300000', 'exit in snapshot');
  await assert.rejects(snapshotOf(one), failed(/exited with code 7/));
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

test('M03 a snapshot may take longer than the deadline, but none of its blocks', async () => {
  const transferLeadership = async (...commands: string[]): Promise<void> => {
    const host = await start();
    await apply(host, ...commands);
    const blocks = await snapshotOf(host);
    await (await start()).restore(1, each(blocks));
  };
  const isStuck = (error: unknown): boolean => isScriptoriumError(error) && /no progress/.test(error.message);
  const block = `fill 1 ${BLOCK_BYTES}`;
  const checks = ['snapshot', 'restore'].map(async (place) => {
    await transferLeadership(
      ...Array<string[]>(10)
        .fill([block, `sleep in ${place}`])
        .flat(),
    );
    await assert.rejects(transferLeadership(block, `loop in ${place}`), isStuck);
  });
  await Promise.all(checks);
});
