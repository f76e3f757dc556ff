/**
 * A program that repeatedly opens copies of a journal with a torn tail. Compaction then writes while the journal is
 * still being opened. The program exits with 0 if `onDurable` reported that write each time, and only after `open`
 * resolved.
 */
import assert from 'node:assert/strict';
import { closeSync, cpSync, openSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { Journal } from '../../src/storage/journal.ts';
import { IDENTITY, makeBatch, SEGMENT_BYTES, TestJournal } from './temporary.ts';

const ROUNDS = 30;
const [torn, directory] = ['torn', 'copy'].map((name) => join(process.argv[2]!, name)) as [string, string];
const allowBuffered = true;

// After a torn write the journal goes on in a new segment. Two nearly empty ones are worth compacting.
await Journal.format({ directory: torn, identity: IDENTITY, segmentBytes: SEGMENT_BYTES, allowBuffered });
for (const number of [1, 2]) {
  const opened = await TestJournal.open(torn, { allowBuffered });
  await opened.durable(opened.journal.append(makeBatch({ firstIndex: number })));
  await opened.journal.close();
  const file = openSync(join(torn, `segment-000000000000000${number}.log`), 'r+');
  writeSync(file, Uint8Array.of(1), 0, 1, SEGMENT_BYTES / 8);
  closeSync(file);
}

const alive = setInterval(() => {}, 60_000); // an idle journal lets the process end
for (let round = 0; round < ROUNDS; round++) {
  rmSync(directory, { recursive: true, force: true });
  cpSync(torn, directory, { recursive: true });
  let journal: Journal | null = null;
  let onDurable = (): void => {};
  const wasOpen = new Promise((resolve) => {
    onDurable = () => resolve(journal !== null);
  });
  journal = await Journal.open({ directory, allowBuffered, onDurable, onFailure: assert.ifError });
  assert.ok(await wasOpen);
  await journal.close();
}
clearInterval(alive);
