/** Tests how a scribe answers the requests of a client, over a fake link and with a fake backend. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { openClientConnection, type ScribeBackend } from '../../../src/node/scribe/client-connection.ts';
import { encodeEntry } from '../../../src/wire/batch/entries.ts';
import type { BlobAnswer } from '../../../src/wire/blob-protocol.ts';
import { decodeReply, encodeRequest } from '../../../src/wire/client-protocol.ts';
import { livenessOf, PING } from '../../../src/wire/frame.ts';
import { MAX_BLOCK_REQUESTS } from '../../../src/wire/snapshot.ts';
import { REQUESTS } from '../../wire/samples.ts';

const missing = (): Promise<never> => Promise.reject(new ScriptoriumError('RANGE_GONE', 'there is none'));
const NO_BLOBS = { call: missing, close: () => {} };

const TIMES = { p50Micros: 900, maxMicros: 4000 };

function open(blobs: ScribeBackend['blobs'] = NO_BLOBS) {
  const sent: Uint8Array[] = [];
  const closings: string[] = [];
  const link = {
    send: (frame: Uint8Array) => sent.push(frame) > 0,
    close: (_code: number, reason: string) => void closings.push(reason),
    outboxBytes: 0,
    received: 0,
    abort: () => {},
    setHandlers: () => {},
    certified: null,
    remote: 'test',
  };
  return {
    connection: openClientConnection(link, {
      blobs,
      status: () => ({ is: 'well' }),
      measureDisk: async () => TIMES,
      usage: () => assert.fail('no usage is asked for'),
      probeDisk: () => assert.fail('no probe is asked for'),
    }),
    sent,
    closings,
    link,
  };
}

describe("a scribe's connection to a client", () => {
  test('N13: answers a ping, and stays open for a status request', () => {
    const { connection, sent, closings } = open();
    connection.message(PING);
    connection.message(encodeRequest({ kind: 'status', request: 1 }));
    assert.deepEqual(closings, []);
    assert.equal(livenessOf(sent[0] as Uint8Array), 'pong');
    assert.deepEqual(decodeReply(sent[1] as Uint8Array), { kind: 'statusReply', request: 1, status: { is: 'well' } });
  });

  test('answers a request to measure the disk', async () => {
    const { connection, sent } = open();
    connection.message(encodeRequest({ kind: 'measureDisk', request: 4 }));
    await new Promise(setImmediate);
    assert.deepEqual(decodeReply(sent[0] as Uint8Array), { kind: 'statusReply', request: 4, status: TIMES });
  });

  test('refuses a proposal with NOT_LEADER', () => {
    const { connection, sent } = open();
    connection.message(
      encodeRequest({
        kind: 'propose',
        request: 1,
        deadlineMillis: 1,
        evenIfFull: false,
        count: 1,
        section: encodeEntry(Buffer.from('x')),
      }),
    );
    const reply = decodeReply(sent[0] as Uint8Array);
    assert.ok(reply.kind === 'failure');
    assert.deepEqual([reply.code, reply.outcome], ['NOT_LEADER', 'not-executed']);
  });

  test('C08: refuses block requests over its limit, and accepts more after it has answered one', async () => {
    const answers: ((answer: BlobAnswer) => void)[] = [];
    const call = () => new Promise<BlobAnswer>((resolve) => answers.push(resolve));
    const { connection, sent } = open({ ...NO_BLOBS, call });
    const ask = (request: number) => connection.message(encodeRequest({ ...REQUESTS.readBlob, request }));
    for (let request = 0; request <= MAX_BLOCK_REQUESTS; request++) ask(request);
    assert.equal(answers.length, MAX_BLOCK_REQUESTS);
    const refusal = decodeReply(sent[0] as Uint8Array);
    assert.ok(refusal.kind === 'failure' && refusal.request === MAX_BLOCK_REQUESTS);
    assert.deepEqual([refusal.code, refusal.outcome], ['OVERLOADED', 'not-executed']);
    answers[0]?.({ kind: 'blobPiece', piece: Buffer.from('block') });
    await new Promise(setImmediate);
    assert.deepEqual(decodeReply(sent[1] as Uint8Array).kind, 'blobPiece');
    ask(100);
    assert.equal(answers.length, MAX_BLOCK_REQUESTS + 1);
  });

  test('C05: sends no blocks to a client that does not read its answers', () => {
    const { connection, sent, link } = open({ ...NO_BLOBS, call: () => assert.fail('it was read') });
    link.outboxBytes = 2 ** 30;
    connection.message(encodeRequest(REQUESTS.readBlob));
    const reply = decodeReply(sent[0] as Uint8Array);
    assert.ok(reply.kind === 'failure' && reply.code === 'OVERLOADED');
  });

  test('closes when it receives a malformed request', () => {
    const { connection, closings } = open();
    connection.message(Buffer.from('nonsense'));
    assert.equal(closings.length, 1);
  });
});
