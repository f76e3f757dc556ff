/**
 * Lets a test shift a server's wall clock. Node loads this module with `--import`, before the server's program.
 *
 * SIGUSR2 moves `Date.now` an hour ahead, and the next SIGUSR2 moves it back. If the module's URL has the query
 * `?shared=FILE`, the number of milliseconds in that file is added to `Date.now` as well. Many servers can share the
 * file, so that their clocks move together and keep the shift after a restart.
 */
import { readFileSync, watchFile } from 'node:fs';
import { getEnvironmentData, isMainThread, setEnvironmentData } from 'node:worker_threads';
import { preloadInShards } from './shard-preload.ts';

const HOUR_MILLIS = 3_600_000;
const WATCH_MILLIS = 100;
/** The name under which the threads of shards inherit the shift. */
const SHIFT = 'scriptorium:clock-shift';

/** Returns shared memory that always holds the shift in milliseconds. Only the main thread gets signals. */
function trackShift(): BigInt64Array {
  const shift = new BigInt64Array(new SharedArrayBuffer(BigInt64Array.BYTES_PER_ELEMENT));
  const file = new URL(import.meta.url).searchParams.get('shared');
  let ownMillis = 0;
  const update = (): void => {
    Atomics.store(shift, 0, BigInt(ownMillis + (file === null ? 0 : Number(readFileSync(file, 'utf8')))));
  };
  process.on('SIGUSR2', () => {
    ownMillis = HOUR_MILLIS - ownMillis;
    update();
  });
  if (file !== null) watchFile(file, { persistent: false, interval: WATCH_MILLIS }, update);
  update();
  return shift;
}

if (isMainThread && process.send !== undefined) setEnvironmentData(SHIFT, trackShift());
const shift = getEnvironmentData(SHIFT) as BigInt64Array | undefined;
if (shift !== undefined) {
  const realNow = Date.now;
  Date.now = () => realNow() + Number(Atomics.load(shift, 0));
  preloadInShards(import.meta.url);
}
