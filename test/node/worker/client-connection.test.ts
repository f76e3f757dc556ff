/** Tests how a worker answers the requests of a client, over a fake link and with a fake backend. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { isScriptoriumError } from '../../../src/base/errors.ts';
import { MAX_FRAME_BYTES } from '../../../src/core/limits.ts';
import type { Link } from '../../../src/net/links/transport/transport.ts';
import { asBatchResult } from '../../../src/node/client/results.ts';
import { type ClientBackend, openClientConnection } from '../../../src/node/worker/client-connection.ts';
import { encodeEntry } from '../../../src/wire/batch/entries.ts';
import { type ClientReply, decodeReply, encodeRequest } from '../../../src/wire/client-protocol.ts';
import { encodeResults } from '../../../src/wire/results.ts';
import { REQUESTS } from '../../wire/samples.ts';

/** A backend that fails on most calls. Each test overrides the methods that it expects to be called. */
const UNASKED: ClientBackend = {
  readWithToken: () => assert.fail('no read token is passed'),
  leaderAddress: () => null,
  usage: () => assert.fail('no usage is asked for'),
  measureLinks: async () => ({}),
  status: () => ({}),
  watchWorkers: () => () => {},
  propose: () => assert.fail('nothing is proposed'),
  read: () => assert.fail('nothing is read'),
  changeMembers: () => assert.fail('nothing is changed'),
  skip: () => assert.fail('nothing is skipped'),
  askToJoin: () => assert.fail('no scribe asks'),
  upgradeCode: () => assert.fail('no code is upgraded'),
  dryRun: () => assert.fail('no code is upgraded'),
  takeSnapshot: () => assert.fail('no snapshot is asked for'),
};

const linkOf = (send: Link['send'], outboxBytes = 0): Link => ({
  send,
  outboxBytes,
  received: 0,
  abort: () => {},
  setHandlers: () => {},
  certified: null,
  remote: 'test',
  close: () => assert.fail('closed'),
});

describe("a worker's connection to a client", () => {
  test('copies what it keeps of a frame, because uWebSockets.js takes the memory back', () => {
    const queries: Uint8Array[] = [];
    const backend: ClientBackend = {
      ...UNASKED,
      read: (query) => {
        queries.push(query);
        return new Promise(() => {});
      },
    };
    const link = linkOf(() => true);
    const query = Buffer.from('a question');
    const frame = new Uint8Array(encodeRequest({ kind: 'query', request: 1, deadlineMillis: 100, query }));
    openClientConnection(link, backend).message(Buffer.from(frame.buffer));
    structuredClone(frame.buffer, { transfer: [frame.buffer] });
    assert.deepEqual(Buffer.from(queries[0]!), query);
  });

  test('N05: drops the results that do not fit in the frame, and stays open', () => {
    const sent: Uint8Array[] = [];
    const half = { failed: false, bytes: Buffer.alloc(MAX_FRAME_BYTES / 2) };
    const small = { failed: false, bytes: Buffer.from('small') };
    const results = encodeResults([half, half, small]);
    const backend: ClientBackend = {
      ...UNASKED,
      propose: ({ settle }) => settle({ kind: 'applied', firstIndex: 7, results }),
    };
    const send = (frame: Uint8Array): boolean => sent.push(frame) > 0;
    const link = linkOf(send);
    const section = Buffer.concat(['one', 'two', 'three'].map((text) => encodeEntry(Buffer.from(text))));
    openClientConnection(link, backend).message(
      encodeRequest({ kind: 'propose', request: 1, deadlineMillis: 100, evenIfFull: false, count: 3, section }),
    );
    assert.ok(sent.every((frame) => frame.length <= MAX_FRAME_BYTES));
    const reply = decodeReply(sent[0] as Uint8Array);
    assert.ok(reply.kind === 'proposed');
    const [first, second, third] = asBatchResult(reply, reply.count).results;
    assert.equal((first as Uint8Array).length, half.bytes.length);
    assert.ok(isScriptoriumError(second));
    assert.deepEqual([second.code, second.outcome], ['TOO_LARGE', 'executed']);
    assert.deepEqual(Buffer.from(third as Uint8Array), small.bytes);
  });

  test('C12: reports an unknown outcome for an unexpected error', async () => {
    const backend: ClientBackend = {
      ...UNASKED,
      changeMembers: () => Promise.reject(new RangeError('broken')),
    };
    const reply = await new Promise<ClientReply>((resolve) => {
      const send = (frame: Uint8Array): boolean => {
        resolve(decodeReply(frame));
        return true;
      };
      const link = linkOf(send);
      const change = { kind: 'remove', scribeId: 'a' } as const;
      openClientConnection(link, backend).message(encodeRequest({ kind: 'changeMembers', request: 1, change }));
    });
    assert.ok(reply.kind === 'failure');
    assert.equal(reply.outcome, 'unknown');
  });

  test('refuses requests for blobs, which only scribes store', () => {
    const replies: ClientReply[] = [];
    const link = linkOf((frame) => replies.push(decodeReply(frame)) > 0);
    const connection = openClientConnection(link, UNASKED);
    const { writeBlob, completeBlob, listObjects, readBlob } = REQUESTS;
    for (const request of [writeBlob, completeBlob, listObjects, readBlob]) {
      connection.message(encodeRequest(request));
      const reply = replies.pop();
      assert.ok(reply?.kind === 'failure' && reply.request === request.request);
      assert.deepEqual([reply.code, reply.outcome], ['SNAPSHOT_REFUSED', 'not-executed']);
    }
  });

  test("C05: replaces large answers with errors while the client's outbox is full", async () => {
    const large = Buffer.alloc(1024 * 1024);
    const backend: ClientBackend = {
      ...UNASKED,
      propose: ({ count, settle }) => {
        const results = [large, Buffer.from('small')].slice(0, count).map((bytes) => ({ failed: false, bytes }));
        settle({ kind: 'applied', firstIndex: 7, results: encodeResults(results) });
      },
      read: () => Promise.resolve(large),
    };
    const replies: ClientReply[] = [];
    const send = (frame: Uint8Array): boolean => replies.push(decodeReply(frame)) > 0;
    const link = linkOf(send, 5 * MAX_FRAME_BYTES);
    const connection = openClientConnection(link, backend);
    const section = Buffer.concat(['one', 'two'].map((text) => encodeEntry(Buffer.from(text))));
    connection.message(
      encodeRequest({ kind: 'propose', request: 1, deadlineMillis: 100, evenIfFull: false, count: 2, section }),
    );
    connection.message(encodeRequest({ kind: 'query', request: 2, deadlineMillis: 100, query: Buffer.from('?') }));
    await new Promise((resolve) => setImmediate(resolve));
    const [proposed, read] = replies;
    assert.ok(proposed?.kind === 'proposed' && read?.kind === 'failure');
    const [first, second] = asBatchResult(proposed, proposed.count).results;
    assert.ok(isScriptoriumError(first));
    assert.deepEqual([first.code, first.outcome], ['TOO_LARGE', 'executed']);
    assert.deepEqual(Buffer.from(second as Uint8Array), Buffer.from('small'));
    assert.deepEqual([read.code, read.outcome], ['OVERLOADED', 'not-executed']);
  });
});
