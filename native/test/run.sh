#!/bin/sh
# Builds the engine's tests and runs them: run.sh [plain|address|thread] [name…]. `address` also detects undefined
# behaviour. `plain` links the addon's own object files if they are up to date. Builds are cached in build/native-test,
# and repeated when a source is newer. With BUILD_ONLY=1 nothing is run.
set -eu
cd "$(dirname "$0")/../.."
mode=${1:-plain}
[ $# -gt 0 ] && shift
# OPTIMIZE=0 is for short runs: optimizing takes most of their time.
level=${OPTIMIZE:-1}
case $mode in
  plain) flags="-O${OPTIMIZE:-2}" ;;
  address) flags="-O$level -g1 -fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer" ;;
  thread) flags="-O$level -g1 -fsanitize=thread" ;;
  *) echo "usage: run.sh [plain|address|thread] [name…]" >&2; exit 64 ;;
esac
# Clang builds these three times as fast as g++, so use it if it is installed with its sanitizer runtimes.
if [ "$flags" != -O2 ] && echo 'int main() {}' | clang++ $flags -x c++ - -o /dev/null 2>/dev/null; then
  compiler=clang++
fi
compiler="${CXX:-${compiler:-c++}} -std=c++20 -Wall -Wextra -fno-exceptions -pthread -Inative $flags"
out=build/native-test/$mode${flags%% *}
mkdir -p "$out"
# Succeeds if the object is newer than every file that it could include.
is_current() {
  [ -e "$1" ] && [ -z "$(find native -type f ! -path 'native/test/*' ! -path 'native/fuzz/*' ! -path 'native/addon/*' -newer "$1")" ]
}
objects=""
if [ "$mode" = plain ]; then
  for source in native/units/*.cc native/testing/*.cc; do
    case $source in native/units/addon.cc) continue ;; esac
    object=$out/$(basename "$source" .cc).o
    shipped=build/Release/obj.target/scriptorium/${source%.cc}.o
    if is_current "$shipped"; then
      object=$shipped
    fi
    objects="$objects $object"
    is_current "$object" || $compiler -O2 -c "$source" -o "$object"
  done
elif [ "$mode $level ${compiler%% *}" = "address 0 clang++" ] && is_current build/fuzz/O0/engine.o; then
  # The fuzzers' engine has the same checks, and takes longer to compile than a short run does.
  objects=build/fuzz/O0/engine.o
else
  objects=$out/engine.o
  native/test/engine.sh "$objects" $compiler
fi
tests=${*:-$(cd native/test && ls *_test.cc)}
native/test/programs.sh test "$out" "$tests" $compiler $objects
[ -z "${BUILD_ONLY:-}" ] || exit 0
for test in $tests; do
  name=$(basename "$test" .cc)
  echo "# $name"
  "$out/$name"
done
