/** A worker thread that starts to open, format and inspect journals, so that a test can terminate it in the middle. */
import { parentPort, workerData } from 'node:worker_threads';
import { inspectDirectory, Journal } from '../../src/storage/journal.ts';
import { IDENTITY, SEGMENT_BYTES, TestJournal } from './temporary.ts';

const { directory, fresh } = workerData as { directory: string; fresh: string };
void TestJournal.open(directory).catch(() => {});
void Journal.format({ directory: fresh, identity: IDENTITY, segmentBytes: SEGMENT_BYTES }).catch(() => {});
void inspectDirectory(directory).catch(() => {});
parentPort?.postMessage('started');
