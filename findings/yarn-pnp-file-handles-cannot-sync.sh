#!/usr/bin/env bash
# Under Yarn's Plug'n'Play, the handles of `fs.promises.open` cannot be synced, even for an ordinary file outside any archive.
#
# Seen with Yarn 4.19.0 on Node.js 20, in a project without dependencies:
#   node:      sync resolves, datasync resolves, fs.fsyncSync(handle.fd) returns
#   yarn node: sync throws "Method not implemented.", datasync throws "Method not implemented.", fs.fsyncSync(handle.fd) returns
# Why it matters: a library that makes its writes durable with `handle.sync()` fails in every application that Yarn starts,
# although it works in the same project under plain `node`. The functions that take a descriptor still work.
#
# Needs node and npm. Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
npm install --silent --no-audit --no-fund --ignore-scripts --prefix "$folder/tools" @yarnpkg/cli-dist@4.19.0
mkdir "$folder/project"
cd "$folder/project"
echo '{ "private": true }' >package.json
touch yarn.lock
cat >sync.cjs <<'JS'
const fs = require('node:fs');

async function main() {
  const handle = await fs.promises.open('written', 'w');
  await handle.write('some bytes');
  const outcomes = [];
  for (const method of ['sync', 'datasync'])
    try {
      await handle[method]();
      outcomes.push(`${method} resolves`);
    } catch (error) {
      outcomes.push(`${method} throws "${error.message}"`);
    }
  fs.fsyncSync(handle.fd);
  console.log(`${outcomes.join(', ')}, fs.fsyncSync(handle.fd) returns`);
  await handle.close();
}
main();
JS
export YARN_ENABLE_TELEMETRY=0 YARN_GLOBAL_FOLDER=$folder/global YARN_ENABLE_IMMUTABLE_INSTALLS=false
yarn=$folder/tools/node_modules/.bin/yarn
"$yarn" install >/dev/null
plain=$(node sync.cjs)
under_yarn=$("$yarn" node sync.cjs)
echo "node:      $plain"
echo "yarn node: $under_yarn"
if [[ $plain != *throws* && $under_yarn == 'sync throws "Method not implemented.", datasync throws'* ]]; then
  echo 'as described'
else
  echo 'this has changed'
  exit 1
fi
