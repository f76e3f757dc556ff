#!/usr/bin/env bash
# With its defaults, the IdempotentProducer of Durable Streams sends bodies that are larger than its `maxBatchBytes` of 1 MiB:
# it cuts a batch only after the message that passes the bound. If a server or proxy that allows 1 MiB answers 413, `flush()`
# resolves all the same, and no later message is stored either, however small.
#
# Seen with @durable-streams/client 0.2.7 and @durable-streams/server 0.3.7 on Node 20:
#   largest body 1049000 bytes; flush resolved twice; 0 of 1100005 bytes stored
# Why it matters: nginx allows 1 MiB by default, and the protocol allows a server to answer 413. A writer that awaits `flush()`
# and has no `onError` loses all that follows without a word.
#
# Needs npm. Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --prefix "$folder" @durable-streams/client@0.2.7 @durable-streams/server@0.3.7

cat > main.mjs <<'PROGRAM'
import { DurableStream, IdempotentProducer } from '@durable-streams/client';
import { DurableStreamTestServer } from '@durable-streams/server';

const url = `${await new DurableStreamTestServer({ port: 0 }).start()}/v1/stream/s`;
let largest = 0;
const proxy = async (target, options) => {
  const length = options.body?.length ?? 0;
  largest = Math.max(largest, length);
  return length > 2 ** 20 ? new Response(null, { status: 413 }) : await fetch(target, options);
};
const stream = await DurableStream.create({ url, contentType: 'text/plain' });
const producer = new IdempotentProducer(stream, 'p', { fetch: proxy });
for (let count = 0; count < 1100; count++) producer.append('x'.repeat(1000));
await producer.flush();
producer.append('later');
await producer.flush();
const stored = (await (await fetch(url)).text()).length;
console.log(`largest body ${largest} bytes; flush resolved twice; ${stored} of 1100005 bytes stored`);
process.exit(largest > 2 ** 20 && stored === 0 ? 0 : 1);
PROGRAM
node main.mjs
