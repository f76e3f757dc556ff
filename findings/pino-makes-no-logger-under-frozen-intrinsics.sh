#!/usr/bin/env bash
# pino cannot make a logger in a process that runs with Node's flag --frozen-intrinsics, even one without a transport.
#
# Seen with pino 10.4.0 and Node.js 20.20.2. `pino()` assigns Error.prepareStackTrace, to find the file of its caller:
#   without the flag: a logger
#   with the flag: TypeError: Cannot assign to read only property 'prepareStackTrace' of function ...
# Why it matters: a library that makes a pino logger by default stops every application that is hardened with this flag.
#
# Needs node and npm. Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --no-audit --no-fund --ignore-scripts --prefix . pino@10.4.0
program='try { require("pino")({}, { write() {} }); console.log("a logger"); } catch (error) { console.log(String(error)); }'
plain=$(node -e "$program")
frozen=$(node --no-warnings --frozen-intrinsics -e "$program")
echo "without the flag: $plain"
echo "with the flag: $frozen"
[ "$plain" = "a logger" ] && [[ $frozen == "TypeError: Cannot assign to read only property 'prepareStackTrace'"* ]]
