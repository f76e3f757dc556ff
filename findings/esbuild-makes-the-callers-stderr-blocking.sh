#!/usr/bin/env bash
# esbuild 0.28.2, Node.js 20 on Linux: the first call of its JavaScript API starts a child process that inherits standard
# error. Node clears O_NONBLOCK on what a child inherits, and the flag belongs to the open file that both share. So the
# caller's own standard error blocks from then on, also after `esbuild.stop()`. Standard output is not affected.
#
# Seen:    before: stdout non-blocking, stderr non-blocking
#          after:  stdout non-blocking, stderr blocking
# Matters: under systemd standard error is a socket, which cannot be opened anew. A server that bundles something and logs
#          through a non-blocking descriptor waits from then on whenever the reader of its log is slow.
# Exits 1 when this has changed.
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
npm init -y >/dev/null
npm install --silent --no-audit --no-fund --ignore-scripts esbuild@0.28.2
cat >server.mjs <<'JS'
import { constants, readFileSync } from 'node:fs';
import * as esbuild from 'esbuild';

const modeOf = (descriptor) => {
  const flags = Number.parseInt(/^flags:\s*(\d+)/m.exec(readFileSync(`/proc/self/fdinfo/${descriptor}`, 'utf8'))[1], 8);
  return flags & constants.O_NONBLOCK ? 'non-blocking' : 'blocking';
};
const modes = () => `stdout ${modeOf(1)}, stderr ${modeOf(2)}`;
const [out] = [process.stdout, process.stderr]; // Node makes a socket non-blocking when it is first used
const before = modes();
await esbuild.transform('let answer: number = 42', { loader: 'ts' });
await esbuild.stop();
out.write(`before: ${before}\nafter:  ${modes()}\n`);
JS
# Node gives a child sockets for its output, as systemd does.
seen=$(node -e "process.stdout.write(require('node:child_process').execFileSync(process.execPath, ['server.mjs'], { stdio: 'pipe' }))")
echo "$seen"
[ "$seen" = $'before: stdout non-blocking, stderr non-blocking\nafter:  stdout non-blocking, stderr blocking' ]
