#!/usr/bin/env bash
# In Node.js 20, a collection of the young generation takes much longer when the old generation is large, even if no object survives.
#
# Seen with Node.js 20.20.2 (package `node` of npm), with semi-spaces of 4 MiB: the median collection took 40 µs with an empty heap, and
# 680 to 930 µs beside 1 GiB of old strings that point to nothing.
# Why it matters: the cost of such a collection is said to follow the survivors. A small young generation, chosen for short pauses, makes
# a program with a large state pay this cost very often.
#
# Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
cat > scavenge.mjs <<'JS'
import { GCProfiler } from 'node:v8';

let last;
/** Makes only garbage, and returns the median microseconds of the collections that this causes. */
function scavengeMicros() {
  gc();
  const profiler = new GCProfiler();
  profiler.start();
  for (let count = 0; count < 30e6; count++) last = { count, other: count };
  const costs = profiler.stop().statistics.flatMap(({ gcType, cost }) => (gcType === 'Scavenge' ? [cost] : []));
  return Math.round(costs.sort((left, right) => left - right)[costs.length >> 1]);
}

const empty = scavengeMicros();
const value = Buffer.alloc(1024, 'v');
const state = Array.from({ length: 2 ** 20 }, () => value.toString('latin1'));
const full = scavengeMicros();
console.log(`${process.version}: ${empty} µs with an empty heap, ${full} µs beside ${state.length} old strings of 1 KiB`);
process.exitCode = full > 4 * empty ? 0 : 1;
JS
npm install --silent --no-save --prefix . node@20.20.2
node_modules/.bin/node --expose-gc --max-old-space-size=4096 --max-semi-space-size=4 scavenge.mjs
