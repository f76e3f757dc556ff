/**
 * A worker thread that waits in the middle of a call to the addon until it is terminated. The addon reads the property
 * `field` of the call's argument, and the getter of that property never returns.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { addon } from '../../src/base/addon/addon.ts';
import { IDENTITY, makeBatch, SEGMENT_BYTES, TestJournal } from './temporary.ts';

export interface Interruption {
  readonly call: 'format' | 'apply';
  readonly field: string;
  readonly directory: string;
}

const { call, field, directory } = workerData as Interruption;

function interrupted<Argument extends object>(argument: Argument): Argument {
  return Object.defineProperty(argument, field, {
    get() {
      parentPort?.postMessage('waiting');
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    },
  });
}

if (call === 'format') {
  await addon().format(interrupted({ directory, ...IDENTITY, segmentBytes: SEGMENT_BYTES, genesis: [] }));
} else {
  const { journal } = await TestJournal.open(directory, { isExtended: true });
  journal.apply(interrupted({ sublog: 0, batch: makeBatch({ firstIndex: 1 }) }));
}
