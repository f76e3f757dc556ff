#!/usr/bin/env bash
# After `Object.freeze(Object.prototype)`, V8 gives up its inline caches for `array[index] = value` on a growing array, and in
# Node.js 20 also for every store into a typed array. Its reason is "prototype with potentially read-only elements", although that
# prototype has no elements. `Object.seal` with every property made read-only gives an object that is just as frozen, without that.
#
# Seen with conda-forge's 20.20.2 and 26.10.0, in V8's log of inline caches. Filling an array took over ten times as long.
# Why it matters: freezing prototypes is the usual advice against their pollution.
#
# Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
cat > stores.cjs <<'JS'
const [, , how, kind] = process.argv;
for (const [key, { writable }] of Object.entries(Object.getOwnPropertyDescriptors(Object.prototype)))
  if (writable && how === 'seal') Object.defineProperty(Object.prototype, key, { writable: false });
Object[how](Object.prototype);
if (!Object.isFrozen(Object.prototype)) process.exit(1);
const fill = (items) => { for (let at = 0; at < 99; at++) items[at] = at; };
for (let round = 0; round < 20; round++) fill(kind === 'array' ? [] : new Uint8Array(99));
JS
check() {
  micromamba create --quiet --yes --prefix "$folder/$1" --channel conda-forge "nodejs=$1" </dev/null
  slow=
  for how in freeze seal; do
    for kind in array bytes; do
      "$1/bin/node" --log-ic --logfile=ic.log --no-logfile-per-isolate stores.cjs "$how" "$kind"
      if grep -q '^KeyedStoreIC.*potentially read-only elements' ic.log; then slow+=" $how/$kind"; fi
    done
  done
  echo "$("$1/bin/node" --version) is slow for:$slow"
  [ "$slow" = " $2" ]
}
check 20.20.2 'freeze/array freeze/bytes'
check 26.10.0 'freeze/array'
