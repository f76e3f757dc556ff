/** Tests how `scriptorium log` reads from and writes to pipes, with streams in memory and without a cluster. */
import assert from 'node:assert/strict';
import { PassThrough, Readable, Writable } from 'node:stream';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { ScriptoriumError } from '../../src/base/errors.ts';
import { printAll } from '../../src/cli/output.ts';
import { appendInput } from '../../src/cli/services/logs/commands.ts';
import { encodeRecord, FORMATS } from '../../src/cli/services/logs/record-formats.ts';
import { LocalLogs } from '../apps/logs/local-logs.ts';

async function stored({ logs }: LocalLogs): Promise<Buffer[]> {
  const records: Buffer[] = [];
  for await (const { bytes } of logs.log('a').read()) records.push(Buffer.from(bytes));
  return records;
}

for (const format of FORMATS)
  test(`records printed as ${format} are appended unchanged, wherever the pipe splits the input`, async () => {
    const texts = ['a', '', '\ufeffü\r', '"\\\0', ...(format === 'lines' ? [] : ['two\nlines'])];
    const records = [...texts.map((text) => Buffer.from(text)), Buffer.from([0xff, 0xfe])];
    const printed = Buffer.concat(
      records.flatMap((bytes) => encodeRecord(format, 'a', { logId: 1, index: 1, timestampMillis: 0, bytes })),
    );
    const local = new LocalLogs();
    const input = Readable.from(Array.from(printed, (byte) => Buffer.of(byte)));
    const { length } = records;
    const appended = await appendInput(input, format, local.logs.log('a'));
    assert.deepEqual(appended, { count: length, firstIndex: 1, lastIndex: length });
    assert.deepEqual(await stored(local), records);
  });

for (const [what, format, input, code] of [
  ['a line that is too long', 'lines', `ok\n${'x'.repeat(2 ** 24 + 1)}\nlater\n`, 'TOO_LARGE'],
  ['a line without an end', 'lines', `ok\n${'x'.repeat(2 ** 24 + 2)}`, 'TOO_LARGE'],
  ['a record that is cut off', 'binary', '\x02\0\0\0ok\x09\0\0\0short', 'BAD_OPTION'],
  ...['{', 'null', '{"text":1}', '{"base64":"a b"}', '{"text":"\\ud800"}', '{"text":"","base64":""}'].map(
    (line) => [line, 'json', `{"text":"ok"}\n${line}\n{"text":"later"}\n`, 'BAD_OPTION'] as const,
  ),
] as const)
  test(`log append stores the records before ${what}, and none after it`, async () => {
    const local = new LocalLogs();
    await assert.rejects(appendInput(Readable.from([Buffer.from(input)]), format, local.logs.log('a')), {
      code,
      message: /appended the first 1 record, but no later one$/,
    });
    assert.deepEqual((await stored(local)).map(String), ['ok']);
  });

test('a million empty lines are split into batches that fit', async () => {
  const input = Readable.from([Buffer.alloc(1_000_000, '\n')]);
  assert.equal((await appendInput(input, 'lines', new LocalLogs().logs.log('a'))).lastIndex, 1_000_000);
});

test('log append applies backpressure, and fails on an unknown outcome while its input is still open', async () => {
  const input = new PassThrough();
  const failures: ((error: Error) => void)[] = [];
  const appending = appendInput(input, 'lines', { appendBatch: () => new Promise((_, fail) => failures.push(fail)) });
  const line = `${'x'.repeat(9999)}\n`;
  for (let written = 0; input.write(line); await turn()) assert.ok(written++ < 200, 'there is no backpressure');
  assert.equal(failures.length, 1);
  failures[0]!(new ScriptoriumError('DEADLINE_EXCEEDED', 'late', { outcome: 'unknown' }));
  await assert.rejects(appending, { code: 'DEADLINE_EXCEEDED', message: /first 0 records, perhaps the next 1 too/ });
});

test('printing waits for a slow reader, and ends when the reader is gone', async () => {
  const writes: ((error: Error) => void)[] = [];
  const output = new Writable({ write: (_chunk, _encoding, done) => writes.push(done) }).on('error', () => {});
  let taken = 0;
  async function* endless(): AsyncGenerator<Buffer> {
    for (; ; await turn()) yield Buffer.alloc(1024, taken++);
  }
  const printing = printAll(output, endless, (bytes) => [bytes]);
  for (let turns = 0; turns < 500; turns++) await turn();
  assert.ok(taken < 200, `${taken} records were taken`);
  writes[0]!(new Error('EPIPE'));
  await printing;
});
