import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { encodePipeline } from '../../../src/apps/kv/store/entry-codec.ts';
import { MAX_RESULT_BYTES } from '../../../src/core/limits.ts';
import { NaiveModel, type Step } from './naive-model.ts';
import { StoreDriver } from './store-driver.ts';

const key = fc.constantFrom('a', 'b', 'c', '\xff\0');
const value = fc.constantFrom('', '0', '41', '-7', 'text', '\r\n');
const millis = fc.integer({ min: 1, max: 50 }).map(String);

const setOptions = fc
  .tuple(
    fc.constantFrom([], ['NX'], ['XX']),
    fc.constantFrom([], ['GET']),
    fc.oneof(
      fc.constant<string[]>([]),
      fc.constant(['KEEPTTL']),
      millis.map((time) => ['PX', time]),
    ),
  )
  .map((parts) => parts.flat());

const words: fc.Arbitrary<string[]> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.tuple(key, value, setOptions).map(([at, text, options]) => ['SET', at, text, ...options]),
  },
  fc.tuple(key, value).map(([at, text]) => ['APPEND', at, text]),
  fc.tuple(key, fc.integer({ min: -100, max: 100 })).map(([at, amount]) => ['INCRBY', at, `${amount}`]),
  fc.tuple(key, fc.integer({ min: -5, max: 50 })).map(([at, time]) => ['PEXPIRE', at, `${time}`]),
  fc.tuple(fc.constantFrom('GET', 'DEL', 'PERSIST', 'PTTL'), key).map(([name, at]): string[] => [name, at]),
  fc.constant<string[]>(['DBSIZE']),
  fc.constant<string[]>(['FLUSHALL']),
);

const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.record({ words, pause: fc.oneof({ weight: 3, arbitrary: fc.constant(0) }, fc.integer({ min: 1, max: 30 })) }),
  { maxLength: 60 },
);

test('the store answers as a plain model does, reads included, whatever the order and the pauses', () => {
  fc.assert(
    fc.property(steps, (script) => {
      const store = new StoreDriver();
      const model = new NaiveModel();
      for (const step of script) {
        store.now += step.pause;
        if (step.pause > 0) store.apply(Uint8Array.of(0)); // a tick
        assert.equal(store.run(...step.words), model.run(step), step.words.join(' '));
      }
    }),
    { numRuns: 500 },
  );
});

test('the store answers in the same way while most expired keys still wait to be removed', () => {
  fc.assert(
    fc.property(steps, (script) => {
      const store = new StoreDriver({ maxRemoved: 1 });
      const model = new NaiveModel();
      for (const step of script) {
        store.now += step.pause;
        if (step.pause > 0) store.apply(Uint8Array.of(0)); // a tick
        const answer = store.run(...step.words);
        // DBSIZE counts expired keys until they are removed, as in Redis.
        if (step.words[0] !== 'DBSIZE') assert.equal(answer, model.run(step), step.words.join(' '));
        else model.run(step);
      }
    }),
    { numRuns: 500 },
  );
});

test('WATCH notices that a key has expired, and only then, while it waits to be removed', () => {
  const store = new StoreDriver({ maxRemoved: 1 });
  for (const key of ['a', 'b', 'c', 'd']) store.line(`SET ${key} v PX 10`);
  store.line('SET z v PX 10');
  const before = store.watch('z') as number;
  store.now += 20;
  store.apply(Uint8Array.of(0)); // a tick: one key is removed, z waits
  assert.equal(store.guarded([['z', before]], 'SET x 1'), '*-1\r\n');
  const after = store.watch('z') as number;
  for (let tick = 0; tick < 5; tick++) {
    store.now += 1;
    store.apply(Uint8Array.of(0));
  }
  assert.equal(store.guarded([['z', after]], 'SET x 1'), '*1\r\n+OK\r\n');
});

test('M10 reads on one worker change nothing about the order in which expired keys are removed', () => {
  const [one, other] = [new StoreDriver({ maxRemoved: 1 }), new StoreDriver({ maxRemoved: 1 })];
  for (const store of [one, other]) {
    for (const line of ['SET d v PX 5', 'SET x v PX 9', 'SET y v PX 9', 'DEL d']) store.line(line);
    if (store === one) store.line('DBSIZE');
    store.line('SET z v PX 9');
    store.now += 9;
    store.apply(Uint8Array.of(0));
  }
  const remaining = (store: StoreDriver) => ['x', 'y', 'z'].map((key) => store.guarded([[key, 5]], 'PING'));
  assert.deepEqual(remaining(one), remaining(other));
  assert.equal(one.digest(), other.digest());
});

test('M03 a search that takes too long is refused, in a query as in a transaction, and writes beside it are done', () => {
  const store = new StoreDriver();
  for (let key = 0; key < 20_000; key++) store.line(`SET ${'b'.repeat(100)}${key} v`);
  const pattern = `*[${'a'.repeat(900)}]`;
  assert.match(store.run('KEYS', pattern), /^-ERR the command would look at too much data/);
  const replies = store.transaction('SET x 1', `KEYS ${pattern}`, 'INCR x', 'GET x');
  assert.match(replies, /^\*4\r\n\+OK\r\n-ERR the command would [^\r]*\r\n:2\r\n\$1\r\n2\r\n$/);
});

test('M03 a transaction makes digests of at most half a million keys in all', () => {
  const store = new StoreDriver();
  for (let key = 0; key < 5000; key++) store.line(`SET ${key} v`);
  const digests = store.transaction(...new Array(200).fill('debug DIGEST')).match(/\+[\da-f]{40}/g) ?? [];
  assert.ok(digests.length > 0 && digests.length * 5000 <= 500_000, `${digests.length} digests`);
});

test('M04 all writes of a pipeline are done, and their replies together fit into a result', () => {
  const store = new StoreDriver();
  store.run('SET', 'large', 'm'.repeat(1_000_000));
  const lines = [...new Array<string>(100).fill('set large v NX GET'), 'incr n'];
  const commands = lines.map((line) => ({ words: line.split(' ').map((word) => Buffer.from(word)) }));
  const replies = store.apply(encodePipeline(commands, { database: 0, maxMemory: 0 }));
  assert.ok(replies.length <= MAX_RESULT_BYTES, `${replies.length} bytes`);
  assert.equal(replies.match(/executed, but its reply is too large/g)?.length, 96);
  assert.ok(replies.endsWith(':1\r\n'));
});

test('M10 two stores that apply the same log are equal, whatever was read in between', () => {
  fc.assert(
    fc.property(steps, (script) => {
      const one = new StoreDriver();
      const other = new StoreDriver();
      for (const { words: command, pause } of script) {
        one.now = other.now += pause;
        if (one.run(...command) !== 'behind') one.read(['KEYS', '*'], one.now + 1000);
        other.run(...command);
      }
      assert.equal(one.digest(), other.digest());
    }),
    { numRuns: 200 },
  );
});

test('the digest tells apart what a client could tell apart', () => {
  const digests = [
    [],
    ['SET a 1'],
    ['SET a 2'],
    ['SET b 1'],
    ['SET a 1 PX 5'],
    ['SET a 1 PX 6'],
    ['SET a 1', 'SET b 1'],
    ['SET b 1', 'SET a 1'],
    ['SET a 1', 'SET a 1'],
  ].map((lines) => {
    const store = new StoreDriver();
    for (const line of lines) store.line(line);
    return store.digest();
  });
  assert.equal(new Set(digests).size, digests.length);
});
