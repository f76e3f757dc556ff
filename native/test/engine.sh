#!/bin/sh
# Compiles the whole engine as one source, so that its headers are read once: engine.sh OBJECT COMPILER…
# Does nothing when the object is newer than all of it. No two files may give things of their own the same name.
set -eu
object=$1
shift
[ -e "$object" ] && [ -z "$(find native -type f ! -path 'native/test/*' ! -path 'native/fuzz/*' -newer "$object")" ] && exit
source=${object%.o}.cc
for file in native/*/*.cc; do
  case $file in native/addon/* | native/fuzz/* | native/test/* | native/units/*) ;; *) echo "#include \"$PWD/$file\"" ;; esac
done >"$source"
"$@" -c "$source" -o "$object"
