/**
 * Tests the codec of messages between peers. Random messages must survive a round trip, and the decoder must refuse
 * every frame that a correct peer could not have sent.
 */

import assert from 'node:assert/strict';
import { describe, it, test } from 'node:test';
import { crc32c } from '../../src/base/addon/addon.ts';
import { isScriptoriumError } from '../../src/base/errors.ts';
import { MAX_FRAME_BYTES, MAX_INTEGER } from '../../src/core/limits.ts';
import type { Append, Message } from '../../src/core/messages.ts';
import type { Configuration } from '../../src/core/types.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { encodeNoopBatch } from '../../src/wire/batch/batch.ts';
import { FRAME_HEADER_BYTES, FRAME_TYPES, finishFrame, startFrame } from '../../src/wire/frame.ts';
import { decodeMessage, encodeMessage, framesBatches } from '../../src/wire/message.ts';
import { fc } from '../harness/property.ts';
import { rotation } from '../harness/rotation.ts';
import { message, messages } from './arbitraries.ts';
import { forge, headBytesOf, resealed } from './frames.ts';
import { BATCHES, MESSAGES, SAMPLES } from './samples.ts';

const BAD_FRAME = { code: 'BAD_FRAME' };
const BAD_BATCH = { code: 'BAD_BATCH' };

/** Encodes an append with arbitrary changes. The encoder does not validate them. */
const append = (changes: Partial<Append>): Uint8Array => encodeMessage({ ...MESSAGES.append, ...changes });

describe('message codec', () => {
  for (const [kind, arbitrary] of Object.entries(messages) as [Message['kind'], fc.Arbitrary<Message>][]) {
    it(`${kind} decodes to what was encoded`, () => {
      fc.assert(
        fc.property(arbitrary, (sent) => {
          const frame = encodeMessage(sent);
          assert.deepEqual(decodeMessage(frame), sent);
          assert.equal(framesBatches(frame), kind === 'append' || kind === 'readReply');
        }),
        { numRuns: 300 },
      );
    });
  }

  it('N05: a frame with a forged head is refused, or re-encodes to the same bytes', () => {
    const change = fc.tuple(fc.nat(400), fc.nat(255));
    fc.assert(
      fc.property(message, fc.array(change, { minLength: 1, maxLength: 4 }), (sent, changes) => {
        const frame = encodeMessage(sent);
        const forged = forge(frame, (bytes) => {
          for (const [at, value] of changes) bytes[8 + (at % (headBytesOf(frame) - 8))] = value;
        });
        assertCanonical(forged);
      }),
      { numRuns: 5000 },
    );
  });

  it('N05: random bytes in a valid frame are refused, or re-encode to the same bytes', () => {
    const types = fc.constantFrom(...Object.values(FRAME_TYPES));
    fc.assert(
      fc.property(types, fc.uint8Array({ maxLength: 120 }), (type, head) => {
        const writer = startFrame(type, head.length);
        writer.raw(head);
        assertCanonical(Buffer.from(finishFrame(writer)));
      }),
      { numRuns: 5000 },
    );
  });

  it('decoded batches share the memory of the frame', () => {
    const frame = append({});
    const { batches } = decodeMessage(frame) as Append;
    for (const { bytes } of batches) assert.equal(bytes.buffer, frame.buffer);
  });

  it('N01: refuses a frame beyond the size limit', () => {
    assert.throws(() => decodeMessage(Buffer.alloc(MAX_FRAME_BYTES + 1)), BAD_FRAME);
  });

  it('N03: refuses an unknown frame type', () => {
    const frame = encodeMessage(MESSAGES.probe);
    const types = new Set<number>(Object.values(MESSAGES).map((known) => encodeMessage(known)[8]!));
    for (let type = 0; type < 256; type += 1) {
      if (types.has(type)) continue;
      assert.throws(() => decodeMessage(forge(frame, (bytes) => bytes.writeUInt8(type, 8))), BAD_FRAME);
    }
  });

  it('N03: refuses a header with reserved bits, another sublog or a wrong length', () => {
    const frame = encodeMessage(MESSAGES.probe);
    for (let bit = 9 * 8; bit < FRAME_HEADER_BYTES * 8; bit += 1) {
      const forged = forge(frame, (bytes) => {
        bytes[bit >> 3]! ^= 1 << (bit & 7);
      });
      assert.throws(() => decodeMessage(forged), BAD_FRAME, `bit ${bit}`);
    }
  });

  it('N05: refuses a wrong head length', () => {
    const frame = append({});
    for (const lie of [0, FRAME_HEADER_BYTES - 1, frame.length + 1, 2 ** 31, 2 ** 32 - 1]) {
      const forged = Buffer.from(frame);
      forged.writeUInt32LE(lie, 4);
      assert.throws(() => decodeMessage(resealed(forged)), BAD_FRAME);
    }
  });

  it('N04: refuses a damaged batch after a valid head', () => {
    const frame = Buffer.from(append({}));
    frame[frame.length - 1]! ^= 1;
    assert.throws(() => decodeMessage(frame), BAD_BATCH);
  });

  it('N20: refuses batches after a message that may not carry any', () => {
    const frame = forge(Buffer.concat([encodeMessage(MESSAGES.probe), BATCHES.noop.bytes]), (bytes) =>
      bytes.writeUInt32LE(bytes.length, 12),
    );
    assert.throws(() => decodeMessage(frame), { ...BAD_FRAME, message: /batches/ });
    const refusedRead = encodeMessage({ ...MESSAGES.readReply, outcome: 'gone' });
    assert.throws(() => decodeMessage(refusedRead), BAD_FRAME);
  });

  it('N20: refuses batches that do not follow prev or each other', () => {
    const { noop, command } = BATCHES;
    for (const batches of [[command], [command, noop], [noop, noop], [noop, BATCHES.configuration]]) {
      assert.throws(() => decodeMessage(append({ batches })), BAD_FRAME);
    }
    assert.throws(() => decodeMessage(encodeMessage({ ...MESSAGES.readReply, batches: [noop, noop] })), BAD_FRAME);
  });

  it('N20: refuses an append of term 0, with decreasing terms, or with an entry above its term', () => {
    assert.throws(() => decodeMessage(append({ term: 0, prev: { index: 0, term: 0 }, batches: [] })), BAD_FRAME);
    assert.throws(() => decodeMessage(append({ term: 7 })), BAD_FRAME);
    assert.throws(() => decodeMessage(append({ term: 9, prev: { index: 40, term: 8 } })), BAD_FRAME);
    assert.throws(() => decodeMessage(append({ term: 5, batches: [] })), BAD_FRAME, 'prev above the term');
  });

  it('N20: refuses indexes and terms of 2^53 and more', () => {
    const frame = append({ batches: [] });
    for (const offset of [24, 48, 56, 64, 72]) {
      for (const value of [2n ** 53n, 2n ** 63n, 2n ** 64n - 1n]) {
        const forged = forge(frame, (bytes) => bytes.writeBigUInt64LE(value, offset));
        assert.throws(() => decodeMessage(forged), BAD_FRAME);
      }
    }
    const last = encodeNoopBatch({ term: 1, firstIndex: MAX_INTEGER, timestampMillis: 0 });
    assert.throws(
      () => decodeMessage(append({ prev: { index: MAX_INTEGER - 1, term: 1 }, batches: [last] })),
      BAD_BATCH,
    );
  });

  it('N20: refuses an entry id in which only the index or only the term is 0', () => {
    for (const tail of [
      { index: 0, term: 3 },
      { index: 3, term: 0 },
    ]) {
      assert.throws(() => decodeMessage(encodeMessage({ kind: 'follow', tail })), BAD_FRAME);
    }
  });

  it("N20: refuses a vote request whose term is not above the term of the candidate's tail", () => {
    assert.throws(() => decodeMessage(encodeMessage({ ...MESSAGES.vote, term: 8 })), BAD_FRAME);
    assert.throws(
      () => decodeMessage(encodeMessage({ ...MESSAGES.vote, term: 0, tail: { index: 0, term: 0 } })),
      BAD_FRAME,
    );
  });

  it('N21: refuses names that could break out of a log line or a path', () => {
    for (const workerId of ['', 'a/b', 'a\nb', 'a\u001b[2J', '__proto__ ', 'x'.repeat(65)]) {
      const leader = { ...MESSAGES.leaderNotice.leader!, workerId };
      assert.throws(() => decodeMessage(encodeMessage({ ...MESSAGES.leaderNotice, leader })), BAD_FRAME);
    }
    for (const address of ['x', 'host', 'host:', 'host:123456', 'ho st:1', 'host:1/..', ':1']) {
      const leader = { ...MESSAGES.leaderNotice.leader!, address };
      assert.throws(() => decodeMessage(encodeMessage({ ...MESSAGES.leaderNotice, leader })), BAD_FRAME);
    }
  });

  it('R26: refuses a configuration that lists a disk or a name twice', () => {
    const [first, second] = MESSAGES.probeReply.configuration.configuration.scribes;
    const duplicates = [
      [first!, { ...second!, storageUuid: first!.storageUuid }],
      [first!, { ...second!, scribeId: first!.scribeId }],
    ];
    for (const scribes of duplicates) {
      const configuration = { id: { index: 1, term: 1 }, configuration: { scribes } };
      assert.throws(() => decodeMessage(encodeMessage({ ...MESSAGES.probeReply, configuration })), BAD_FRAME);
    }
  });

  it('R1 R11: refuses a configuration whose quorum sizes are unsafe or zero', () => {
    const { id, configuration: now } = MESSAGES.probeReply.configuration;
    const decoded = (configuration: Configuration): unknown =>
      decodeMessage(encodeMessage({ ...MESSAGES.probeReply, configuration: { id, configuration } }));
    const good = { ...now, quorums: { commit: 1, vote: 3 } };
    assert.deepEqual(decoded(good), { ...MESSAGES.probeReply, configuration: { id, configuration: good } });
    for (const [commit, vote] of [
      [1, 2],
      [2, 1],
      [0, 3],
      [3, 0],
      [4, 4],
      [255, 255],
      [3, 2],
    ] as const) {
      const bad = { ...now, quorums: { commit, vote } };
      assert.throws(() => decoded(bad), BAD_FRAME, `${commit} and ${vote} of 3`);
      assert.throws(() => decoded({ ...now, outgoing: bad }), BAD_FRAME);
      assert.throws(() => decoded({ ...good, target: bad }), BAD_FRAME);
    }
    assert.throws(() => decoded({ ...now, quorums: { commit: 0, vote: 0 } }), BAD_FRAME);
  });

  it('the encoder throws a RangeError for a value that does not fit its field', () => {
    for (const round of [-1, 0.5, Number.NaN, MAX_INTEGER + 1]) {
      assert.throws(() => encodeMessage({ kind: 'probe', round }), RangeError);
    }
    assert.throws(() => encodeMessage({ ...MESSAGES.vote, incarnation: 'xyz' }), RangeError);
    assert.throws(() => encodeMessage({ ...MESSAGES.vote, incarnation: 'g'.repeat(32) }), RangeError);
  });
});

/** Asserts that `frame` is refused or re-encodes to the same bytes, since every message has one encoding. */
function assertCanonical(frame: Buffer): void {
  let decoded: Message;
  try {
    decoded = decodeMessage(frame);
  } catch (error) {
    assert.ok(isScriptoriumError(error), `not a typed error: ${String(error)}`);
    return;
  }
  assert.deepEqual(Buffer.from(encodeMessage(decoded)), frame);
}

// A fuzz test with frames whose lengths and checksum are right, but whose fields are distorted. The decoder must either
// read such a frame or throw a ScriptoriumError.

const FRAMES = 50_000;
/** Byte values at the boundaries of lengths, counts and numbers. */
const EDGES = [0, 1, 0x7f, 0x80, 0xff];

function distort(frame: Uint8Array, random: Random): Uint8Array {
  const bytes = Buffer.from(frame);
  const headBytes = bytes.readUInt32LE(4);
  for (let changes = random.integer(1, 5); changes > 0; changes -= 1) {
    const at = random.chance(0.1) ? 8 : random.integer(FRAME_HEADER_BYTES, Math.max(headBytes, FRAME_HEADER_BYTES + 1));
    if (at < bytes.length) bytes[at] = random.chance(0.5) ? random.pick(EDGES) : random.integer(0, 256);
  }
  bytes.writeUInt32LE(crc32c(bytes, 4, headBytes), 0);
  return bytes;
}

test(`N03 N05 N20: each of ${FRAMES} hostile frames decodes or throws a ScriptoriumError`, (context) => {
  const random = new Random(rotation.seed);
  let refused = 0;
  for (let count = 0; count < FRAMES; count += 1) {
    const { name, frame, decode } = random.pick(SAMPLES);
    const hostile = distort(frame, random);
    try {
      decode(hostile);
    } catch (error) {
      const text = Buffer.from(hostile).toString('hex');
      assert.ok(isScriptoriumError(error), `${name} ${text}: ${(error as Error).stack}`);
      refused += 1;
    }
  }
  context.diagnostic(`refused ${refused}`);
});
