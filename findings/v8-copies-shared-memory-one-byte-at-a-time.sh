#!/usr/bin/env bash
# `TypedArray.prototype.set` into a SharedArrayBuffer copies one byte at a time if source and target are not equally aligned
# to eight bytes. `Buffer.prototype.fill` with the same source copies the same bytes at full speed.
#
# Seen on x64 with 130,000 bytes. In Node.js 20.20.2 and 24.16.0, `set` took 4 µs at offset 0 and 30 µs at offset 4, and so
# did `Buffer.prototype.copy`. `fill` took 3 µs, like a copy into unshared memory. In 26.10.0, `set` took 42 µs at offset 4,
# and `copy` was as fast as `fill`.
# Why it matters: a ring of length-prefixed records in shared memory is unaligned nearly everywhere, so it can be slower than
# the messages that it was meant to replace.
#
# Uses the `node` on the PATH. Exits 1 if the behaviour has changed.
set -euo pipefail

node - <<'JS'
const source = Buffer.alloc(130_000, 1);
const shared = Buffer.from(new SharedArrayBuffer(2 ** 18));
function fastestMicros(copy) {
  let fastest = Infinity;
  for (let round = 0; round < 2000; round++) {
    const start = performance.now();
    copy();
    fastest = Math.min(fastest, (performance.now() - start) * 1000);
  }
  return fastest;
}
const aligned = fastestMicros(() => shared.set(source, 0));
const unaligned = fastestMicros(() => shared.set(source, 4));
const filled = fastestMicros(() => shared.fill(source, 4, 4 + source.length));
console.log(process.version, { aligned, unaligned, filled });
process.exitCode = unaligned > 3 * aligned && unaligned > 3 * filled ? 0 : 1;
JS
