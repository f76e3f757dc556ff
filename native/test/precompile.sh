#!/bin/sh
# Compiles once the headers that most programs include, and prints the flags with which they use them:
# precompile.sh FOLDER COMPILER…
set -eu
header=$1/common.h
shift
if [ ! -e "$header.gch" ] || [ -n "$(find native -name '*.h' -newer "$header.gch")" ]; then
  printf '#include <%s>\n' journal/journal.h testing/file_fault.h sstream >"$header"
  case $1 in *clang*) set -- "$@" -fpch-instantiate-templates ;; esac
  "$@" -x c++-header "$header" -o "$header.gch"
fi
echo "-include $header"
