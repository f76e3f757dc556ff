/** Tests how `bench` measures the latency from a write to a reader that follows the log, on a real journal. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { Reader } from '../../../src/tools/bench/reader.ts';
import { journalSubject } from '../../../src/tools/bench/subjects/journal.ts';
import type { Follow } from '../../../src/tools/load/subject.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

const folder = temporaryDirectory();

const CALLS = { batch: 3, blockSize: 64, compressibility: 0 };
const MINUTE_MILLIS = 60_000;

/** Makes two calls to a journal. The first is due before the measurement begins, and the second is a minute late. */
async function measureTwoCalls(change: (follow: Follow) => Follow) {
  const subject = await journalSubject({ parentDirectory: folder, allowBuffered: true, verify: false });
  const reader = new Reader(change(subject.follow!));
  try {
    const call = reader.watch(subject.target(CALLS), CALLS).caller();
    const now = performance.now();
    reader.start(now - 2 * MINUTE_MILLIS);
    await call(0, now - 5 * MINUTE_MILLIS);
    await call(CALLS.batch, now - MINUTE_MILLIS);
    return await reader.finish(new AbortController().signal);
  } finally {
    await reader.close();
    await subject.close();
  }
}

test("a reader's latency counts from when a call was due, and excludes the warm-up", async () => {
  const { latencyMicros, unseen, error } = await measureTwoCalls((follow) => follow);
  assert.deepEqual([unseen, error, Math.round(latencyMicros.max / 1000 / MINUTE_MILLIS)], [0, null, 1]);
});

test('a reader that fails before the last entry of a call has not seen that call', async () => {
  const { unseen, error } = await measureTwoCalls(
    (follow) =>
      async function* (signal) {
        let count = 0;
        for await (const entry of follow(signal)) {
          yield entry;
          if (++count === 2 * CALLS.batch - 1) throw new ScriptoriumError('RANGE_GONE', 'the next entry was dropped');
        }
      },
  );
  assert.deepEqual([unseen, error], [1, 'RANGE_GONE']);
});
