/**
 * `npm run bench -- hand-over [ROUNDS]` measures what it costs to have a batch applied in the state machine's thread. The
 * baseline is a bare thread that waits in its event loop, is sent the same bytes in a transferred buffer, and answers with
 * such a buffer. Each result is a ratio to that baseline. The last lines compare copies into shared memory with an
 * ordinary copy.
 */

import { once } from 'node:events';
import { isMainThread, parentPort, Worker } from 'node:worker_threads';
import { copyInto } from '../src/base/bytes.ts';
import { median } from '../src/base/statistics.ts';
import { MachineHost } from '../src/node/machine/host.ts';
import { EntryWriter } from '../src/wire/batch/entries.ts';
import { emptyResults } from '../src/wire/results.ts';
import { inTurn, medianRatio, roundsAsked } from './rounds.ts';
import { meanMicros, timeAwaitedCalls } from './timing.ts';

const COMMAND = Buffer.alloc(256, 7);
const COMMANDS_PER_BATCH = [1, 64, 500];
const TRIPS_PER_ROUND = 500;
const COPIED_BYTES = 128 * 1024;
/** An offset that is no multiple of eight. A command follows its length, which has four bytes. */
const UNALIGNED = 4;

/** Prints the median time of the subject and of the baseline, and the median of their ratios. */
async function compare(what: string, baseline: () => unknown, subject: () => unknown): Promise<void> {
  const microsOf = async (trip: () => unknown) => meanMicros(await timeAwaitedCalls(TRIPS_PER_ROUND, trip));
  const rounds = { rounds: roundsAsked(15), alternates: true };
  const [base = [], own = []] = await inTurn([baseline, subject], rounds, microsOf);
  const times = `${median(own)!.toFixed(1)} µs beside ${median(base)!.toFixed(1)} µs`;
  console.log(`${what}: ${times}, ${medianRatio(own, base).toFixed(2)} ×`);
}

async function compareRoundTrips(): Promise<void> {
  const host = await MachineHost.start({ module: new URL('../src/tools/load/counter.js', import.meta.url) });
  const bare = new Worker(new URL(import.meta.url));
  let firstIndex = 1;
  for (const count of COMMANDS_PER_BATCH) {
    const writer = new EntryWriter();
    for (let added = 0; added < count; added++) writer.append(COMMAND);
    const { section } = writer.take();
    const throughBareThread = (): Promise<unknown> => {
      const { buffer } = new Uint8Array(section);
      bare.postMessage([buffer, emptyResults(count).length], [buffer]);
      return once(bare, 'message');
    };
    const throughHost = (): Promise<unknown> => {
      const applied = host.apply([{ firstIndex, term: 1, timestampMillis: 1, count, section, wantsResults: true }]);
      firstIndex += count;
      return applied;
    };
    await compare(`a batch of ${count}`, throughBareThread, throughHost);
  }
  await Promise.all([host.stop(), bare.terminate()]);
}

async function compareCopies(): Promise<void> {
  const source = Buffer.alloc(COPIED_BYTES, 7);
  const own = Buffer.alloc(UNALIGNED + COPIED_BYTES);
  const shared = Buffer.from(new SharedArrayBuffer(own.length));
  const ordinary = (): void => own.set(source, UNALIGNED);
  await compare('128 KiB into shared memory, with `set`', ordinary, () => shared.set(source, UNALIGNED));
  await compare('128 KiB into shared memory, with `copyInto`', ordinary, () => copyInto(shared, UNALIGNED, source));
}

if (isMainThread) {
  await compareRoundTrips();
  await compareCopies();
} else
  parentPort!.on('message', ([, resultBytes]: [ArrayBuffer, number]) => {
    const results = new ArrayBuffer(resultBytes);
    parentPort!.postMessage(results, [results]);
  });
