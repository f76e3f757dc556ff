/**
 * `npm run bench -- micro`: times the code that runs for every batch or entry: checksums, encoding, decoding, and the
 * promises of appends. Use it to find out why a larger benchmark changed; alone, these measurements mean little.
 */
import { Bench } from 'tinybench';
import { crc32c } from '../src/base/addon/addon.ts';
import { PendingAppends } from '../src/storage/tick-commit.ts';
import { decodeBatch, encodeBatch } from '../src/wire/batch/batch.ts';
import { BatchCursor } from '../src/wire/batch/batch-cursor.ts';
import { BatchStage } from '../src/wire/batch/batch-stage.ts';
import { EntryWriter } from '../src/wire/batch/entries.ts';

const COUNT = 1000;
const entry = Buffer.alloc(128, 'entry ');
const place = { kind: 'command', term: 1, firstIndex: 1, timestampMillis: 0 } as const;
const stage = new BatchStage();
const writer = new EntryWriter();
const pending = new PendingAppends();
const owner = { durableThrough: () => {}, refused: () => {} };
let last = 0;

function fillStage(): void {
  stage.clear();
  stage.begin(0, 1, 1);
  for (let at = 0; at < COUNT; at += 1) stage.add(entry);
  stage.close();
}

function encode(): Uint8Array {
  for (let at = 0; at < COUNT; at += 1) writer.append(entry);
  const { count, section } = writer.take();
  return encodeBatch({ ...place, count, section }).bytes;
}

const batch = encode();
const small = Buffer.alloc(52);

const bench = new Bench({ time: 500 })
  .add('crc32c of 52 bytes', () => void crc32c(small))
  .add('crc32c of 128 KiB', () => void crc32c(batch))
  .add(`stage ${COUNT} entries of 128 B`, () => fillStage())
  .add(`encode ${COUNT} entries of 128 B as a leader does`, () => void encode())
  .add(`decode and check ${COUNT} entries`, () => void decodeBatch(batch))
  .add(`walk ${COUNT} entries`, () => {
    const cursor = new BatchCursor(batch);
    while (cursor.next());
  })
  .add(`${COUNT} promises of appends, resolved`, () => {
    for (let at = 0; at < COUNT; at += 1) void new Promise<number>((resolve) => pending.add(owner, ++last, 1, resolve));
    pending.resolveBefore(pending.place);
  });

await bench.run();
console.table(bench.table());
