#!/usr/bin/env bash
# @vercel/nft 1.11.23: if a library only asks whether a folder exists, the trace lists every file below that folder.
# That also holds if the library derives its root with `String.replace`, and joins the path in a template, not with `path`.
#
# Seen:    asks for the folder: index.mjs sources/a.cc sources/deep/b.cc
#          asks for one file: index.mjs sources/a.cc
# Matters: a native addon that looks for its own sources, to word an error message, makes every deployment carry all of
#          those sources. Nothing warns of it. Ask for one small file instead.
# Exits 1 when this has changed.
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
npm install --prefix tool --silent --no-audit --no-fund @vercel/nft@1.11.23

mkdir -p app/node_modules/addon/sources/deep
cd app
touch node_modules/addon/sources/a.cc node_modules/addon/sources/deep/b.cc
echo "import './node_modules/addon/index.mjs';" >main.mjs

# Prints the library's files that the trace lists, if the library asks whether the path $1 exists.
traced() {
  cat >node_modules/addon/index.mjs <<END
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
const root = fileURLToPath(import.meta.url).replace(/\/index\.mjs$/, '');
export const canCompile = () => existsSync(\`\${root}/$1\`);
END
  ../tool/node_modules/.bin/nft print main.mjs | sed -n 's|^node_modules/addon/||p' | sort | xargs
}

seen="asks for the folder: $(traced sources)
asks for one file: $(traced sources/a.cc)"
echo "$seen"
[ "$seen" = $'asks for the folder: index.mjs sources/a.cc sources/deep/b.cc\nasks for one file: index.mjs sources/a.cc' ]
