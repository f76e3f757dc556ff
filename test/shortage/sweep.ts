/**
 * Repeats one act of acts.ts, each time with a shortage that begins at another call. Needs shim.cc preloaded.
 *
 * Arguments: the act, the kind of shortage, and at how many repetitions of each distinct call at most a shortage is to
 * begin. With 0, a shortage begins only at the act's first call. To repeat a failure, add a regular expression that
 * selects distinct calls by their names.
 */
import assert from 'node:assert/strict';
import { stat } from 'node:fs/promises';
import { ACTS, tidyUp } from './acts.ts';
import { ANY_CALL, type DistinctCall, Injector, NO_CALL, type Shortage } from './injector.ts';

/** A shortage hits a single call, or lasts long enough to hit the first retries too. */
const LENGTHS_MILLIS = [0, 400];

const [name, kind, repetitions, only = ''] = process.argv.slice(2) as [
  keyof typeof ACTS,
  Shortage['kind'],
  string,
  string?,
];
const injector = new Injector();
// Start the threads that Node.js uses for files. Node.js aborts if it cannot.
await stat('.');
const act = await ACTS[name]();

async function run(where: string, shortage: Omit<Shortage, 'kind'>) {
  tidyUp();
  console.log(`${name}: ${kind} are short for ${shortage.millis} ms from ${where} on`);
  return await injector.during({ kind, ...shortage }, act);
}

/** Begins shortages at evenly spread repetitions of a call. Resolves with false if no run has made the call. */
async function sweep({ position, name, count }: DistinctCall): Promise<boolean> {
  const places = Math.min(count, Number(repetitions));
  let failures = 0;
  for (let place = 0; place < places; place++) {
    const skipped = Math.floor((place * count) / places);
    for (const millis of LENGTHS_MILLIS)
      failures += (await run(`call ${skipped + 1} of "${name}"`, { target: position, skipped, millis })).failures;
  }
  return failures > 0;
}

// The first run meets the shortage before any module is loaded on demand.
const first = await run('the first call', { target: ANY_CALL, skipped: 0, millis: LENGTHS_MILLIS.at(-1)! });
// The next run only lists the distinct calls, which is needless if no shortage is to begin at them.
if (Number(repetitions) === 0 && first.failures > 0) process.exit(0);
const { calls } = await run('no call', { target: NO_CALL, skipped: 0, millis: 0 });
const made = calls.filter((call) => call.count > 0 && new RegExp(only).test(call.name));
assert.ok(first.failures > 0 || made.length > 0, 'the act makes no call of this kind');
console.log(made.map((call) => `${call.count} times ${call.name}`).join('\n'));
let hit = 0;
for (const call of made) {
  if (await sweep(call)) hit++;
  else console.log(`no shortage began at "${call.name}"`);
}
console.log(`a shortage began at ${hit} of ${made.length} distinct calls`);
process.exit(0);
