#!/usr/bin/env bash
# pnpm 10.34.10: a package that has a binding.gyp at its top counts as one with a build script, although its manifest says
# `"gypfile": false` and has no script. pnpm 12.31.0 respects the field.
#
# Seen:    pnpm 10.34.10: offers a build
#          pnpm 12.31.0: offers nothing
# Matters: a package that ships prebuilt binaries, and its sources for other systems, asks its users to approve a
#          compilation that it does not need. Only keeping binding.gyp away from the top prevents that.
# Exits 1 when this has changed.
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
mkdir library
echo '{ "name": "library", "version": "1.0.0", "gypfile": false }' >library/package.json
echo "{ 'targets': [] }" >library/binding.gyp
npm pack --silent ./library >/dev/null

offer_of() {
  npm install --prefix "tool-$1" --silent --no-audit --no-fund "pnpm@$1"
  mkdir "project-$1"
  cd "project-$1"
  echo '{}' >package.json
  printed=$("../tool-$1/node_modules/.bin/pnpm" add --store-dir ../store ../library-1.0.0.tgz 2>&1 || true)
  [ -e node_modules/library/binding.gyp ] || { echo "pnpm $1: installs nothing"; return; }
  if [[ $printed == *'Ignored build scripts: library'* ]]; then echo "pnpm $1: offers a build"; else echo "pnpm $1: offers nothing"; fi
}
seen=$( (offer_of 10.34.10) && (offer_of 12.31.0))
echo "$seen"
[ "$seen" = $'pnpm 10.34.10: offers a build\npnpm 12.31.0: offers nothing' ]
