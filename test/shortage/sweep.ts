/**
 * Repeats one act of acts.ts, each time with a shortage that begins at another call. Needs shim.cc preloaded.
 * Arguments: the act, the kind of shortage, and at how many calls at most a shortage is to begin. To repeat a
 * failure, add the number of the call at which to begin.
 */
import assert from 'node:assert/strict';
import { stat } from 'node:fs/promises';
import { ACTS, tidyUp } from './acts.ts';
import { Injector, type Shortage } from './injector.ts';

/** A shortage hits a single call, or lasts long enough to hit the first retries too. */
const LENGTHS_MILLIS = [0, 400];
const NEVER = 2 ** 30;

const [name, kind, places, from] = process.argv.slice(2) as [keyof typeof ACTS, Shortage['kind'], string, string?];
const injector = new Injector();
// Start the threads that Node.js uses for files. Node.js aborts if it cannot.
await stat('.');
const act = await ACTS[name]();

async function run(first: number, millis: number) {
  tidyUp();
  console.log(`${name}: ${kind} are short from call ${first} on, for ${millis} ms`);
  return await injector.during({ kind, first, millis }, act);
}

// The first run meets the shortage before any module is loaded on demand.
let { failures } = await run(0, LENGTHS_MILLIS.at(-1)!);
const { calls } = await run(NEVER, 0);
const step = Math.max(1, calls / Number(places));
for (let place = Number(from ?? step / 2); place < calls; place += step)
  for (const millis of LENGTHS_MILLIS) failures += (await run(Math.floor(place), millis)).failures;
assert.ok(failures > 0, 'the act makes no call of this kind');
console.log(`survived ${failures} failures; one run makes ${calls} calls`);
process.exit(0);
