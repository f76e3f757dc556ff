/** Tests how long idempotency keys live and how scopes share their table, on a machine without a cluster. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeCalls, type Overload, TYPED_COMMAND } from '../../../../src/apps/typed/format/calls.ts';
import { machineClient } from '../../../../src/machine.ts';
import { Random } from '../../../../src/tools/stress/random.ts';
import { seen } from '../runtime/running.ts';
import { Counter, counter, DAY, MEBIBYTE, MINUTE } from './counter.ts';

const EXPIRE = Uint8Array.of(TYPED_COMMAND.expire);
const WINDOW = 2 * MINUTE;

test('a quiet service keeps its keys for a day, and no longer', () => {
  const running = new Counter();
  running.keyed('key');
  running.nowMillis += DAY;
  assert.deepEqual(running.keyed('key'), ['returned', 1]);
  running.nowMillis++;
  assert.deepEqual(running.keyed('key'), ['returned', 2]);
});

test('a key is never evicted within its window, and the oldest key is evicted first after it', () => {
  const running = new Counter({ maxKeys: 90 });
  running.keyed('oldest');
  running.nowMillis++;
  running.keyed('second');
  running.nowMillis += WINDOW - 1;
  assert.equal(running.flood(200), 78);
  assert.deepEqual(running.keyed('oldest'), ['returned', 1]);
  running.nowMillis += WINDOW + 1;
  assert.equal(running.flood(11), 11);
  assert.deepEqual(running.keyed('second'), ['returned', 2]);
  assert.deepEqual(running.keyed('oldest'), ['returned', 92]);
});

test('keepMillis alone is a guarantee, and with windowMillis it only limits how long a key stays', () => {
  const guaranteed = new Counter({ maxKeys: 9, keepMillis: 10 * MINUTE });
  const limited = new Counter({ maxKeys: 9, keepMillis: 10 * MINUTE, windowMillis: MINUTE });
  for (const running of [guaranteed, limited]) {
    running.flood(8);
    running.nowMillis += 10 * MINUTE;
  }
  assert.deepEqual([guaranteed.flood(8), limited.flood(8)], [0, 8]);
  assert.deepEqual(guaranteed.keyed('flood-0'), ['returned', 1]);
  guaranteed.nowMillis++;
  assert.deepEqual(guaranteed.keyed('flood-0'), ['returned', 9]);
});

test('a command with a long window keeps its keys, and they do not hold up the eviction of later keys', () => {
  const running = new Counter({ maxKeys: 100, commands: { charge: { windowMillis: 7 * DAY } } });
  running.keyed('payment', { name: 'charge' });
  for (let day = 0; day < 7; day++) {
    for (let round = 0; round < 3; round++) {
      assert.equal(running.flood(80), 80);
      running.nowMillis += DAY / 3;
    }
    assert.deepEqual(running.keyed('payment', { name: 'charge' }), ['returned', 1]);
  }
  assert.equal(running.keyed('payment')[0], 'keyReused');
  running.nowMillis++;
  assert.notEqual(running.keyed('payment', { name: 'charge' })[1], 1);
});

test('keys that left their window during a pause cause no refusal, however many there are', () => {
  const running = new Counter({ maxKeys: 9000 });
  running.flood(4000, { scope: 'earlier' });
  running.nowMillis++;
  running.flood(5000, { scope: 'later' });
  const lowered = new Counter({ maxKeys: 1000 }, running);
  lowered.nowMillis += WINDOW + 1;
  assert.equal(lowered.keyed('key', { scope: 'later' })[0], 'returned');
});

test('equal keys in two scopes are different keys, wherever the scope ends and the key begins', () => {
  const running = new Counter();
  const calls = () => [
    running.keyed('abc'),
    running.keyed('abc', { scope: 'a' }),
    running.keyed('abc', { scope: 'b' }),
    running.keyed('bc', { scope: 'aa' }),
    running.keyed('1 aabc'),
  ];
  const expected = [1, 2, 3, 4, 5].map((count) => ['returned', count]);
  assert.deepEqual([calls(), calls()], [expected, expected]);
});

test('a scope is refused at its share of the keys or of the bytes, while other scopes still have room', () => {
  const cases = [
    { options: { maxKeys: 900 }, call: {}, calls: 1000, ran: 800, limit: /raise idempotency\.maxKeys \(now 900\)/ },
    {
      options: { maxBytes: 16 * MEBIBYTE },
      call: { name: 'padded', input: 8000 },
      calls: 2000,
      ran: 1851,
      limit: /raise idempotency\.maxBytes/,
    },
  ];
  for (const { options, call, calls, ran, limit } of cases)
    for (const scope of [{ scope: 'greedy' }, {}]) {
      const running = new Counter(options);
      assert.equal(running.flood(calls, { ...call, ...scope }), ran);
      const [message] = running.keyed('more', scope)[1] as Overload;
      assert.match(message, 'scope' in scope ? /^the scope "greedy" has used up its share/ : /^the default scope/);
      assert.match(message, limit);
      assert.equal(running.flood(50, { ...call, scope: 'modest' }), 50);
    }
});

test('scopes that all flood end up with equal shares, and leave room for another', () => {
  const running = new Counter({ maxKeys: 2500 });
  const scopes = ['a', 'b', 'c'];
  running.flood(2500, { scope: 'a' });
  let ran = [0, 0, 0];
  for (let window = 0; window < 2; window++) {
    running.nowMillis += WINDOW + 1;
    ran = [0, 0, 0];
    for (let turn = 0; turn < 100; turn++) ran = scopes.map((scope, at) => ran[at]! + running.flood(10, { scope }));
  }
  for (const count of ran) assert.ok(Math.abs(count - 800) <= 10, `${ran}`);
  assert.equal(running.flood(50, { scope: 'newcomer' }), 50);
});

test('a scope that floods evicts its own keys, and not the older keys of a quiet scope', () => {
  for (const [options, call, calls] of [
    [{ maxKeys: 1000 }, {}, 1000],
    [{ maxBytes: 16 * MEBIBYTE }, { name: 'padded', input: 8000 }, 2000],
  ] as const) {
    const running = new Counter(options);
    running.flood(20, { scope: 'quiet' });
    for (let round = 0; round < 4; round++) {
      running.nowMillis += WINDOW + 1;
      running.flood(calls, { ...call, scope: 'loud' });
    }
    assert.deepEqual(running.keyed('flood-0', { scope: 'quiet' }), ['returned', 1]);
    assert.notEqual(Number(running.keyed('flood-20', { ...call, scope: 'loud' })[1]), 21);
  }
});

test('scopes count towards maxBytes, so that their number is bounded', () => {
  const running = new Counter({ maxBytes: 16 * MEBIBYTE });
  let scopes = 0;
  while (running.keyed('key', { scope: `user-${scopes}` })[0] === 'returned') scopes++;
  assert.ok(scopes > 15_000 && scopes < 16_384, `${scopes}`);
  const [message, millis] = running.keyed('key', { scope: 'late' })[1] as Overload;
  assert.match(message, /^the table of idempotency keys has no room for the scope "late"/);
  running.nowMillis += millis;
  assert.equal(running.keyed('key', { scope: 'late' })[0], 'returned');
});

test('a refusal says when to retry, and the call succeeds at that time and not before', async () => {
  for (const ofOthers of [0, 5]) {
    const running = new Counter({ maxKeys: 90 });
    for (let count = 0; count < 80; count++, running.nowMillis += 1000) running.flood(1, { scope: 'acme' });
    running.flood(ofOthers, { scope: 'other' });
    const { commands } = machineClient<ReturnType<typeof counter>>(running.service);
    const call = () => commands.count(0, { idempotencyKey: 'key', idempotencyScope: 'acme' });
    const retryAfterMillis = ofOthers === 0 ? 40_001 : 44_001;
    const message = new RegExp(`"acme".*retry in ${retryAfterMillis} ms`);
    await assert.rejects(call(), { code: 'OVERLOADED', outcome: 'not-executed', retryAfterMillis, message });
    running.nowMillis += retryAfterMillis - 1;
    await assert.rejects(call(), { retryAfterMillis: 1 });
    running.nowMillis++;
    assert.equal(await call(), 81 + ofOthers);
  }
});

test('a client refuses a malformed scope, and ignores a scope without a key', async () => {
  const { commands } = machineClient<ReturnType<typeof counter>>(new Counter().service);
  for (const idempotencyScope of ['', '\ud800', 'é'.repeat(128)])
    await assert.rejects(commands.count(0, { idempotencyKey: 'key', idempotencyScope }), { code: 'BAD_OPTION' });
  const options = { idempotencyKey: undefined, idempotencyScope: 'acme' };
  assert.deepEqual([await commands.count(0, options), await commands.count(0, options)], [1, 2]);
});

test('a repeat gets exactly the first result, however much that resembles other results', () => {
  const random = new Random(2);
  const words = ['name', 'confirmed', 'x'.repeat(300), 'aaaa', 'é€', ''];
  const inputs = Array.from({ length: 5000 }, () =>
    Array.from({ length: random.pick([0, 2, 5, 30]) }, () =>
      random.chance(0.7)
        ? random.pick(words)
        : Uint8Array.from({ length: random.pick([1, 5, 140]) }, () => random.integer(0, 256)),
    ),
  );
  const first = new Counter();
  for (const [at, input] of inputs.entries()) first.keyed(`${at}`, { name: 'echo', input });
  const restored = new Counter({}, first);
  for (const [at, input] of inputs.entries())
    assert.deepEqual(restored.keyed(`${at}`, { name: 'echo', input }), ['returned', [at + 1, input]]);
});

test('similar results take less room than their size, also after an untypical first result', () => {
  const running = new Counter();
  running.keyed('untypical', { name: 'echo', input: 'nothing like the other results' });
  const call = { name: 'echo', input: 'the same text in every result; '.repeat(6) };
  running.flood(4095, call);
  const before = running.bound('idempotency-bytes').used;
  running.flood(1000, call);
  assert.ok(running.bound('idempotency-bytes').used - before < 1000 * (56 + 30));
});

test('a repeat whose input is no value is refused as another call', () => {
  const running = new Counter();
  running.keyed('key', { input: [] });
  const endlessArray = Uint8Array.of(1, 12, 255, 255, 255, 255, 15);
  const command = encodeCalls(TYPED_COMMAND.calls, [{ name: 'count', key: 'key', input: endlessArray }]);
  assert.equal(seen(running.apply(command))[0], 'keyReused');
});

test('the bounds count the keys within their window, for the table and for the fullest scope', () => {
  const running = new Counter({ maxKeys: 1000 });
  running.flood(100, { scope: 'modest' });
  running.flood(600, { scope: 'greedy' });
  const { used, limit, fullest } = running.bound('idempotency-scope-keys');
  assert.deepEqual([used, limit, fullest], [600, 800, 'the scope "greedy"']);
  assert.deepEqual([running.bound('idempotency-keys').used, running.flood(1000, { scope: 'greedy' })], [700, 200]);
});

test('without further calls, the machine asks for `expire` commands until all keys are gone', () => {
  const running = new Counter();
  const empty = running.snapshotBytes();
  running.flood(20_000);
  const start = running.nowMillis;
  const steps: [number, number][] = [];
  for (;;) {
    const nextMillis = (running.machine.report!().expiry ?? null) as number | null;
    if (nextMillis === null) break;
    running.nowMillis = Math.max(running.nowMillis, nextMillis);
    running.apply(EXPIRE);
    steps.push([Math.floor((running.nowMillis - start) / MINUTE), running.bound('idempotency-keys').used]);
  }
  assert.deepEqual(steps, [
    [2, 3616],
    [3, 0],
    [1441, 0],
    [1441, 0],
  ]);
  assert.ok(running.snapshotBytes() < empty + 10);
});

test('a copy that is restored again and again answers as the original does, and both keep every guarantee', () => {
  const random = new Random(1);
  const options = { maxKeys: 60, windowMillis: 300, keepMillis: 2000, commands: { charge: { windowMillis: 900 } } };
  const original = new Counter(options);
  let copy = new Counter(options);
  const promised = new Map<string, { untilMillis: number; answer: unknown }>();
  const counts = { repeats: 0, refusals: 0, evictions: 0 };
  for (let step = 0; step < 6000; step++) {
    const number = random.integer(0, 100);
    const name = ['count', 'charge', 'padded'][number % 3]!;
    const call = { name, input: 7 * number, scope: random.pick(['a', 'a', 'a', 'b', 'c', 'd']) };
    original.nowMillis += random.pick([0, 0, 1, 5, 25]) + (step % 1500 === 0 ? 3000 : 0);
    copy.nowMillis = original.nowMillis;
    const answer = original.keyed(`${number}`, call);
    assert.deepEqual(copy.keyed(`${number}`, call), answer);
    const earlier = promised.get(`${call.scope} ${number}`);
    if (earlier !== undefined && earlier.untilMillis >= original.nowMillis) {
      assert.deepEqual(answer, ['returned', earlier.answer]);
      counts.repeats++;
    } else if (answer[0] === 'overloaded') counts.refusals++;
    else if (answer[1] !== earlier?.answer) {
      if (earlier !== undefined && earlier.untilMillis + 1000 > original.nowMillis) counts.evictions++;
      const untilMillis = original.nowMillis + (name === 'charge' ? 900 : 300);
      promised.set(`${call.scope} ${number}`, { untilMillis, answer: answer[1] });
    }
    if (step % 50 === 0) copy = new Counter(options, copy);
  }
  assert.equal(copy.machine.digest!(), original.machine.digest!());
  assert.ok(Math.min(...Object.values(counts)) > 100, JSON.stringify(counts));
});

test('a deploy that shortens the window and lowers the limits keeps the keys that were promised', () => {
  const before = new Counter({ windowMillis: 60 * MINUTE });
  before.flood(100);
  const after = new Counter({ keepMillis: 1000, maxKeys: 10 }, before);
  after.nowMillis += 60 * MINUTE;
  assert.equal(after.flood(5, { scope: 'other' }), 0);
  assert.deepEqual(after.keyed('flood-0'), ['returned', 1]);
  after.nowMillis++;
  assert.equal(after.flood(5, { scope: 'other' }), 5);
});

test('a bundle of an older runtime that takes over keeps the keys of the newer runtime', async () => {
  const first = new Counter();
  first.keyed('key', { scope: 'a' });
  const back = await Counter.ofRuntime(5, {}, first);
  back.keyed('key', { scope: 'b' });
  const restarted = await Counter.ofRuntime(5, {}, back);
  assert.equal(restarted.machine.digest!(), back.machine.digest!());
  const counts = ['a', 'b', 'c'].map((scope) => restarted.keyed('key', { scope })[1]);
  assert.deepEqual(counts, [1, 2, 3]);
});

test('the rollback of a migration keeps the keys from before and after it, with their scopes', () => {
  const first = new Counter();
  first.keyed('key', { scope: 'a' });
  const migrated = new Counter({}, first, 2);
  migrated.keyed('key', { scope: 'b' });
  const back = new Counter({}, migrated, 1);
  const counts = ['a', 'b', 'c'].map((scope) => back.keyed('key', { scope })[1]);
  assert.deepEqual(counts, [1, 2, 3]);
});

test('mistakes in the options are refused when the machine is defined', () => {
  const mistakes = [
    [{ windowMillis: 0 }, /idempotency\.windowMillis must be an integer/],
    [{ maxBytes: 1000 }, /idempotency\.maxBytes must be an integer from 16777216/],
    [{ windowMillis: 2000, keepMillis: 1000 }, /keepMillis cannot be below/],
    [{ commands: { chrage: { windowMillis: 1 } } }, /commands\.chrage: the machine has no such command.*charge/],
    [{ commands: { charge: { window: 1 } } }, /commands\.charge has no field `window`/],
  ] as const;
  for (const [options, message] of mistakes)
    assert.throws(() => counter(options as never), { code: 'BAD_OPTION', message });
});
