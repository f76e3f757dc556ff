#!/bin/sh
# Builds all out-of-date programs as one binary, because compiling their headers takes longer than their own code:
# programs.sh test|fuzz FOLDER "NAME…" COMPILER-AND-OBJECTS…
# Each program gets a namespace, and a hard link in FOLDER. The binary chooses what to run by the name of the link.
set -eu
kind=$1 out=$2 names=$3
shift 3
stale=""
for name in $names; do
  name=$(basename "$name" .cc)
  [ -e "$out/$name" ] && [ -z "$(find native \( -name '*.h' -o -name '*.cc' \) -newer "$out/$name")" ] || stale="$stale $name"
done
[ -n "$stale" ] || exit 0
{
  for name in $stale; do grep '^#include' "native/$kind/$name.cc"; done
  for name in $stale; do
    echo "#define LLVMFuzzerTestOneInput run_$name"
    printf 'namespace %s {\n#include "%s"\n}\n' "$name" "$kind/$name.cc"
    echo "#undef LLVMFuzzerTestOneInput"
  done
  if [ "$kind" = fuzz ]; then
    printf '#include <cerrno>\nstatic const auto chosen =\n'
    for name in $stale; do echo "std::strcmp(program_invocation_short_name, \"$name\") == 0 ? $name::run_$name :"; done
    echo 'nullptr; int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) { return chosen(data, size); }'
  fi
} >"$out/programs.cc"
# The objects come first, so that the linker takes their copies of inline functions.
"$@" "$out/programs.cc" -o "$out/programs"
for name in $stale; do ln -f "$out/programs" "$out/$name"; done
rm "$out/programs"
