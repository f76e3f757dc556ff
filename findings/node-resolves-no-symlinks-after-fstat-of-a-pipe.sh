#!/usr/bin/env bash
# Node.js 20.20.2, with esbuild 0.28.2 behind a symbolic link, as pnpm and `npm link` install packages. `require.resolve` normally
# gives the real path. If the last stat call of the process was about a pipe or a socket, it gives the path with the link in it,
# and caches that. The JavaScript `realpath` stops early at pipes, and for a part of the path that it has cached, it looks at the
# buffer that all stat calls share, whatever file that describes.
#
# Seen:    without fstat: real path, esbuild works
#          after fstat:   linked path, esbuild fails
# Matters: a server that checks whether its log is a pipe, and loads a package later, gets a copy that cannot find its own
#          dependencies. It happens only when the output is piped, so under systemd or a test runner, and not in a terminal.
# Exits 1 when this has changed.
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
mkdir -p "$directory"/{store,app/node_modules}
cd "$directory/store"
npm init -y >/dev/null
npm install --silent --no-audit --no-fund --ignore-scripts esbuild@0.28.2
cd ../app
ln -s ../../store/node_modules/esbuild node_modules/esbuild
cat >server.cjs <<'JS'
const { fstatSync } = require('node:fs');

if (process.argv[2] === 'fstat') fstatSync(1);
const path = require.resolve('esbuild');
const tell = (outcome) => console.log(`${path.includes('/store/') ? 'real' : 'linked'} path, esbuild ${outcome}`);
const transform = async () => await require('esbuild').transform('let answer: number = 42', { loader: 'ts' });
transform().then(() => tell('works'), () => tell('fails'));
JS
seen="without fstat: $(node server.cjs)"$'\n'"after fstat:   $(node server.cjs fstat)"
echo "Node.js $(node --version)"
echo "$seen"
[ "$seen" = $'without fstat: real path, esbuild works\nafter fstat:   linked path, esbuild fails' ]
