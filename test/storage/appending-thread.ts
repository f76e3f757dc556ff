/** A worker thread that appends to the given journal until it is terminated, and posts the last durable index. */
import { parentPort, workerData } from 'node:worker_threads';
import { makeBatch, TestJournal } from './temporary.ts';

const opened = await TestJournal.open(workerData as string);
for (let index = opened.journal.sublog(0).tail.index + 1; ; index++) {
  const writeSequence = opened.journal.append(makeBatch({ firstIndex: index, entryBytes: 2000 }));
  void opened.journal.read(0, 1, 1 << 20).catch(() => {});
  if (index % 16 !== 0) continue;
  await opened.durable(writeSequence);
  parentPort?.postMessage(index);
}
