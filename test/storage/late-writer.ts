/**
 * A program that appends large entries to the log given to it from several callers, printing the index and the content's
 * first bytes of each that was acknowledged, until it is killed.
 */
import { randomBytes } from 'node:crypto';
import { DurableLog } from '../../src/journal.ts';

const CALLERS = 24;
const ENTRY_BYTES = 256 * 1024;

const [directory] = process.argv.slice(2) as [string];
const log = await DurableLog.open({ directory });
const caller = async (): Promise<never> => {
  const entry = new Uint8Array(ENTRY_BYTES);
  for (;;) {
    const name = randomBytes(8);
    entry.set(name);
    process.stdout.write(`${await log.append(entry)} ${name.toString('hex')}\n`);
  }
};
await Promise.all(Array.from({ length: CALLERS }, caller));
