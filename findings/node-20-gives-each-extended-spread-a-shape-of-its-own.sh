#!/usr/bin/env bash
# In Node.js 20, once `{ ...object, more }` has run a few times, each of its results has a hidden class of its own.
# `{ more, ...object }` and `Object.assign` share one, and so does the first form in Node.js 24.
#
# Seen with the package `node` of npm. In 20.20.2, 200,000 kept results of five numbers took 320 bytes each, against 88 in the other
# order, and the last two did not have the same hidden class. In 24.11.1 they had.
# Why it matters: the cost is not where the object is made. Every function that is handed one misses its inline caches, and hidden
# classes live in the old generation, so short-lived objects cause full collections.
#
# Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
cat > shapes.cjs <<'JS'
function sharesShape(extend) {
  gc();
  const before = process.memoryUsage().heapUsed;
  const all = Array.from({ length: 200_000 }, (_, a) => extend({ a, b: 2, c: 3, d: 4 }));
  gc();
  const bytes = Math.round((process.memoryUsage().heapUsed - before) / all.length);
  const isShared = %HaveSameMap(all.at(-1), all.at(-2));
  console.log(`${process.version} ${extend}: ${bytes} bytes each, one shape: ${isShared}`);
  return isShared;
}
const seen = [(it) => ({ ...it, e: 5 }), (it) => ({ e: 5, ...it }), (it) => Object.assign({}, it, { e: 5 })].map(sharesShape);
process.exitCode = seen.join() === process.argv[2] ? 0 : 1;
JS
check() {
  npm install --silent --no-save --prefix . "node@$1"
  node_modules/.bin/node --expose-gc --allow-natives-syntax shapes.cjs "$2"
}
check 20.20.2 false,true,true
check 24.11.1 true,true,true
