/** A watchdog barks at a standstill, and at nothing else. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Watchdog } from '../../../src/node/machine/watchdog.ts';

const SOON = 2;

/** How often it looked before it barked at work that stands still from its `steps`-th look on. */
const polls = (steps: number): Promise<number> =>
  new Promise((resolve) => {
    const awake = setInterval(() => undefined, 1000); // a watchdog alone keeps no process alive
    let polled = 0;
    const place = (): string => `${Math.min(polled++, steps)}`;
    const watchdog = new Watchdog(SOON, place, () => {
      clearInterval(awake);
      resolve(polled);
    });
    watchdog.progress(true);
  });

test('M03: a standstill is noticed at the third look, and a run that gets on is left alone however long it takes', async () => {
  assert.equal(await polls(0), 3);
  assert.equal(await polls(50), 53);
});
