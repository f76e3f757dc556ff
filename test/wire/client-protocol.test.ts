/** Tests the codecs of the client protocol and of snapshot manifests, with random round trips and forged bytes. */

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { isScriptoriumError } from '../../src/base/errors.ts';
import { decodeReply, decodeRequest, encodeReply, encodeRequest } from '../../src/wire/client-protocol.ts';
import { FRAME_TYPES, finishFrame, startFrame } from '../../src/wire/frame.ts';
import { decodeMessage, encodeMessage } from '../../src/wire/message.ts';
import { type CommandResult, decodeResults, encodeResults, splitResults } from '../../src/wire/results.ts';
import { MANIFEST, SNAPSHOT_BLOCK_BYTES } from '../../src/wire/snapshot.ts';
import { fc } from '../harness/property.ts';
import { bytes, clientReply, clientRequest, snapshot } from './arbitraries.ts';
import { bitFlips, forge, prefixes } from './frames.ts';
import { MESSAGES, REPLIES, REQUESTS, SNAPSHOT } from './samples.ts';

const BAD_FRAME = { code: 'BAD_FRAME' };
/** The offset of a proposal's entry count, after the header, the request number and the deadline. */
const COUNT_OFFSET = 36;

const plain = <T extends object>(value: T): unknown =>
  Object.fromEntries(
    Object.entries(value).map(([key, field]) => [key, field instanceof Uint8Array ? Uint8Array.from(field) : field]),
  );

describe('client protocol', () => {
  it('a request decodes to what was encoded', () => {
    fc.assert(
      fc.property(clientRequest, (sent) => {
        assert.deepEqual(plain(decodeRequest(encodeRequest(sent))), plain(sent));
      }),
      { numRuns: 1000 },
    );
  });

  it('a reply decodes to what was encoded', () => {
    fc.assert(
      fc.property(clientReply, (sent) => {
        assert.deepEqual(plain(decodeReply(encodeReply(sent))), plain(sent));
      }),
      { numRuns: 1000 },
    );
  });

  it('N05: random bytes in a valid frame either decode or throw a ScriptoriumError', () => {
    fc.assert(
      fc.property(
        fc.constantFrom(...Object.values(FRAME_TYPES)),
        fc.uint8Array({ maxLength: 80 }),
        fc.constantFrom<(frame: Uint8Array) => unknown>(decodeRequest, decodeReply),
        (type, head, decode) => {
          const writer = startFrame(type, head.length);
          writer.raw(head);
          try {
            decode(finishFrame(writer));
          } catch (error) {
            assert.ok(isScriptoriumError(error), String(error));
          }
        },
      ),
      { numRuns: 5000 },
    );
  });

  it('N05: a proposal with a wrong entry count, or without entries, is refused', () => {
    const frame = encodeRequest(REQUESTS.propose);
    for (const count of [0, 1, 3, 2 ** 32 - 1]) {
      const forged = forge(frame, (all) => all.writeUInt32LE(count, COUNT_OFFSET));
      assert.throws(() => decodeRequest(forged), BAD_FRAME);
    }
    const empty = encodeRequest({ ...REQUESTS.propose, count: 0, section: new Uint8Array(0) });
    assert.throws(() => decodeRequest(empty), BAD_FRAME);
  });

  it("N08: the decoders of peer messages, requests and replies refuse each other's frames", () => {
    for (const message of Object.values(MESSAGES)) {
      assert.throws(() => decodeRequest(encodeMessage(message)), { code: /^BAD_FRAME$/ });
      assert.throws(() => decodeReply(encodeMessage(message)), BAD_FRAME);
    }
    for (const request of Object.values(REQUESTS)) {
      assert.throws(() => decodeMessage(encodeRequest(request)), { code: /^BAD_(FRAME|BATCH)$/ });
      assert.throws(() => decodeReply(encodeRequest(request)), BAD_FRAME);
    }
    for (const reply of Object.values(REPLIES)) assert.throws(() => decodeRequest(encodeReply(reply)), BAD_FRAME);
  });

  it("N21: control characters in a failure's message are replaced", () => {
    const message = 'line\nbreak \u001b[31mred \u0000 \u009b';
    const reply = decodeReply(encodeReply({ ...REPLIES.failure, message }));
    assert.ok(reply.kind === 'failure' && !/\p{Cc}/u.test(reply.message));
    assert.equal(reply.message.length, message.length);
  });

  it("a failure's message beyond the limit is cut at a character boundary", () => {
    const reply = decodeReply(encodeReply({ ...REPLIES.failure, message: 'é'.repeat(2000) }));
    assert.ok(reply.kind === 'failure');
    assert.equal(reply.message, 'é'.repeat(512));
  });

  it('an unknown error code is refused', () => {
    const frame = encodeReply(REPLIES.failure);
    const code = Buffer.from(frame).indexOf('NOT_LEADER');
    assert.throws(() => decodeReply(forge(frame, (all) => all.write('NOT_READER', code, 'latin1'))), BAD_FRAME);
    assert.throws(() => decodeReply(forge(frame, (all) => all.write('__proto__ ', code, 'latin1'))), BAD_FRAME);
  });
});

describe('results', () => {
  const results = fc.array(fc.record({ failed: fc.boolean(), bytes }, { noNullPrototype: true }), { maxLength: 6 });
  const comparable = (list: readonly CommandResult[]) =>
    list.map(({ failed, bytes: content }) => ({ failed, bytes: Uint8Array.from(content) }));

  it('decode to what was encoded, both as a whole and when split by proposal', () => {
    fc.assert(
      fc.property(fc.array(results, { maxLength: 4 }), (groups) => {
        const section = encodeResults(groups.flat());
        assert.deepEqual(comparable(decodeResults(section, groups.flat().length)), groups.flat());
        const parts = splitResults(
          section,
          groups.map(({ length }) => ({ count: length })),
        );
        for (const [number, group] of groups.entries()) {
          assert.deepEqual(comparable(decodeResults(parts[number]!, group.length)), group);
        }
      }),
    );
  });

  it('N05: are refused when a count or a length does not match the bytes', () => {
    const section = encodeResults([{ failed: false, bytes: Buffer.from('x') }]);
    for (const count of [0, 2, 2 ** 32 - 1]) {
      assert.throws(() => decodeResults(section, count), BAD_FRAME);
      if (count < 10) assert.throws(() => splitResults(section, [{ count }]), BAD_FRAME);
    }
    const lying = Buffer.from(section);
    lying.writeUInt32LE(2 ** 32 - 1, 1);
    assert.throws(() => decodeResults(lying, 1), BAD_FRAME);
    assert.throws(() => splitResults(lying, [{ count: 1 }]), BAD_FRAME);
  });
});

describe('the manifest of a snapshot', () => {
  it('decodes to what was encoded', () => {
    fc.assert(fc.property(snapshot, (written) => assert.deepEqual(MANIFEST.decode(MANIFEST.encode(written)), written)));
  });

  it('N02: is refused when it is cut at any byte or has trailing bytes', () => {
    const whole = MANIFEST.encode(SNAPSHOT);
    for (const prefix of prefixes(whole)) assert.throws(() => MANIFEST.decode(prefix), BAD_FRAME);
    assert.throws(() => MANIFEST.decode(Buffer.concat([whole, Buffer.alloc(1)])), BAD_FRAME);
  });

  it('N03: decodes to a different value or throws a ScriptoriumError when any bit is flipped', () => {
    for (const { bytes, bit } of bitFlips(MANIFEST.encode(SNAPSHOT))) {
      try {
        assert.notDeepEqual(MANIFEST.decode(bytes), SNAPSHOT, `bit ${bit} went unnoticed`);
      } catch (error) {
        assert.ok(isScriptoriumError(error), String(error));
      }
    }
  });

  it('N20: is refused when its fields are impossible', () => {
    const { configuration, blocks } = SNAPSHOT;
    const impossible = [
      { id: { index: 0, term: 0 } },
      { configuration: { ...configuration, id: { index: SNAPSHOT.id.index + 1, term: 7 } } },
      { bytes: blocks * SNAPSHOT_BLOCK_BYTES + 1 },
    ];
    for (const wrong of impossible) {
      assert.throws(() => MANIFEST.decode(MANIFEST.encode({ ...SNAPSHOT, ...wrong })), BAD_FRAME);
    }
  });
});
