/** Tests the parser of RESP requests with valid, malformed and oversized input that is split at arbitrary points. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ProtocolError, RequestParser, TooLarge } from '../../../src/apps/resp/request-parser.ts';
import { fc } from '../../harness/property.ts';

const words = fc.array(fc.uint8Array({ maxLength: 40 }).map(Buffer.from), { minLength: 1, maxLength: 6 });

const encode = (request: readonly Buffer[]): Buffer =>
  Buffer.concat([
    Buffer.from(`*${request.length}\r\n`),
    ...request.flatMap((word) => [Buffer.from(`$${word.length}\r\n`), word, Buffer.from('\r\n')]),
  ]);

/**
 * Parses `bytes` in pieces that end at `cuts`. Returns the requests, followed by the protocol error if there is one.
 */
function parsed(bytes: Buffer, cuts: readonly number[]): string[] {
  const parser = new RequestParser();
  const found: string[] = [];
  const ends = [...new Set(cuts.map((cut) => cut % (bytes.length + 1))), bytes.length].sort((a, b) => a - b);
  let start = 0;
  for (const end of ends) {
    try {
      parser.push(bytes.subarray(start, end), (request) =>
        found.push(
          request instanceof TooLarge ? request.reason : request.map((word) => word.toString('hex')).join(' '),
        ),
      );
    } catch (error) {
      assert.ok(error instanceof ProtocolError, String(error));
      return [...found, `error: ${error.message}`];
    }
    start = end;
  }
  return found;
}

const cuts = fc.array(fc.nat(), { maxLength: 20 });

test('N02 the parser returns requests whole and in order, however their bytes are split', () => {
  fc.assert(
    fc.property(fc.array(words, { maxLength: 8 }), cuts, (requests, at) => {
      const expected = requests.map((request) => request.map((word) => word.toString('hex')).join(' '));
      assert.deepEqual(parsed(Buffer.concat(requests.map(encode)), at), expected);
    }),
  );
});

test('N02 the parser gives the same result for every single split of a request', () => {
  const bytes = encode([Buffer.from('SET'), Buffer.alloc(0), Buffer.from('a\r\n$3\r\n*1')]);
  const whole = parsed(Buffer.concat([bytes, Buffer.from('PING\r\n')]), []);
  assert.equal(whole.length, 2);
  for (let cut = 0; cut < bytes.length + 6; cut++)
    assert.deepEqual(parsed(Buffer.concat([bytes, Buffer.from('PING\r\n')]), [cut]), whole, `cut at ${cut}`);
});

test('N03 N05 arbitrary input gives the same requests or protocol error, however it is split', () => {
  const fragments = fc.constantFrom(
    '*',
    '$',
    ':',
    '\r\n',
    '\n',
    '1',
    '2',
    '-1',
    '3',
    'GET',
    '"',
    "'",
    '\\x',
    ' ',
    '\0',
    '999999999999',
  );
  const garbage = fc.array(fragments, { maxLength: 30 }).map((parts) => Buffer.from(parts.join(''), 'latin1'));
  fc.assert(
    fc.property(garbage, cuts, (bytes, at) => {
      assert.deepEqual(parsed(bytes, at), parsed(bytes, []));
    }),
    { numRuns: 2000 },
  );
});

test('N01 a request beyond a limit is refused once and skipped, however its bytes are split', () => {
  const word = (length: number): string => `$${length}\r\n${'x'.repeat(length)}\r\n`;
  const rows: readonly (readonly [too: string, reason: RegExp])[] = [
    [`*3\r\n${word(3)}${word(1_048_577)}${word(2_000_000)}`, /a word of a request has at most 1048576 bytes/],
    [`*3\r\n${word(600_000)}${word(600_000)}${word(5)}`, /at most 1114112 bytes together/],
    [`*65537\r\n${word(0).repeat(65_537)}`, /at most 65536 words, this one has 65537/],
    [`${'x'.repeat(200_000)}\r\n`, /typed as a line has at most 65536 bytes/],
  ];
  const ping = Buffer.from('PING').toString('hex');
  for (const [text, reason] of rows) {
    const bytes = Buffer.from(`PING\r\n${text}PING\r\n`);
    for (const at of [[], [1], [7, 20, 70_000], [bytes.length - 6], [bytes.length - 7], [bytes.length - 8, 100_000]]) {
      const [before, refusal = '', after, ...more] = parsed(bytes, at);
      assert.match(refusal, reason);
      assert.deepEqual([before, after, more], [ping, ping, []], `cut at ${at}`);
    }
  }
});

test('N01 the parser allocates no memory for a declared length before the bytes arrive', () => {
  const parsers = Array.from({ length: 2000 }, () => new RequestParser());
  const before = process.memoryUsage().rss;
  for (const parser of parsers) parser.push(Buffer.from('*65536\r\n$1048576\r\n'), () => assert.fail('no request'));
  assert.ok(process.memoryUsage().rss - before < 64 * 1024 * 1024, 'two gigabytes were declared');
});
