/**
 * Appends to the log given to it, first small entries one after the other and then from several callers, and puts each index it
 * was told, with how its entry begins, among the marks the moment it is told. Ends when so many were acknowledged.
 * Beside the callers, log 2 goes through values, cuts and snapshots, and each step is marked too. These soon fill the small
 * first segment, so that cuts also meet reserved space and zeros on their way.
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
await Promise.all([runScript(), ...Array.from({ length: CALLERS }, (_, number) => caller(number))]);
process.stdout.write(`${log.stats().writeMode}\n`);
await log.close();
