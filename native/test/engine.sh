#!/bin/sh
# Compiles the whole engine as one translation unit, so that its headers are parsed once: engine.sh OBJECT COMPILER…
# Does nothing if the object is up to date. Because of the single unit, file-local names must be unique across files.
set -eu
object=$1
shift
[ -e "$object" ] && [ -z "$(find native -type f ! -path 'native/test/*' ! -path 'native/fuzz/*' -newer "$object")" ] && exit
source=${object%.o}.cc
for file in native/*/*.cc; do
  case $file in native/addon/* | native/fuzz/* | native/test/* | native/units/*) ;; *) echo "#include \"$PWD/$file\"" ;; esac
done >"$source"
"$@" -c "$source" -o "$object"
