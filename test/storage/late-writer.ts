/**
 * A program that appends large entries to the given log from several callers until it is killed. It prints the index
 * and the first bytes of each acknowledged entry.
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
