#!/usr/bin/env bash
# In Node.js 24 and 26, a failing `assert(value)` can throw a SyntaxError in place of an AssertionError, if its line begins within a
# template literal. To quote the expression, Node.js tokenizes that line from its first character.
#
# Seen with conda-forge's 24.16.0 and 26.10.0: "SyntaxError: Unterminated template (1:1)". With a message as second argument it is
# an AssertionError, as it is without one in 20.20.2.
# Why it matters: in code without whitespace, the only line breaks are those within templates. So there, most lines begin in one.
#
# Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
cat > assert.cjs <<'JS'
const assert = require('node:assert'), text = `two
lines`; try { assert(false, ...process.argv.slice(2)); } catch (error) { console.log(error.name); }
JS
for version in 24.16.0 26.10.0; do
  micromamba create --quiet --yes --prefix "$folder/$version" --channel conda-forge "nodejs=$version" </dev/null
  seen="$("$version/bin/node" assert.cjs), with a message $("$version/bin/node" assert.cjs why)"
  echo "$version: $seen"
  [ "$seen" = 'SyntaxError, with a message AssertionError' ]
done
