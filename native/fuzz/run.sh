#!/bin/sh
# Builds the fuzz targets with clang, and runs each for a number of seconds. Usage: run.sh [seconds [name…]]
#
# Fuzzing starts from the inputs in native/fuzz/corpus, and saves new inputs in build/fuzz/corpus. An input that fails
# is saved in build/fuzz. SEED chooses the mutations (default 1). With BUILD_ONLY=1, the targets are built but not run.
set -eu
cd "$(dirname "$0")/../.."
seconds=${1:-10}
[ $# -gt 0 ] && shift
# OPTIMIZE=0 suits short runs, which would otherwise spend most of their time compiling with sanitizers.
level=${OPTIMIZE:-1}
out=build/fuzz
built=$out/O$level
mkdir -p "$built"
flags="-std=c++20 -Wall -Wextra -fno-exceptions -Inative -O$level -g1 -fno-omit-frame-pointer -fno-sanitize-recover=all"
engine=$built/engine.o
native/test/engine.sh "$engine" clang++ $flags -fsanitize=fuzzer-no-link,address,undefined
targets=${*:-$(cd native/fuzz && ls *_fuzz.cc)}
native/test/programs.sh fuzz "$built" "$targets" clang++ $flags -fsanitize=fuzzer,address,undefined -pthread "$engine"
[ -z "${BUILD_ONLY:-}" ] || exit 0
for target in $targets; do
  name=$(basename "$target" .cc)
  mkdir -p "$out/corpus/$name"
  "$built/$name" -seed="${SEED:-1}" -max_total_time="$seconds" -timeout=20 -rss_limit_mb=1024 -max_len=4096 -verbosity=0 \
    -print_final_stats=1 -artifact_prefix="$out/$name-" "$out/corpus/$name" "native/fuzz/corpus/$name" \
    2>"$out/$name.log" || { cat "$out/$name.log"; echo "not ok - $name"; exit 1; }
  echo "ok - $name: $(sed -n 's/^stat::number_of_executed_units: *//p' "$out/$name.log") inputs"
done
