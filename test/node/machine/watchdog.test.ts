/** Tests the watchdog, which detects a state machine that makes no progress. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Watchdog } from '../../../src/node/machine/watchdog.ts';

const SOON = 2;

/** Returns how often the watchdog polled before it fired, for work that stops after `steps` polls. */
const polls = (steps: number, timeLimits = 1): Promise<number> =>
  new Promise((resolve) => {
    const awake = setInterval(() => undefined, 1000); // a watchdog alone keeps no process alive
    let polled = 0;
    const place = (): string => `${Math.min(polled++, steps)}`;
    const expired = (): void => {
      clearInterval(awake);
      resolve(polled);
    };
    const watchdog = new Watchdog(SOON, place, expired, () => timeLimits);
    watchdog.progress(true);
  });

test('M03: the watchdog fires at the third poll of work that makes no progress', async () => {
  assert.equal(await polls(0), 3);
});

test('M03: a step with several time limits gets that much longer, and is then stopped too', async () => {
  assert.equal(await polls(0, 4), 9);
});

test('M03: the watchdog does not fire for as long as the work makes progress', async () => {
  assert.equal(await polls(50), 53);
});
