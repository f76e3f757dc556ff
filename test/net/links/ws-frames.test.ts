/** Tests what links add to the library `ws`: limits on the number of pieces of a message, and reuse of buffers. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { type TestContext, test } from 'node:test';
import { DirectReads } from '../../../src/net/links/transport/direct-reads.ts';
import { holdMessage, MessageJoiner, releaseMessage } from '../../../src/net/links/transport/large-messages.ts';
import { ReadBuffers } from '../../../src/net/links/transport/read-buffers.ts';
import { selectTransport } from '../../../src/net/links/transport/select.ts';
import { Receiver, Sender } from '../../../src/net/links/transport/ws-library.ts';
import { fc } from '../../harness/property.ts';
import { dial, type End, LIMITS, type Limits, rawUpgraded, Server } from './ends.ts';

const transport = await selectTransport('ws');

async function serve(context: TestContext, limits: Limits = LIMITS): Promise<Server> {
  const server = await Server.start(transport, limits);
  context.after(() => server.listener.close());
  return server;
}

test('N16: a message in very many fragments closes the link with 1008', async (context) => {
  const server = await serve(context);
  const socket = await rawUpgraded(server.listener.port);
  const fragment = (opcode: number): Buffer => Buffer.of(opcode, 0x81, 0, 0, 0, 0, 1);
  socket.resume().write(Buffer.concat([fragment(2), ...Array.from({ length: 1000 }, () => fragment(0))]));
  const far = await server.next();
  await far.untilClosed();
  assert.equal(far.closes[0]!.code, 1008);
});

test('N16: a large frame that arrives byte by byte closes the link with 1008', async (context) => {
  const server = await serve(context, { ...LIMITS, maxFrameBytes: 4096 });
  const socket = await rawUpgraded(server.listener.port);
  const far = await server.next();
  far.partial = () => void socket.write('x');
  socket.setNoDelay().resume();
  socket.write(Buffer.of(0x82, 0x80 | 126, 0x10, 0, 0, 0, 0, 0));
  await far.until(({ closes, frames }) => closes.length + frames.length > 0);
  assert.equal(far.closes[0]?.code, 1008);
});

/**
 * Sends the largest frame that the server accepts, which is too large for pooled memory. Each piece is sent when the
 * previous piece has been read.
 */
async function sendInPieces(context: TestContext, pieceBytes: number): Promise<End> {
  const maxFrameBytes = 1024 * 1024;
  const server = await serve(context, { ...LIMITS, maxFrameBytes });
  const socket = await rawUpgraded(server.listener.port);
  const far = await server.next();
  let leftBytes = maxFrameBytes;
  far.partial = () => {
    socket.write(Buffer.alloc(Math.min(pieceBytes, leftBytes)));
    leftBytes -= pieceBytes;
  };
  const header = Buffer.of(0x82, 0x80 | 127, ...new Uint8Array(12));
  header.writeUInt32BE(maxFrameBytes, 6);
  socket.setNoDelay().resume().write(header);
  await far.until(({ closes, frames }) => closes.length + frames.length > 0);
  return far;
}

test('the largest frame is delivered if each read brings one full TCP segment', async (context) => {
  const { frames } = await sendInPieces(context, 1200);
  assert.equal(frames[0]?.length, 1024 * 1024);
});

test('N16: the largest frame closes the link with 1008 if reads are much smaller than a TCP segment', async (context) => {
  const { closes } = await sendInPieces(context, 512);
  assert.equal(closes[0]?.code, 1008);
});

test('messages that a dialler keeps stay intact when it reuses its read buffers', async (context) => {
  const server = await serve(context, { ...LIMITS, maxOutboxBytes: 2 ** 26 });
  const noise = randomBytes(2 ** 21);
  const lengths = [10, 5000, 2 ** 14, 70_000, 2 ** 18 - 1, 2 ** 18, 2 ** 20];
  const messagesFor = (caller: number): Buffer[] =>
    Array.from({ length: 50 }, (_, turn) =>
      noise.subarray(caller * 1000 + turn).subarray(0, lengths[turn % lengths.length]),
    );
  const callers = [];
  for (let count = 0; count < 3; count++) callers.push(await dial(transport, server.address));
  for (const caller of callers.keys()) {
    const far = await server.next(caller);
    for (const message of messagesFor(caller)) assert.ok(far.link!.send(message));
  }
  await Promise.all(callers.map((near) => near.frameCount(50)));
  for (const [caller, { frames }] of callers.entries())
    assert.ok(messagesFor(caller).every((message, turn) => message.equals(frames[turn]!)));
});

test('a large message to an accepted link arrives in pooled memory', async (context) => {
  const server = await serve(context);
  const near = await dial(transport, server.address);
  const far = await server.next();
  const isPooled = new Promise((resolve) =>
    far.link!.setHandlers({ message: (frame) => resolve(holdMessage(frame)), closed() {} }),
  );
  near.link!.send(Buffer.alloc(200_000));
  assert.equal(await isPooled, true);
});

test('a burst of large and small messages to an accepted link arrives intact, read partly in place', async (context) => {
  const limits = { ...LIMITS, maxOutboxBytes: 2 ** 26 };
  const server = await serve(context, limits);
  const near = await dial(transport, server.address, limits);
  const far = await server.next();
  const reads = context.mock.method(DirectReads.prototype, 'readAfter');
  const noise = randomBytes(2 ** 20);
  const lengths = [10 ** 6, 10, 70_000, 2 ** 18, 2 ** 16];
  const sent = Array.from({ length: 80 }, (_, turn) => noise.subarray(turn, turn + lengths[turn % lengths.length]!));
  for (const message of sent) assert.ok(near.link!.send(message));
  await far.frameCount(sent.length);
  assert.ok(sent.every((message, turn) => message.equals(far.frames[turn]!)));
  assert.ok(reads.mock.calls.some(({ result }) => result! > 0));
});

test('a full read buffer is used again only after its chunks were released', () => {
  const buffers = new ReadBuffers();
  const fillNext = (): ArrayBufferLike => {
    const space = (buffers.onread.buffer as () => Buffer)();
    buffers.onread.callback(space.length, space);
    return space.buffer;
  };
  const held = new Set(Array.from({ length: 5 }, fillNext));
  assert.equal(held.size, 5);
  buffers.releaseEarlierChunks();
  assert.ok(held.has(fillNext()));
});

const NOISE = randomBytes(300_000);

function frameOf(payload: Uint8Array, opcode = 2, fin = true, mask = false): Buffer {
  const generateMask = (bytes: Buffer): void => void bytes.fill(7);
  return Buffer.concat(Sender.frame(payload, { opcode, fin, mask, generateMask, readOnly: true }));
}

/** Returns a `MessageJoiner` in front of the library's receiver, which calls `received` with each message. */
function joinerFor(received: (message: Buffer) => void, isServer = false): MessageJoiner {
  const limits = { maxPayload: NOISE.length, maxFragments: 0, maxBufferedChunks: 0 };
  const receiver = new Receiver({ isServer, skipUTF8Validation: true, ...limits });
  receiver.on('message', received).on('error', () => {});
  return new MessageJoiner(NOISE.length, (chunk) => void receiver.write(chunk));
}

test('messages arrive unchanged through the joiner, wherever reads end and whether or not they are in place', () => {
  const length = fc.constantFrom(0, 1, 125, 126, 32_767, 32_768, 65_535, 65_536, 131_072, 250_000);
  const messages = fc.array(fc.record({ length, isFragmented: fc.boolean() }), { minLength: 1, maxLength: 6 });
  const read = fc.record({ bytes: fc.constantFrom(1, 3, 9, 5000, 70_000, 10 ** 6), isInPlace: fc.boolean() });
  fc.assert(
    fc.property(messages, fc.array(read, { maxLength: 9 }), fc.boolean(), (messages, someReads, isMasked) => {
      const sent = messages.map(({ length }, turn) => NOISE.subarray(turn, turn + length));
      const frames = sent.flatMap((payload, turn) =>
        messages[turn]!.isFragmented
          ? [
              frameOf(payload.subarray(0, 40_000), 2, false, isMasked),
              frameOf(Buffer.of(1), 10, true, isMasked),
              frameOf(payload.subarray(40_000), 0, true, isMasked),
            ]
          : frameOf(payload, 2, true, isMasked),
      );
      const received: Buffer[] = [];
      const joiner = joinerFor((message) => received.push(Buffer.from(message)), isMasked);
      const reads = [...someReads, { bytes: 20_000, isInPlace: true }];
      for (let rest = Buffer.concat(frames), turn = 0; rest.length > 0; turn++) {
        const { bytes, isInPlace } = reads[turn % reads.length]!;
        const space = (isInPlace ? joiner.space : null) ?? Buffer.allocUnsafe(bytes);
        const length = rest.copy(space, 0, 0, bytes);
        rest = rest.subarray(length);
        joiner.write(space.subarray(0, length));
      }
      assert.equal(received.length, sent.length);
      assert.ok(sent.every((payload, turn) => payload.equals(received[turn]!)));
    }),
    { numRuns: 100 },
  );
});

test('the memory of a large message is reused, but not while the message is held', () => {
  const receive = (turn: number, holds: boolean): Buffer => {
    let received: Buffer | undefined;
    const joiner = joinerFor((message) => {
      received = message;
      if (holds) assert.ok(holdMessage(message));
    });
    const frame = frameOf(NOISE.subarray(turn, turn + 100_000));
    joiner.write(frame.subarray(0, 100));
    joiner.write(frame.subarray(100));
    return received!;
  };
  const first = receive(0, false);
  const held = receive(1, true);
  assert.ok(held.buffer === first.buffer);
  assert.ok(receive(2, false).buffer !== held.buffer);
  assert.ok(held.equals(NOISE.subarray(1, 100_001)));
  releaseMessage(held);
  assert.ok(receive(3, false).buffer === held.buffer);
});

test('N16: the joiner takes no memory for a frame that is declared larger than the limit', () => {
  const joiner = joinerFor(() => assert.fail('a message'));
  joiner.write(frameOf(Buffer.alloc(NOISE.length + 1)).subarray(0, 100));
  assert.equal(joiner.space, null);
});

test('loading the library leaves no global function require behind', () => {
  assert.equal('require' in globalThis, false);
});
