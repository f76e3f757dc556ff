#!/bin/sh
# Builds the fuzz targets with clang and runs each for a while: run.sh [seconds [name…]]. Starts from the kept inputs under
# native/fuzz/corpus and adds what it finds new to build/fuzz/corpus; an input that fails is left in build/fuzz.
set -eu
cd "$(dirname "$0")/../.."
seconds=${1:-10}
[ $# -gt 0 ] && shift
# OPTIMIZE=0 is for short runs: with sanitizers, optimizing takes most of their time.
level=${OPTIMIZE:-1}
out=build/fuzz
built=$out/O$level
mkdir -p "$built"
flags="-std=c++20 -Wall -Wextra -fno-exceptions -Inative -O$level -g1 -fno-omit-frame-pointer -fno-sanitize-recover=all"
engine=$built/engine.o
native/test/engine.sh "$engine" clang++ $flags -fsanitize=fuzzer-no-link,address,undefined
for target in ${*:-$(cd native/fuzz && ls *_fuzz.cc)}; do
  name=$(basename "$target" .cc)
  if [ ! -e "$built/$name" ] || [ -n "$(find native \( -name '*.h' -o -name '*.cc' \) -newer "$built/$name")" ]; then
    clang++ $flags -fsanitize=fuzzer,address,undefined "native/fuzz/$name.cc" "$engine" -pthread -o "$built/$name"
  fi
  mkdir -p "$out/corpus/$name"
  "$built/$name" -max_total_time="$seconds" -timeout=20 -rss_limit_mb=1024 -max_len=4096 -verbosity=0 \
    -print_final_stats=1 -artifact_prefix="$out/$name-" "$out/corpus/$name" "native/fuzz/corpus/$name" \
    2>"$out/$name.log" || { cat "$out/$name.log"; echo "not ok - $name"; exit 1; }
  echo "ok - $name: $(sed -n 's/^stat::number_of_executed_units: *//p' "$out/$name.log") inputs"
done
