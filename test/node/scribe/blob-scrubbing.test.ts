/** Tests, on a fake clock, how long a scribe pauses between the passes in which it checks its blobs for damage. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Alarms } from '../../../src/base/alarms/alarms.ts';
import { systemClock } from '../../../src/base/clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { BlobRepair } from '../../../src/node/scribe/blobs/repair.ts';

/** Returns the pause after a pass over one blob, whose reads take these times. */
async function pauseAfter(context: TestContext, readMillis: readonly number[]): Promise<number> {
  let now = 0;
  context.mock.method(systemClock, 'now', () => now);
  const timers = context.mock.method(systemClock, 'setTimer', () => () => {});
  async function verify(_id: unknown, throttle: (bytes: number) => Promise<unknown>): Promise<void> {
    for (const millis of readMillis) {
      now += millis;
      await throttle(1);
    }
  }
  const repair = new BlobRepair({
    options: { alarms: new Alarms(silentLogger), logStart: () => 0 },
    scanner: { scanned: 0 },
    labels: { all: [{ id: 'blob' }], chunks: [] },
    files: { dataBlobs: [], verify, folder: { scrub: async () => {} } },
  } as never);
  await setImmediate();
  repair.stop();
  return timers.mock.calls.at(-1)!.arguments[0]!;
}

test('the scrubber pauses a hundred times as long as its last pass took', async (context) => {
  assert.equal(await pauseAfter(context, Array(1000).fill(10)), 2000 + 100 * 10_000);
});

test("one stalled read does not delay the scrubber's next pass by minutes", async (context) => {
  assert.equal(Math.round(await pauseAfter(context, [10_000])), 12_000);
});

test('the pauses grow to a minute while the log stands still, and are short again once it has grown', async (context) => {
  context.mock.method(systemClock, 'now', () => 0);
  const timers = context.mock.method(systemClock, 'setTimer', () => () => {});
  const scanner = { scanned: 0 };
  const repair = new BlobRepair({
    options: { alarms: new Alarms(silentLogger), logStart: () => 0 },
    scanner,
    labels: { all: [], chunks: [] },
    files: { dataBlobs: [], folder: { scrub: async () => {} } },
  } as never);
  const seconds: number[] = [];
  for (const scanned of [0, 0, 0, 0, 0, 0, 1, 1]) {
    await setImmediate();
    const [millis, nextPass] = timers.mock.calls.at(-1)!.arguments;
    seconds.push(millis! / 1000);
    scanner.scanned = scanned;
    nextPass!();
  }
  repair.stop();
  assert.deepEqual(seconds, [2, 4, 8, 16, 32, 60, 60, 2]);
});
