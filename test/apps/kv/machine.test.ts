/** Tests the key-value store's state machine directly: each test applies commands and compares the RESP replies. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  decodeAnswer,
  decodeKeyPage,
  ENTRY,
  encodeCommand,
  encodeKeysQuery,
  encodePipeline,
  encodeQuery,
  encodeTransaction,
} from '../../../src/apps/kv/format.ts';
import createKeyValueStore from '../../../src/apps/kv/machine.ts';
import { Entry } from '../../../src/node/machine/entry.ts';

const wordsOf = (line: string): Buffer[] => line.split(' ').map((word) => Buffer.from(word, 'latin1'));
const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('latin1');

function newStore() {
  const machine = createKeyValueStore();
  const apply = (entry: Uint8Array): Uint8Array => machine.apply(entry, new Entry(1, 1, 1))!;
  return {
    machine,
    apply,
    line: (line: string) => text(apply(encodeCommand(wordsOf(line)))),
    transaction: (...lines: string[]) => text(apply(encodeTransaction(lines.map(wordsOf)))),
  };
}

/** The commands that run first, the command under test, and Redis's reply to it (`\n` stands for CRLF). */
type Row = readonly [before: string, command: string, reply: string];

const WRONG = (name: string): string => `-ERR wrong number of arguments for '${name}' command`;
const NOT_INTEGER = '-ERR value is not an integer or out of range';
const OVERFLOW = '-ERR increment or decrement would overflow';

const ROWS: readonly Row[] = [
  ['', 'GET a', '$-1'],
  ['SET a 1', 'GET a', '$1\n1'],
  ['SET a 1', 'get a', '$1\n1'],
  ['', 'GET', WRONG('get')],
  ['', 'GET a b', WRONG('get')],
  ['', 'SET a', WRONG('set')],
  ['', 'SET a 1', '+OK'],
  ['SET a 1', 'SET a 2 NX', '$-1'],
  ['', 'SET a 2 nx', '+OK'],
  ['SET a 1', 'GETDEL a', '$1\n1'],
  ['SET a 1;SET b 2', 'DEL a b c a', ':2'],
  ['', 'DEL', WRONG('del')],
  ['SET a hello', 'STRLEN a', ':5'],
  ['', 'STRLEN a', ':0'],
  ['', 'APPEND a xy', ':2'],
  ['SET a 1;APPEND a xy', 'GET a', '$3\n1xy'],
  ['', 'INCR a', ':1'],
  ['SET a 9223372036854775806', 'INCR a', ':9223372036854775807'],
  ['SET a 9223372036854775807', 'INCR a', OVERFLOW],
  ['SET a 9223372036854775807;INCR a', 'GET a', '$19\n9223372036854775807'],
  ['SET a 9007199254740993', 'INCR a', ':9007199254740994'],
  ['SET a 9223372036854775808', 'INCR a', NOT_INTEGER],
  ['SET a x', 'INCR a', NOT_INTEGER],
  ['SET a 01', 'INCR a', NOT_INTEGER],
  ['SET a -0', 'INCR a', NOT_INTEGER],
  ['SET a +1', 'INCR a', NOT_INTEGER],
  ['SET a 1.0', 'INCR a', NOT_INTEGER],
  ['', 'INCRBY a 1.5', NOT_INTEGER],
  ['SET a 1;SET b 2', 'DBSIZE', ':2'],
  ['SET a 1;SET a 2 NX', 'GET a', '$1\n1'],
  ['SET a 1', 'SET a 2 IFEQ 1', '+OK'],
  ['SET a 1;SET a 2 ifeq 1;SET a 3 IFEQ 1', 'GET a', '$1\n2'],
  ['', 'SET a 2 IFEQ ', '$-1'],
  ['SET a 1;GETDEL a', 'DBSIZE', ':0'],
  ['SET a -9223372036854775808', 'INCRBY a -1', OVERFLOW],
];

for (const [before, command, reply] of ROWS) {
  test(`${before === '' ? '' : `${before}; `}${command} gets the reply ${reply.replaceAll('\n', ' ')}`, () => {
    const store = newStore();
    for (const line of before.split(';').filter((line) => line !== '')) store.line(line);
    assert.equal(store.line(command), `${reply.replaceAll('\n', '\r\n')}\r\n`);
  });
}

test('a command that only Redis has is refused with a hint at --engine, and changes nothing', () => {
  const store = newStore();
  for (const line of ['LPUSH a 1', 'constructor', 'SET a 1 EX 10', 'SET a 1 NX EX 10', 'SET a 1 IFEQ', 'SET a 1 NX 1'])
    assert.match(store.line(line), /^-ERR .* --engine /, line);
  assert.equal(store.line('DBSIZE'), ':0\r\n');
});

test('a key longer than 64 KiB is refused', () => {
  const store = newStore();
  const key = 'k'.repeat(65_536);
  assert.equal(store.line(`SET ${key}k 1`), '-ERR key is longer than 65536 bytes\r\n');
});

test('APPEND is refused when the value would exceed 1 MiB', () => {
  const store = newStore();
  const key = 'k'.repeat(65_536);
  store.line(`SET ${key} ${'x'.repeat(1024 * 1024 - 1)}`);
  assert.equal(store.line(`APPEND ${key} y`), ':1048576\r\n');
  assert.match(store.line(`APPEND ${key} y`), /^-ERR string exceeds maximum allowed size/);
  assert.equal(store.line(`STRLEN ${key}`), ':1048576\r\n');
});

test('GET returns all the parts of a value that was built by many APPENDs', () => {
  const store = newStore();
  for (let part = 0; part < 5000; part++) store.line(`APPEND a ${part % 10}\xff`);
  assert.equal(store.line('GET a'), `$10000\r\n${'0123456789'.replace(/./g, '$&\xff').repeat(500)}\r\n`);
});

test('M04 a transaction whose reply is too large is executed, and its error says so', () => {
  const store = newStore();
  store.line(`SET a ${'x'.repeat(1024 * 1024)}`);
  assert.match(store.transaction(...Array(4000).fill('GET a'), 'SET b 1'), /^-ERR the transaction was executed, but/);
  assert.equal(store.line('GET b'), '$1\r\n1\r\n');
});

test('M04 a pipeline that stops at large replies has executed only the commands that it answered', () => {
  const store = newStore();
  const keys = [...'abcdefghij'];
  for (const key of keys) store.line(`SET ${key} ${'x'.repeat(600_000)}`);
  const answer = store.apply(encodePipeline(keys.map((key) => ({ kind: 'command', words: wordsOf(`GETDEL ${key}`) }))));
  assert.equal(decodeAnswer(answer).answered, 2);
  assert.equal(store.line('DBSIZE'), ':8\r\n');
});

test('malformed entries and queries are refused without changing the store', () => {
  const store = newStore();
  const words = wordsOf('INCR a');
  const step = { kind: 'command', words } as const;
  for (const entry of [encodeCommand(words), encodeTransaction([words, words]), encodePipeline([step, step])]) {
    for (let length = 0; length < entry.length; length++)
      assert.throws(() => store.apply(entry.subarray(0, length)), /ends too early/);
    assert.throws(() => store.apply(Uint8Array.of(...entry, 0)), /left over/);
  }
  assert.throws(() => store.apply(Uint8Array.of(9)), /not an entry/);
  assert.throws(() => store.apply(Uint8Array.of(ENTRY.command, 255, 255, 255, 255)), /ends too early/);
  assert.throws(() => store.machine.read(Uint8Array.of(9)), /not a query/);
  assert.throws(() => store.machine.read(encodeQuery([words])), /must be proposed/);
  assert.equal(store.line('DBSIZE'), ':0\r\n');
});

test('paging through the keys returns every remaining key while other keys are deleted', () => {
  const store = newStore();
  const unseen = new Set(Array.from({ length: 25_000 }, (_, number) => `${number}`));
  for (const key of ['gone0', 'gone1', 'gone2', ...unseen]) store.line(`SET ${key} v`);
  let pages = 0;
  for (let end: number | undefined; end !== 0; pages++) {
    const { start, keys } = decodeKeyPage(store.machine.read(encodeKeysQuery(end)));
    for (const key of keys) unseen.delete(key);
    store.line(`DEL gone${pages}`);
    end = start;
  }
  assert.deepEqual([pages, unseen.size], [3, 0]);
});

test('C01 M10: a store restored from a snapshot of several pieces equals the original store', () => {
  const old = newStore();
  const restored = newStore();
  const keys = Array.from({ length: 1000 }, (_, number) => `\xff${number}`);
  for (const [length, key] of keys.entries()) old.line(`SET ${key} ${'\x80'.repeat(length)}`);
  old.line(`DEL ${keys[7]}`);
  const pieces = [...old.machine.snapshot!()];
  assert.ok(pieces.length > 1);
  restored.machine.restore!(pieces);
  for (const key of keys) assert.equal(restored.line(`GET ${key}`), old.line(`GET ${key}`));
  assert.deepEqual([...restored.machine.snapshot!()], pieces);
});
