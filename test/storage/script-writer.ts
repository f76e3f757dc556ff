/**
 * Runs the script of log-script.ts in log 2 of the given directory until it is killed, and prints each acknowledged
 * step.
 */
import { DurableLog } from '../../src/journal.ts';
import { LogScript } from './log-script.ts';
import { SEGMENT_BYTES } from './temporary.ts';

const log = await DurableLog.open({ directory: process.argv[2]!, create: true, segmentBytes: SEGMENT_BYTES });
for (const script = new LogScript(); ; ) console.log(await script.step(log.sublog(2)));
