/** The WebSocket protocol as this project speaks it. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { Writable } from 'node:stream';
import { after, describe, it, test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import * as ws from 'ws';
import { NativeFramings } from '../../../src/net/links/transport/native-framing.ts';
import {
  acceptanceOf,
  failureIn,
  type Head,
  newKey,
  readHead,
  upgradeRequest,
} from '../../../src/net/links/transport/upgrade.ts';
import { BINARY, type FrameHandlers, FrameReader, wholeFrame } from '../../../src/net/links/transport/ws-frames.ts';
import { Random } from '../../../src/tools/stress/random.ts';

// The opening handshake. test/net/links/conformance.test.ts runs it against uWebSockets.js.

/** Undefined if the reader waits for more. */
function headOf(...parts: readonly string[]): Head | null | undefined {
  const socket = new EventEmitter();
  let found: Head | null | undefined;
  readHead(socket as Socket, (head) => (found = head));
  for (const part of parts) socket.emit('data', Buffer.from(part, 'latin1'));
  return found;
}

test('a request is understood wherever it is cut, and what follows it is kept', () => {
  const key = newKey();
  const request = upgradeRequest('host:1', key, false);
  for (let cut = 1; cut < request.length; cut++) {
    const head = headOf(request.slice(0, cut), `${request.slice(cut)}\x82\x00`)!;
    assert.deepEqual([...head.rest], [0x82, 0]);
    const answer = headOf(acceptanceOf(head, false))!;
    assert.equal(failureIn(answer, key), null);
    assert.notEqual(failureIn(answer, newKey()), null);
  }
});

test('what is no HTTP, or never ends, is refused without waiting', () => {
  assert.equal(headOf('GET / HT'), undefined);
  for (const parts of [['\x16\x03\x01'], ['*1\r\n'], ['GET', '\0'], ['GET /', ...Array(17).fill('a'.repeat(1024))]])
    assert.equal(headOf(...parts), null);
});

// Compares the reader and writer of WebSocket frames with those of the library `ws`.

const { Receiver } = ws as unknown as { Receiver: new (options: object) => Writable };
const SEEDS = Number(process.env.SEEDS ?? 500);
const MAX_BYTES = 70_000;
const LENGTHS = [0, 0, 1, 2, 3, 7, 124, 125, 126, 127, 300, 4095, 4096];
const LARGE_LENGTHS = [65_535, 65_536, MAX_BYTES, MAX_BYTES + 1];
const CODES = [0, 999, 1000, 1003, 1004, 1005, 1006, 1007, 1014, 1015, 2999, 3000, 4999, 5000];

type Event = readonly [kind: string, detail?: Buffer | number | string];

const source = new Random(1);
const NOISE = Buffer.from(Array.from({ length: 2 * MAX_BYTES }, () => source.integer(0, 256)));

/** Written apart from the product: with any mask, and with lengths in more bytes than they need. */
function frame(random: Random, first: number, payload: Buffer, isMasked: boolean): Buffer {
  const minWidth = payload.length < 126 ? 0 : payload.length < 65_536 ? 2 : 8;
  const width = random.chance(0.05) ? 8 : minWidth;
  const length = Buffer.alloc(8);
  length.writeBigUInt64BE(BigInt(payload.length));
  const second = (isMasked ? 128 : 0) + (width === 0 ? payload.length : width === 2 ? 126 : 127);
  const at = random.integer(0, 1000);
  const mask = isMasked && random.chance(0.5) ? NOISE.subarray(at, at + 4) : Buffer.alloc(isMasked ? 4 : 0);
  const body = mask.some(Boolean) ? payload.map((byte, index) => byte ^ mask[index % 4]!) : payload;
  return Buffer.concat([Buffer.from([first, second]), length.subarray(8 - width), mask, body]);
}

/** Mostly valid frames. It ends with zeros, because `ws` reports some faults later than others. */
function conversation(random: Random, isMasked: boolean): Buffer {
  const frames: Buffer[] = [];
  let isInMessage = false;
  for (let left = random.integer(1, 16); left > 0; left--) {
    const at = random.integer(0, 1000);
    let payload = NOISE.subarray(at, at + random.pick(random.chance(0.03) ? LARGE_LENGTHS : LENGTHS));
    let first: number;
    if (random.chance(0.03)) {
      const code = random.pick(CODES);
      [first, payload] = [0x88, Buffer.from([code >> 8, code & 255, 98, 121]).subarray(0, random.integer(0, 5))];
    } else if (random.chance(0.2)) [first, payload] = [random.pick([0x89, 0x8a]), payload.subarray(0, 126)];
    else {
      first = (isInMessage ? 0 : 2) + (random.chance(0.6) ? 128 : 0);
      isInMessage = first < 128;
    }
    const bytes = frame(random, first, payload, isMasked);
    if (random.chance(0.05)) bytes[random.integer(0, Math.min(10, bytes.length))]! ^= 1 << random.integer(0, 8);
    frames.push(bytes);
  }
  return Buffer.concat([...frames, Buffer.alloc(MAX_BYTES + 16)]);
}

function readByOracle(bytes: Buffer, isMasked: boolean, maxPayload = MAX_BYTES): Event[] {
  const events: Event[] = [];
  const receiver = new Receiver({ isServer: isMasked, maxPayload, skipUTF8Validation: true });
  receiver.on('message', (data: Buffer, isBinary: boolean) => events.push(isBinary ? ['message', data] : ['text']));
  receiver.on('ping', (data: Buffer) => events.push(['ping', data]));
  receiver.on('pong', () => events.push(['pong']));
  receiver.on('conclude', (code: number, reason: Buffer) => events.push(['closing', `${code} ${reason}`]));
  receiver.on('error', () => undefined);
  receiver.write(Buffer.from(bytes));
  const error = receiver.errored as NodeJS.ErrnoException | null;
  if (error !== null)
    events.push(['violated', /LENGTH$/.test(error.code!) && !/CONTROL/.test(error.code!) ? 1009 : 1002]);
  return events;
}

/** Keeps what `keptFrame` would not copy. */
const recordingIn = (events: Event[], end: (event: Event) => void): FrameHandlers => ({
  message: (data) => events.push(['message', data.length === data.buffer.byteLength ? data : Buffer.from(data)]),
  ping: (data) => events.push(['ping', Buffer.from(data)]),
  pong: () => events.push(['pong']),
  closing: (code, reason) => end(['closing', `${code} ${reason}`]),
  violated: (code) => end(['violated', code]),
});

const framings = new NativeFramings();
const server = createServer({ allowHalfOpen: true }).listen(0, '127.0.0.1');
await once(server, 'listening');
after(() => server.close());

/** native/fuzz/link_fuzz.cc shows that this reader does not depend on where its input is cut. */
async function readNatively(_random: Random, rest: Buffer, isMasked: boolean): Promise<Event[]> {
  const peer = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [socket] = (await once(server, 'connection')) as [Socket];
  const limits = { maxFrameBytes: MAX_BYTES, maxOutboxBytes: 0 };
  const framing = framings.takeOver(socket, { ...limits, isDialled: !isMasked, answer: '', rest })!;
  const events: Event[] = [];
  peer.end();
  await new Promise<void>((ended) =>
    framing.start({ ...recordingIn(events, (it) => events.push(it)), read() {}, ended }),
  );
  for (const end of [peer, socket]) end.destroy();
  return events;
}

/** Reads in pieces of any size, from memory that is overwritten after each. */
function readInPieces(random: Random, bytes: Buffer, isMasked: boolean, maxBytes = MAX_BYTES): Event[] {
  const events: Event[] = [];
  let isOver = false;
  const end = (event: Event): void => {
    events.push(event);
    isOver = true;
  };
  const reader = new FrameReader(recordingIn(events, end), isMasked, maxBytes);
  for (let at = 0, readsAfterEnd = 0; at < bytes.length && readsAfterEnd < 2; readsAfterEnd += Number(isOver)) {
    const length = bytes.copy(PIECE, 0, at, at + random.integer(1, random.pick([2, 16, 300, PIECE.length])));
    reader.read(PIECE, length);
    PIECE.fill(0xee, 0, length);
    at += length;
  }
  return events;
}
const PIECE = Buffer.alloc(20_000);

describe('WebSocket frames', () => {
  for (const [who, read] of Object.entries({ JavaScript: readInPieces, 'the addon': readNatively }))
    it(`N16: are read by ${who} as \`ws\` reads them, also when they are damaged`, async () => {
      const endings = new Set<string>();
      for (let seed = 0; seed < SEEDS; seed++) {
        const random = new Random(seed);
        const isMasked = random.chance(0.5);
        const bytes = conversation(random, isMasked);
        const ours = await read(random, bytes, isMasked);
        const expected = readByOracle(bytes, isMasked);
        const [kind, detail] = ours.at(-1) ?? [];
        endings.add(kind === 'violated' ? String(detail) : String(kind));
        // `ws` accepts text, and reads on. What came before must still be the same.
        if (detail === 1003) {
          ours.pop();
          assert.notEqual(expected[ours.length]?.[0], 'message', `seed ${seed}`);
          expected.length = ours.length;
        }
        assert.deepEqual(ours, expected, `seed ${seed}`);
      }
      for (const ending of ['1002', '1009', 'closing']) assert.ok(endings.has(ending), `no seed ends with ${ending}`);
    });

  it('are written so that `ws` reads them', () => {
    for (const isMasked of [false, true])
      for (const length of [...LENGTHS, 65_535, 65_536]) {
        const payload = NOISE.subarray(0, length);
        assert.deepEqual(readByOracle(wholeFrame(BINARY, payload, isMasked), isMasked), [['message', payload]]);
      }
  });

  it('may be received partly at their destination, which is never in a message that was given away', () => {
    for (let seed = 0; seed < 8; seed++) {
      const [random, isMasked] = [new Random(seed), seed % 2 === 0];
      // Whole messages, and one in fragments with a ping and a pong between them.
      const frames = [0x82, 0x82, 0x02, 0x89, 0x00, 0x8a, 0x80, 0x82].map((first) => {
        const length = first > 0x88 ? 125 : random.pick([100_001, 2 ** 17, 2 ** 19]);
        return frame(random, first, Buffer.alloc(length, NOISE.subarray(random.integer(0, 1000))), isMasked);
      });
      const bytes = Buffer.concat(frames);
      const events: Event[] = [];
      const reader = new FrameReader(
        recordingIn(events, (it) => events.push(it)),
        isMasked,
        bytes.length,
      );
      let directReads = 0;
      for (let at = 0; at < bytes.length; ) {
        const into = (random.chance(0.7) && reader.destination) || PIECE;
        const length = bytes.copy(into, 0, at, at + random.integer(1, random.pick([16, 50_000, 2 ** 20])));
        reader.read(into, length);
        PIECE.fill(0xee);
        if (into !== PIECE) directReads++;
        at += length;
      }
      assert.ok(directReads > 0, `seed ${seed} has no destination`);
      assert.ok(isDeepStrictEqual(events, readByOracle(bytes, isMasked, bytes.length)), `seed ${seed}`);
    }
  });

  it('never reuses the memory of a message that covers all of it', () => {
    const random = new Random(0);
    const payloads = [12, 12, 18, 18, 19, 19, 19, 20, 20].map((bits, turn) => Buffer.alloc(2 ** bits, turn));
    const bytes = Buffer.concat(payloads.map((payload) => wholeFrame(BINARY, payload, false)));
    const events = readInPieces(random, bytes, false, 2 ** 20);
    assert.ok(payloads.every((payload, turn) => payload.equals(events[turn]![1] as Buffer)));
  });
});
