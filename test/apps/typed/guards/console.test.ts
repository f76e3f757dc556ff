/** Tests that printing cannot change what a command computes, however `console` was patched. */
import assert from 'node:assert/strict';
import crypto from 'node:crypto';
import { test } from 'node:test';
import { refusalCount, whileLoading, within } from '../../../../src/apps/typed/runtime/determinism.ts';
import { Entry } from '../../../../src/node/machine/entry.ts';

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
    await whileLoading('', async () => patch());
    calls = 0;
    assert.equal(
      drawnAfter(() => console.log()),
      UNDISTURBED,
    );
    assert.equal(calls, 1);
  });

test('a method that a command patches draws none of its random numbers either', async () => {
  await whileLoading('', async () => {});
  assert.equal(
    drawnAfter(() => Object.assign(console, { info: draw }).info()),
    UNDISTURBED,
  );
});

test('a patched method that the guards refuse does not fail the command', async () => {
  await whileLoading('', async () => Object.assign(console, { warn: () => crypto.randomUUID() }));
  const before = refusalCount();
  assert.equal(
    drawnAfter(() => console.warn()),
    UNDISTURBED,
  );
  assert.equal(refusalCount(), before);
});
