#!/usr/bin/env bash
# The reference server of Durable Streams writes `data:` and then the text, and a reader of events drops one space after the
# colon. So each live append to a text stream that begins with a space loses it, while other reads are exact.
#
# Seen with @durable-streams/server 0.3.7 and @durable-streams/client 0.2.7 on Node 20:
#   stored "The log is durable.", read live "Thelogisdurable."
# Why it matters: the tokens of a language model mostly begin with a space, and streaming them is what the protocol is made for.
# A server must add a space before such a line.
#
# Needs npm. Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --prefix "$folder" @durable-streams/client@0.2.7 @durable-streams/server@0.3.7

cat > main.mjs <<'PROGRAM'
import { DurableStream, stream } from '@durable-streams/client';
import { DurableStreamTestServer } from '@durable-streams/server';

const url = `${await new DurableStreamTestServer({ port: 0 }).start()}/v1/stream/s`;
const writer = await DurableStream.create({ url, contentType: 'text/plain', body: 'The' });
const words = [' log', ' is', ' durable.'];
let live = '';
for await (const piece of (await stream({ url, live: 'sse' })).textStream()) {
  live += piece;
  if (live.endsWith('.')) break;
  if (piece !== '') await writer.append(words.shift());
}
const stored = await (await fetch(url)).text();
console.log(`stored "${stored}", read live "${live}"`);
process.exit(stored === 'The log is durable.' && live === 'Thelogisdurable.' ? 0 : 1);
PROGRAM
node main.mjs
