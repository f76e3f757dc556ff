/** Tests streams with the protocol's own npm packages, which expect more of a server than the conformance suite. */
import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { stream } from '@durable-streams/client';
import {
  appendSanitizedChunksToStream,
  durableStreamConnection,
  ensureDurableChatSessionStream,
  materializeSnapshotFromDurableStream,
  toDurableChatSessionResponse,
} from '@durable-streams/tanstack-ai-transport';
import { YjsProvider } from '@durable-streams/y-durable-streams';
import { YjsServer } from '@durable-streams/y-durable-streams/server';
import { Doc } from 'yjs';
import { until } from '../../../src/tools/cluster/until.ts';
import { localStreams } from './local-streams.ts';

test('the TanStack transport loads all of a long chat and gets the next answer', async (context) => {
  const url = (await localStreams(context)).url('chat');
  const chat = await ensureDurableChatSessionStream({ writeUrl: url });
  for (let count = 0; count < 30; count++) {
    const messageId = `m${count}`;
    await appendSanitizedChunksToStream(chat, [
      { messageId, type: 'TEXT_MESSAGE_START', role: 'assistant' },
      { messageId, type: 'TEXT_MESSAGE_CONTENT', delta: 'x'.repeat(100_000) },
      { messageId, type: 'TEXT_MESSAGE_END' },
    ]);
  }
  assert.equal((await (await stream({ url, live: false })).json()).length, 90);
  assert.equal((await materializeSnapshotFromDurableStream({ readUrl: url })).messages.length, 30);

  const leave = new AbortController();
  const chunks = durableStreamConnection({ sendUrl: url }).subscribe(leave.signal)[Symbol.asyncIterator]();
  try {
    assert.equal((await chunks.next()).value.messages.length, 30);
    const responseStream = Readable.from([{ messageId: 'next', type: 'TEXT_MESSAGE_CONTENT', delta: ' more' }]);
    await toDurableChatSessionResponse({ stream: { writeUrl: url }, newMessages: [], responseStream, mode: 'await' });
    assert.equal((await chunks.next()).value.delta, ' more');
  } finally {
    leave.abort();
  }
});

test('a Yjs document opens whole and gets the next edit after each compaction', async (context) => {
  const { port } = await localStreams(context);
  const server = new YjsServer({ port: 0, dsServerUrl: `http://${port.address}`, compactionThreshold: 1000 });
  const baseUrl = `${await server.start()}/v1/yjs/app`;
  const providers: YjsProvider[] = [];
  const open = async () => {
    const doc = new Doc();
    const provider = new YjsProvider({ doc, baseUrl, docId: 'd' });
    providers.push(provider);
    await until('the document is open', () => provider.synced || undefined);
    return doc.getText('t');
  };
  const snapshot = async () =>
    (await fetch(`${baseUrl}/docs/d?offset=snapshot`, { redirect: 'manual' })).headers.get('location');
  try {
    const author = await open();
    for (const letter of 'ab') {
      const before = await snapshot();
      author.insert(0, letter.repeat(2000));
      await until('it is compacted', async () => (await snapshot()) !== before || undefined);
      const guest = await open();
      author.insert(0, 'the next edit');
      await until('the guest has it all', () => guest.toString() === author.toString() || undefined);
    }
  } finally {
    for (const provider of providers) provider.destroy();
    await server.stop();
  }
});
