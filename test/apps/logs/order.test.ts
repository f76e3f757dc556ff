/** Tests that changes to a named log which are started without awaiting keep their order, and leave no hole. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { NamedLog } from '../../../src/apps/logs/client/named-log.ts';
import { NamedLogs } from '../../../src/apps/logs/client/named-logs.ts';
import { JSON_TYPE } from '../../../src/apps/logs/format/json.ts';
import { encodeOperation } from '../../../src/apps/logs/format/operations.ts';
import { decodeCatalog, encodeCatalogQuery } from '../../../src/apps/logs/format/queries.ts';
import { DEFAULT_SETTINGS, STREAM_OPERATION } from '../../../src/apps/logs/format/streams.ts';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import type { LogService } from '../../../src/node/client/log-service.ts';
import { LocalLogs } from './local-logs.ts';

const bytes = (word: string): Buffer => Buffer.from(word);
/** Two of these records do not fit in one command. */
const large = (letter: string): Buffer => Buffer.alloc(600_000, letter);

/** Named logs whose commands first pass `before`, which gets the command's number and may delay or refuse it. */
function connect(before: (number: number) => unknown = () => {}) {
  const local = new LocalLogs();
  const sent = { count: 0 };
  const propose: LogService['propose'] = async (command, { outOfLineValue, ...rest } = {}) => {
    const copied = { ...rest, ...(outOfLineValue && { outOfLineValue: Buffer.from(outOfLineValue) }) };
    await before(++sent.count);
    return await local.service.propose(command, copied);
  };
  const logs = new NamedLogs({ ...local.service, propose });
  return { local, sent, logs, log: logs.log('orders') };
}

const outcomes = async (calls: readonly Promise<unknown>[]): Promise<unknown[]> =>
  (await Promise.allSettled(calls)).map((call) => (call.status === 'fulfilled' ? call.value : call.reason.code));

async function initials(log: NamedLog): Promise<string> {
  let found = '';
  for await (const record of log.read()) found += String.fromCharCode(record.bytes[0]!);
  return found;
}

test('appends keep their order and their bytes when the first command is delayed, as by a retry', async () => {
  const { log, logs } = connect((number) => number === 1 && nextTurn());
  const record = large('a');
  const calls = [log.append(record), log.append(record.fill('b')), log.append(record.fill('c'))];
  record.fill('?');
  const other = logs.log('other').append(large('x'));
  assert.equal(await Promise.race([other.then(() => 'other'), calls[0]]), 'other', 'another log does not wait');
  assert.deepEqual([await outcomes(calls), await initials(log)], [[1, 2, 3], 'abc']);
});

for (const [code, later] of [
  ['MEMORY_FULL', 'MEMORY_FULL'],
  ['DEADLINE_EXCEEDED', 'EARLIER_FAILED'],
] as const)
  test(`the changes behind a command that fails with ${code} are not executed`, async () => {
    const { log } = connect((number) => number === 2 && Promise.reject(new ScriptoriumError(code, 'it failed')));
    const calls = [...['a', 'b', 'c'].map((letter) => log.append(large(letter))), log.truncatePrefix(1)];
    assert.deepEqual(await outcomes(calls), [1, code, later, later]);
    await assert.rejects(calls[2]!, { outcome: 'not-executed' });
    assert.deepEqual([await log.append(bytes('d')), await initials(log)], [2, 'ad']);
  });

const REFUSALS: Record<string, readonly [string, (log: NamedLog) => Promise<unknown>]> = {
  'a record that is too large': ['TOO_LARGE', (log) => log.append(Buffer.alloc(17 << 20))],
  'a bad argument': ['BAD_OPTION', (log) => log.append('text' as never)],
  'a bad cursor': ['BAD_OPTION', (log) => log.setCursor('', 1)],
  'a wrong index': ['INDEX_TAKEN', (log) => log.append(bytes('x'), { at: 9 })],
  'a moved cursor': ['CURSOR_MOVED', (log) => log.append(bytes('x'), { cursor: { name: 'c', from: 1, position: 2 } })],
};

for (const [name, [code, refuse]] of Object.entries(REFUSALS))
  test(`the changes behind ${name} fail too`, async () => {
    const { log, logs } = connect();
    const calls = [log.append(bytes('a')), refuse(log), log.append(bytes('commit')), log.setCursor('done', 1)];
    calls.push(logs.log('other').append(bytes('x')));
    assert.deepEqual(await outcomes(calls), [1, code, 'EARLIER_FAILED', 'EARLIER_FAILED', 1]);
    assert.deepEqual(await outcomes([refuse(log), log.append(bytes('commit'))]), [code, 'EARLIER_FAILED']);
    assert.deepEqual([await log.append(bytes('b')), await initials(log)], [2, 'ab']);
  });

test('a producer that awaits its appends in order stores nothing behind a refused append', async () => {
  const { log } = connect();
  const window: Promise<number>[] = [];
  await assert.rejects(
    async () => {
      for (let number = 1; ; number++) {
        window.push(log.append(number === 20 ? ('text' as never) : bytes('a')));
        window.at(-1)!.catch(() => {});
        if (window.length === 8) await window.shift();
      }
    },
    { code: 'BAD_OPTION' },
  );
  await Promise.allSettled(window);
  assert.equal((await log.status()).lastIndex, 19);
});

test('a chain of appends with `at` does not continue behind the record of a rival', async () => {
  const { local, log } = connect();
  await local.logs.log('orders').append(bytes('rival'));
  const calls = [1, 2, 3].map((at) => log.append(bytes('mine'), { at }));
  assert.deepEqual(
    [await outcomes(calls), await initials(log)],
    [['INDEX_TAKEN', 'EARLIER_FAILED', 'EARLIER_FAILED'], 'r'],
  );
});

test('appends of any size stay out of the tails, unless they are tiny and scattered over many logs', async () => {
  const local = new LocalLogs();
  const log = local.logs.log('orders');
  const tailBytes = (): number => decodeCatalog(local.ask(encodeCatalogQuery())).tailBytes;
  await Promise.all(Array.from({ length: 100 }, () => log.append(Buffer.alloc(1000))));
  assert.equal(tailBytes(), 0);
  await log.append(Buffer.alloc(1000));
  for (let other = 1; other < 8; other++) await local.logs.log(`other-${other}`).append(Buffer.alloc(1000));
  assert.equal(tailBytes(), 0);
  await Promise.all([local.logs.log('ninth').append(Buffer.alloc(1000)), log.append(Buffer.alloc(5000))]);
  assert.equal(tailBytes(), 1012);
});

test('in a burst to a JSON stream, a record that is not JSON does not fail the appends before it', async () => {
  const local = new LocalLogs();
  const settings = { ...DEFAULT_SETTINGS, contentType: JSON_TYPE };
  const create = { log: 'json', settings, retention: {}, closes: false, fork: null, records: [] };
  local.apply(encodeOperation({ kind: STREAM_OPERATION.create, ...create }));
  const calls = ['1', '2', '{'].map((text) => local.logs.log('json').append(bytes(text)));
  assert.deepEqual(await outcomes(calls), [1, 2, 'BAD_OPTION']);
});

test('a burst of small appends takes one command, and so does a chain with `at`', async () => {
  const { log, sent } = connect();
  const indexes = Array.from({ length: 1000 }, (_, at) => at + 1);
  assert.deepEqual([await outcomes(indexes.map(() => log.append(bytes('a')))), sent.count], [indexes, 1]);
  const next = indexes.map((index) => index + 1000);
  assert.deepEqual([await outcomes(next.map((at) => log.append(bytes('b'), { at }))), sent.count], [next, 2]);
  assert.equal(await initials(log), 'a'.repeat(1000) + 'b'.repeat(1000));
});

test('writers that race for indexes through one client get no error but INDEX_TAKEN', async () => {
  const { log } = connect(() => nextTurn());
  const write = async (): Promise<void> => {
    for (let count = 0, at = 1; count < 5; await nextTurn())
      await log.append(bytes('a'), { at }).then(
        () => {
          count += 1;
          at += 1;
        },
        (error: ScriptoriumError) => {
          assert.equal(error.code, 'INDEX_TAKEN');
          at = error.nextIndex!;
        },
      );
  };
  await Promise.all([write(), write(), write()]);
  assert.equal((await log.status()).lastIndex, 15);
});

test('a writer that was fenced off does not stop the writer that has the fence', async () => {
  const { log } = connect();
  const old = await log.acquire();
  const fence = await log.acquire();
  const calls = [old, fence, old].map((each) => log.append(large('a'), { fence: each }));
  assert.deepEqual(await outcomes(calls), ['FENCED', 1, 'FENCED']);
});

test('a trim that is not part of a burst passes the appends that a full memory refuses', async () => {
  const { local, log } = connect(() => nextTurn().then(() => nextTurn()));
  await log.append(bytes('a'));
  local.isFull = true;
  const refused = outcomes([log.append(bytes('b'))]);
  await nextTurn();
  await log.truncatePrefix(1);
  assert.deepEqual([await refused, await initials(log)], [['MEMORY_FULL'], '']);
});

test('a record that a reader or consumer keeps does not keep its page alive', async () => {
  const { log, logs } = connect();
  await log.appendBatch(Array(5000).fill(Buffer.alloc(100)));
  const readers = [log.read(), log.follow(), logs.follow({ prefix: '' })];
  const records = await log.group('mail').receive({ max: 500 });
  const kept: Uint8Array[] = [records[0]!.bytes];
  for (const reader of readers)
    for await (const record of reader) {
      kept.push(record.bytes);
      break;
    }
  assert.deepEqual(
    kept.map(({ buffer }) => buffer.byteLength <= 8192),
    [true, true, true, true],
  );
});
