#!/usr/bin/env bash
# dependency-cruiser 17.3.9 beside TypeScript 7.0.2: it takes a version of TypeScript that it does not support for a missing one,
# and then reads no .ts file in a folder. It warns of nothing, reports no violation and ends with 0.
#
# Seen:    TypeScript 5.9.3: 2 modules, exit code 1
#          TypeScript 7.0.2: 0 modules, exit code 0
# Matters: raising TypeScript switches every rule for imports off, while the check stays green. A project needs a test that
#          breaks one of its rules on purpose.
# Exits 1 when this has changed.
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
echo '{}' >package.json
mkdir src
echo "import './b.ts';" >src/a.ts
echo "import './a.ts';" >src/b.ts
echo '{ "forbidden": [{ "name": "no-circle", "severity": "error", "from": {}, "to": { "circular": true } }] }' >.dependency-cruiser.json

verdict_with() {
  npm install --silent --no-audit --no-fund --ignore-scripts dependency-cruiser@17.3.9 "typescript@$1"
  code=0
  printed=$(node_modules/.bin/depcruise src 2>&1) || code=$?
  echo "TypeScript $1: $(grep -o '[0-9]* modules' <<<"$printed"), exit code $code"
}
seen=$(verdict_with 5.9.3 && verdict_with 7.0.2)
echo "$seen"
[ "$seen" = $'TypeScript 5.9.3: 2 modules, exit code 1\nTypeScript 7.0.2: 0 modules, exit code 0' ]
