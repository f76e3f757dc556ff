/** The loads of the journal benchmark. Each runs closed loops for some seconds and returns one figure. */
import { performance } from 'node:perf_hooks';
import type { Store } from '../../src/tools/bench/subjects/store.ts';

const entryOf = (bytes: number): Uint8Array => Buffer.alloc(bytes, 'entry ');

/** Milliseconds before the measurement starts: time to compile code, create files and start background work. */
const WARM_UP_MILLIS = 1000;

/** Runs `loops` concurrent loops that each repeat `once`. Returns the number of completed calls per second. */
async function perSecond(loops: number, seconds: number, once: (loop: number) => Promise<unknown>): Promise<number> {
  let done = 0;
  const start = performance.now() + WARM_UP_MILLIS;
  const end = start + seconds * 1000;
  const loop = async (number: number): Promise<void> => {
    for (let now = performance.now(); now < end; now = performance.now()) {
      await once(number);
      if (now >= start) done += 1;
    }
  };
  await Promise.all(Array.from({ length: loops }, (_, number) => loop(number)));
  return (done / (performance.now() - start)) * 1000;
}

/** Returns the median time of one append in microseconds, with one append at a time. */
export async function depthOne(store: Store, entryBytes: number, seconds: number): Promise<number> {
  const entry = entryOf(entryBytes);
  const micros: number[] = [];
  const start = performance.now() + WARM_UP_MILLIS;
  const end = start + seconds * 1000;
  for (let sent = performance.now(); sent < end; sent = performance.now()) {
    await store.append(entry);
    if (sent >= start) micros.push((performance.now() - sent) * 1000);
  }
  micros.sort((left, right) => left - right);
  return micros[Math.floor(micros.length / 2)] ?? Number.NaN;
}

/** Returns the entries per second of `count` concurrent appenders, each of which waits for its own append. */
export function appenders(store: Store, count: number, entryBytes: number, seconds: number): Promise<number> {
  const entry = entryOf(entryBytes);
  return perSecond(count, seconds, () => store.append(entry));
}

/** Returns the entries per second of a few concurrent callers that append batches of `size` entries. */
export async function batches(store: Store, size: number, entryBytes: number, seconds: number): Promise<number> {
  const entries = Array.from({ length: size }, () => entryOf(entryBytes));
  return (await perSecond(BATCH_CALLERS, seconds, () => store.appendBatch(entries))) * size;
}

const BATCH_CALLERS = 8;

/** Returns the appends per second of `count` concurrent appenders. `logOf` returns the log for each appender. */
export function manyLogs(
  logOf: (loop: number) => Pick<Store, 'append'>,
  count: number,
  entryBytes: number,
  seconds: number,
): Promise<number> {
  const entry = entryOf(entryBytes);
  return perSecond(count, seconds, (loop) => logOf(loop).append(entry));
}
