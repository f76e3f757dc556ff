/** Tests that printing cannot change what a command computes, however `console` was patched. */
import assert from 'node:assert/strict';
import crypto from 'node:crypto';
import { test } from 'node:test';
import { MACHINE_RUNTIME } from '../../../../src/apps/typed/runtime/bundle.ts';
import { refusalCount, whileLoading, within } from '../../../../src/apps/typed/runtime/determinism.ts';
import { Entry } from '../../../../src/node/machine/entry.ts';
import { Counter } from '../keys/counter.ts';

let calls = 0;
const draw = (): unknown => [calls++, Math.random()];

/** Runs `print` in a command, and returns the command's next random number. */
const drawnAfter = (print: () => unknown): number =>
  within(new Entry(7, 1, 1000), () => {
    print();
    return Math.random();
  });
const UNDISTURBED = new Entry(7, 1, 1000).random();

/** What a library may do while the machine's module loads. */
const PATCHES: Record<string, () => unknown> = {
  'an assignment that calls the earlier method': () => {
    const earlier = console.groupEnd;
    console.log = () => [draw(), earlier()];
  },
  'a new definition of the method': () => Object.defineProperty(console, 'log', { value: draw }),
  'a new console': () => Object.assign(globalThis, { console: { ...console, log: draw } }),
};

for (const [name, patch] of Object.entries(PATCHES))
  test(`console.log draws none of a command's random numbers after ${name}`, async () => {
    await whileLoading('', async () => patch(), 5);
    calls = 0;
    assert.equal(
      drawnAfter(() => console.log()),
      UNDISTURBED,
    );
    assert.equal(calls, 1);
  });

test('a method that a command patches draws none of its random numbers either', async () => {
  await whileLoading('', async () => {}, 5);
  assert.equal(
    drawnAfter(() => Object.assign(console, { info: draw }).info()),
    UNDISTURBED,
  );
});

test('a patched method that the guards refuse does not fail the command', async () => {
  await whileLoading('', async () => Object.assign(console, { warn: () => crypto.randomUUID() }), 5);
  const before = refusalCount();
  assert.equal(
    drawnAfter(() => console.warn()),
    UNDISTURBED,
  );
  assert.equal(refusalCount(), before);
});

test('in a bundle of runtime 4, a patched method draws from the entry as it always did', async () => {
  await whileLoading('', async () => Object.assign(console, { log: draw }), 4);
  assert.notEqual(
    drawnAfter(() => console.log()),
    UNDISTURBED,
  );
});

test('a bundle of runtime 4 that restores a state of runtime 5 is shielded from then on', async () => {
  const state = await Counter.ofRuntime(5);
  await MACHINE_RUNTIME.load('// typed runtime 4\n', async () => Object.assign(console, { log: draw }));
  const { log } = console;
  assert.notEqual(drawnAfter(log), UNDISTURBED);
  new Counter({}, state);
  assert.equal(drawnAfter(log), UNDISTURBED);
});
