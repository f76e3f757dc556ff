#!/usr/bin/env bash
# The Python client of Durable Streams has two ways to follow a stream. The function `stream(url)` waits without a timeout. The
# method `handle.stream()` gives up after 30 s, which is just as long as the reference server lets a long poll wait.
#
# Seen with the client 0.1.0 (commit 82f9963), httpx 0.23 and @durable-streams/server 0.3.7, after 65 quiet seconds:
#   {'function': 'late', 'method': 'ReadTimeout'}
# Why it matters: a reader that passes every test ends in the first quiet minute. Give the handle a longer `timeout`.
#
# Needs npm, git, and Python with httpx. Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --prefix "$folder" @durable-streams/server@0.3.7
git clone --quiet --bare "${REPOSITORY:-https://github.com/durable-streams/durable-streams}" source
git -C source archive 82f9963ae0b489566352393be9b4796c788c99c2:packages/client-py/src | tar x

cat > main.py <<'PROGRAM'
import sys, time
from concurrent.futures import ThreadPoolExecutor
from durable_streams import DurableStream, stream

handle = DurableStream.create(sys.argv[1], content_type="application/json")

def first(follow):
    try:
        return next(iter(follow().iter_json()))
    except Exception as error:
        return type(error).__name__

ways = {"function": lambda: stream(sys.argv[1]), "method": handle.stream}
results = ThreadPoolExecutor().map(first, ways.values())
time.sleep(65)
handle.append('"late"')
seen = dict(zip(ways, results))
print(seen)
sys.exit(seen != {"function": "late", "method": "ReadTimeout"})
PROGRAM

cat > main.mjs <<'PROGRAM'
import { spawn } from 'node:child_process';
import { DurableStreamTestServer } from '@durable-streams/server';

const url = `${await new DurableStreamTestServer({ port: 0 }).start()}/v1/stream/s`;
spawn('python3', ['main.py', url], { stdio: 'inherit' }).on('exit', (code) => process.exit(code ?? 1));
PROGRAM
node main.mjs
