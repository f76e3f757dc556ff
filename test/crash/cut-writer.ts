/**
 * The writing process of power-cut.test.ts. It appends small entries one at a time, and then entries of mixed sizes
 * from several concurrent callers, until ENTRIES are acknowledged. After each acknowledgement it writes a mark with the
 * entry's index and prefix to the file MARKS.
 *
 * Meanwhile sublog 2 runs a script of values, truncations, fences and snapshots, and each step gets a mark too. The
 * snapshots soon fill the small first segment, so that power cuts also hit reserved space and zeros that are being
 * written. Sublog 3 is acquired again and again. Each of its writers appends a pair of entries, and drops the first
 * entry before the pair is durable.
 *
 *   node cut-writer.js DIRECTORY MARKS ENTRIES
 */
import { openSync, writeSync } from 'node:fs';
import { DurableLog } from '../../src/journal.ts';
import { LogScript } from '../storage/log-script.ts';
import { SEGMENT_BYTES } from '../storage/temporary.ts';
import { LONE_ENTRIES, SMALL_BYTES } from './recorded-cuts.ts';

const [directory, marksPath, entries] = process.argv.slice(2) as [string, string, string];
const CALLERS = 3;
const LARGE_BYTES = 9000;

const marks = openSync(marksPath, 'w');
const log = await DurableLog.open({ directory, create: true, segmentBytes: SEGMENT_BYTES });
let acknowledged = 0;
const append = async (begin: string, bytes: number): Promise<void> => {
  const index = await log.append(Buffer.from(begin.padEnd(bytes, 'x')));
  acknowledged += 1;
  writeSync(marks, `${index} ${begin}`);
};
for (let round = 0; round < LONE_ENTRIES; round += 1) await append(`alone/${round}/`, SMALL_BYTES);
const caller = async (number: number): Promise<void> => {
  for (let round = 0; acknowledged < Number(entries); round += 1)
    await append(`${number}/${round}/`, round % 5 === number ? LARGE_BYTES : SMALL_BYTES);
};
const runScript = async (): Promise<void> => {
  for (const script = new LogScript(); acknowledged < Number(entries); )
    writeSync(marks, `step ${await script.step(log.sublog(2))}`);
};
const writePairs = async (): Promise<void> => {
  const queue = log.sublog(3);
  for (let index = 1; acknowledged < Number(entries); index += 2) {
    const pair = [index, index + 1].map((each) => Buffer.from(String(each)));
    const fence = await queue.acquire();
    writeSync(marks, `fence ${fence}`);
    await Promise.all([queue.appendBatch(pair, { fence }), queue.truncatePrefix(index, { fence })]);
    writeSync(marks, `pair ${index}`);
  }
};
await Promise.all([runScript(), writePairs(), ...Array.from({ length: CALLERS }, (_, number) => caller(number))]);
process.stdout.write(`${log.stats().writeMode}\n`);
await log.close();
