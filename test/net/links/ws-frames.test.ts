/** Tests what links add to the library `ws`: limits on the number of pieces of a message, and reuse of buffers. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { type TestContext, test } from 'node:test';
import { ReadBuffers } from '../../../src/net/links/transport/read-buffers.ts';
import { selectTransport } from '../../../src/net/links/transport/select.ts';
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

/** Sends the largest frame that the server accepts. Each piece is sent when the previous piece has been read. */
async function sendInPieces(context: TestContext, pieceBytes: number): Promise<End> {
  const maxFrameBytes = 256 * 1024;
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
  assert.equal(frames[0]?.length, 256 * 1024);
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

test('loading the library leaves no global function require behind', () => {
  assert.equal('require' in globalThis, false);
});
