/** Tests the project's own WebSocket code: the opening handshake, and the addon's frame reader against `ws`. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { Writable } from 'node:stream';
import { after, describe, it, test } from 'node:test';
import * as ws from 'ws';
import type { FramingHandlers } from '../../../src/net/links/transport/framing.ts';
import { NativeFramings } from '../../../src/net/links/transport/native-framing.ts';
import {
  acceptanceOf,
  failureIn,
  type Head,
  newKey,
  readHead,
  upgradeRequest,
} from '../../../src/net/links/transport/upgrade.ts';
import { Random } from '../../../src/tools/stress/random.ts';

// The opening handshake. test/net/links/conformance.test.ts runs it against uWebSockets.js.

/** Feeds `parts` to `readHead`. Returns null if the reader refuses them, and undefined if it waits for more. */
function headOf(...parts: readonly string[]): Head | null | undefined {
  const socket = new EventEmitter();
  let found: Head | null | undefined;
  readHead(socket as Socket, (head) => (found = head));
  for (const part of parts) socket.emit('data', Buffer.from(part, 'latin1'));
  return found;
}

test('an upgrade request is parsed wherever it is split, and the bytes after it are kept', () => {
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

test('a request head that is not HTTP or is too long is refused at once', () => {
  assert.equal(headOf('GET / HT'), undefined);
  for (const parts of [['\x16\x03\x01'], ['*1\r\n'], ['GET', '\0'], ['GET /', ...Array(17).fill('a'.repeat(1024))]])
    assert.equal(headOf(...parts), null);
});

// Compares the addon's reader of WebSocket frames with that of the library `ws`.

const { Receiver } = ws as unknown as { Receiver: new (options: object) => Writable };
const SEEDS = Number(process.env.SEEDS ?? 500);
const MAX_BYTES = 70_000;
const LENGTHS = [0, 0, 1, 2, 3, 7, 124, 125, 126, 127, 300, 4095, 4096];
const LARGE_LENGTHS = [65_535, 65_536, MAX_BYTES, MAX_BYTES + 1];
const CODES = [0, 999, 1000, 1003, 1004, 1005, 1006, 1007, 1014, 1015, 2999, 3000, 4999, 5000];

type Event = readonly [kind: string, detail?: Buffer | number | string];

const source = new Random(1);
const NOISE = Buffer.from(Array.from({ length: 2 * MAX_BYTES }, () => source.integer(0, 256)));

/** Encodes a frame independently of production code, with any mask and sometimes with an overlong length field. */
function frame(random: Random, first: number, payload: Buffer, isMasked: boolean): Buffer {
  const minWidth = payload.length < 126 ? 0 : payload.length < 65_536 ? 2 : 8;
  const width = random.chance(0.05) ? 8 : minWidth;
  const length = Buffer.alloc(8);
  length.writeBigUInt64BE(BigInt(payload.length));
  const second = (isMasked ? 128 : 0) + (width === 0 ? payload.length : width === 2 ? 126 : 127);
  const at = random.integer(0, 1000);
  const mask = isMasked && random.chance(0.5) ? NOISE.subarray(at, at + 4) : Buffer.alloc(isMasked ? 4 : 0);
  const masked = mask.some(Boolean) ? payload.map((byte, index) => byte ^ mask[index % 4]!) : payload;
  return Buffer.concat([Buffer.from([first, second]), length.subarray(8 - width), mask, masked]);
}

/** Generates mostly valid frames, followed by zeros, because `ws` reports some faults only after further bytes. */
function conversation(random: Random, isMasked: boolean): Buffer {
  const frames: Buffer[] = [];
  let isInMessage = false;
  for (let left = random.integer(1, 16); left > 0; left--) {
    const at = random.integer(0, 1000);
    let payload = NOISE.subarray(at, at + random.pick(random.chance(0.03) ? LARGE_LENGTHS : LENGTHS));
    let first: number;
    if (random.chance(0.03)) {
      const code = random.pick(CODES);
      first = 0x88;
      payload = Buffer.from([code >> 8, code & 255, 98, 121]).subarray(0, random.integer(0, 5));
    } else if (random.chance(0.2)) {
      first = random.pick([0x89, 0x8a]);
      payload = payload.subarray(0, 126);
    } else {
      first = (isInMessage ? 0 : 2) + (random.chance(0.6) ? 128 : 0);
      isInMessage = first < 128;
    }
    const bytes = frame(random, first, payload, isMasked);
    if (random.chance(0.05)) bytes[random.integer(0, Math.min(10, bytes.length))]! ^= 1 << random.integer(0, 8);
    frames.push(bytes);
  }
  return Buffer.concat([...frames, Buffer.alloc(MAX_BYTES + 16)]);
}

function readByOracle(bytes: Buffer, isMasked: boolean): Event[] {
  const events: Event[] = [];
  const receiver = new Receiver({ isServer: isMasked, maxPayload: MAX_BYTES, skipUTF8Validation: true });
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

/** Returns handlers that record events. Like `keptFrame`, they copy a message only if it shares its buffer. */
const recordingIn = (events: Event[], end: (event: Event) => void): Omit<FramingHandlers, 'read' | 'ended'> => ({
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
async function readNatively(rest: Buffer, isMasked: boolean): Promise<Event[]> {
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

describe('WebSocket frames', () => {
  it('N16: are read by the addon as `ws` reads them, also when they are damaged', async () => {
    const endings = new Set<string>();
    for (let seed = 0; seed < SEEDS; seed++) {
      const random = new Random(seed);
      const isMasked = random.chance(0.5);
      const bytes = conversation(random, isMasked);
      const ours = await readNatively(bytes, isMasked);
      const expected = readByOracle(bytes, isMasked);
      const [kind, detail] = ours.at(-1) ?? [];
      endings.add(kind === 'violated' ? String(detail) : String(kind));
      // `ws` accepts a text frame and reads on, while the addon refuses it. The events before it must be equal.
      if (detail === 1003) {
        ours.pop();
        assert.notEqual(expected[ours.length]?.[0], 'message', `seed ${seed}`);
        expected.length = ours.length;
      }
      assert.deepEqual(ours, expected, `seed ${seed}`);
    }
    for (const ending of ['1002', '1009', 'closing']) assert.ok(endings.has(ending), `no seed ends with ${ending}`);
  });
});
