#!/usr/bin/env bash
# The IdempotentProducer of Durable Streams has five requests in flight, and gets over their reordering, but not at the beginning
# of a later epoch. There the protocol answers the overtaker with 400 instead of 409, the producer does not repeat it, and
# no later message is stored.
#
# Seen with @durable-streams/client 0.2.7 and @durable-streams/server 0.3.7 on Node 20:
#   epoch 0 stored "abc"; epoch 1 stored "a", and was told 400
# Why it matters: a writer that has started again often has a backlog. It must flush its first message before it appends more.
#
# Needs npm. Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
npm install --silent --prefix "$folder" @durable-streams/client@0.2.7 @durable-streams/server@0.3.7

cat > main.mjs <<'PROGRAM'
import { EventEmitter, once } from 'node:events';
import { DurableStream, IdempotentProducer } from '@durable-streams/client';
import { DurableStreamTestServer } from '@durable-streams/server';

const url = `${await new DurableStreamTestServer({ port: 0 }).start()}/v1/stream/s`;
const network = new EventEmitter();
const reorder = async (target, options) => {
  if (new Headers(options.headers).get('producer-seq') === '0') await once(network, 'answered');
  return await fetch(target, options).finally(() => network.emit('answered'));
};
const stream = await DurableStream.create({ url, contentType: 'text/plain' });
let status;
for (const epoch of [0, 1]) {
  const onError = (error) => (status ??= error.status);
  const producer = new IdempotentProducer(stream, 'p', { epoch, maxBatchBytes: 1, fetch: reorder, onError });
  producer.append('a');
  producer.append('b');
  await producer.flush();
  producer.append('c');
  await producer.flush();
}
const text = await (await fetch(url)).text();
console.log(`epoch 0 stored "${text.slice(0, 3)}"; epoch 1 stored "${text.slice(3)}", and was told ${status}`);
process.exit(text === 'abca' && status === 400 ? 0 : 1);
PROGRAM
node main.mjs
