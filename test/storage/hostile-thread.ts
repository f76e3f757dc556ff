/**
 * A worker thread that opens the given journal and ends in the middle of its work. `end` chooses how: by process.exit,
 * by an uncaught exception, or by reaching the end of its code without awaiting the close.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { makeBatch, TestJournal } from './temporary.ts';

const { directory, end } = workerData as { directory: string; end: 'exit' | 'throw' | 'leave' };
const opened = await TestJournal.open(directory);
let index = opened.journal.sublog(0).tail.index;
let writeSequence = 0;
for (let round = 0; round < 20; round++) {
  for (let count = 0; count < 16; count++) {
    index += 1;
    writeSequence = opened.journal.append(makeBatch({ firstIndex: index, entryBytes: 3000 }));
    void opened.journal.read(0, 1, 1 << 20).catch(() => {});
  }
  if (round % 4 === 0) {
    await opened.durable(writeSequence);
    parentPort?.postMessage(index);
  }
}
// Appends and reads are still in flight here.
if (end === 'leave') void opened.journal.close();
if (end === 'exit') process.exit(0);
if (end === 'throw') throw new Error('on purpose');
