/**
 * `npm run bench -- prepared [ROUNDS]` measures what a new journal gains from segments that it has prepared while it
 * was idle. It appends one batch after the other, from the second segment on, and compares a journal that has rested
 * with one that has not. The journals lie in the system's temporary folder.
 */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pause } from '../src/base/clock.ts';
import { median } from '../src/base/statistics.ts';
import { OfflineJournal } from '../src/ops/operator/offline/offline-journal.ts';
import { Journal } from '../src/storage/journal.ts';
import { encodeBatch } from '../src/wire/batch/batch.ts';
import { EntryWriter } from '../src/wire/batch/entries.ts';
import { inTurn, medianRatio, roundsAsked } from './rounds.ts';
import { timeAwaitedCalls } from './timing.ts';

const KIBIBYTE = 1024;
const SEGMENT_BYTES = 16 * 1024 * KIBIBYTE;
const MEASURED_SEGMENTS = 2;

/** Returns the microseconds of each append. */
async function measure(batchBytes: number, hasRested: boolean): Promise<number[]> {
  const directory = mkdtempSync(join(tmpdir(), 'scriptorium-prepared-'));
  await Journal.format({ directory, identity: { scribeId: 'bench' }, segmentBytes: SEGMENT_BYTES });
  const offline = await OfflineJournal.open(directory, false);
  const { journal } = offline;
  try {
    if (hasRested) {
      // A file is created only when the one before it is filled. So the last of these files need not be waited for.
      journal.prepareWhileIdle(MEASURED_SEGMENTS + 2);
      while (journal.stats().freeSegments <= MEASURED_SEGMENTS) await pause(20);
    }
    const writer = new EntryWriter();
    writer.append(Buffer.alloc(batchBytes, 7));
    const entries = writer.take();
    let firstIndex = 1;
    let bytes: Uint8Array;
    const encodeNext = (): void => {
      const place = { kind: 'command', sublog: 0, term: 1, firstIndex: firstIndex++, timestampMillis: 0 } as const;
      bytes = encodeBatch({ ...place, ...entries }).bytes;
    };
    const append = () => offline.durable(journal.append(bytes));
    while (journal.stats().blockBytes < SEGMENT_BYTES) {
      encodeNext();
      await append();
    }
    // The last append must still fit, or it would start one more segment.
    const appends = Math.floor(0.97 * MEASURED_SEGMENTS * (firstIndex - 1));
    return (await timeAwaitedCalls(appends, append, encodeNext)).map((millis) => 1000 * millis);
  } finally {
    await journal.close();
    rmSync(directory, { recursive: true });
  }
}

const STATISTICS: Record<string, (micros: readonly number[]) => number> = {
  mean: (micros) => micros.reduce((sum, one) => sum + one) / micros.length,
  p99: (micros) => micros.toSorted((one, other) => one - other)[Math.floor(0.99 * micros.length)]!,
};

for (const kibibytes of [15, 127]) {
  const [rested = [], fresh = []] = await inTurn(
    [true, false],
    { rounds: roundsAsked(5), alternates: true },
    (hasRested) => measure(kibibytes * KIBIBYTE, hasRested),
  );
  for (const [name, of] of Object.entries(STATISTICS)) {
    const ratio = medianRatio(rested.map(of), fresh.map(of)).toFixed(2);
    const [after, without] = [rested, fresh].map((rounds) => median(rounds.map(of))?.toFixed(0));
    console.log(
      `appends of ${kibibytes} KiB, ${name}: ${after} µs after a rest, ${ratio} × that without (${without} µs)`,
    );
  }
}
