/** Replaces real time for code that measures, so that a stall of the host cannot change what the code finds. */
import { syncBuiltinESMExports } from 'node:module';
import { mock } from 'node:test';
import { setImmediate } from 'node:timers/promises';

/** Calls `run` while timers and `performance.now()` advance by one millisecond in each turn of the event loop. */
export async function inVirtualTime<T>(run: () => Promise<T>): Promise<T> {
  const { now } = performance;
  let millis = 0;
  let isOver = false;
  // `mock.method` would keep a record of every call, and a load reads the time for each of its answers.
  performance.now = () => millis;
  mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
  syncBuiltinESMExports(); // so that the replacement reaches names imported from node:timers/promises
  const advancing = (async () => {
    while (!isOver) {
      await setImmediate();
      millis += 1;
      mock.timers.tick(1);
    }
  })();
  try {
    return await run();
  } finally {
    isOver = true;
    await advancing;
    mock.timers.reset();
    syncBuiltinESMExports();
    performance.now = now;
  }
}
