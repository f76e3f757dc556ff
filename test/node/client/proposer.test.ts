/** Tests how `Proposer` groups commands into calls, and gives each caller its own answer. No network is involved. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { Batcher } from '../../../src/net/rpc/batcher.ts';
import { type Call, Calls } from '../../../src/node/client/calls.ts';
import type { EncodedCommands } from '../../../src/node/client/encoded-commands.ts';
import { Proposer } from '../../../src/node/client/proposer.ts';
import type { Proposed } from '../../../src/node/client/results.ts';
import { countEntries, EntryWriter, encodeEntry, iterateEntries } from '../../../src/wire/batch/entries.ts';
import { type CommandResult, encodeResults } from '../../../src/wire/results.ts';
import { encodeThrown } from '../../../src/wire/thrown-error.ts';
import { detached } from '../../harness/detached.ts';
import { fc } from '../../harness/property.ts';

const text = (bytes: unknown): string => Buffer.from(bytes as Uint8Array).toString();
const ok = (result: string): CommandResult => ({ failed: false, bytes: Buffer.from(result) });
const encoded = (...records: string[]): Buffer => Buffer.concat(records.map((one) => encodeEntry(Buffer.from(one))));

class Sent {
  readonly call: Call<Proposed>;
  readonly #commands: EncodedCommands;

  constructor(call: Call<Proposed>, commands: EncodedCommands) {
    this.call = call;
    this.#commands = commands;
    call.sent = true;
  }

  /** What a worker would receive if the call were sent now. */
  get commands(): string[] {
    const writer = new EntryWriter();
    this.#commands.writeTo(writer, this.call.sessionHeader(this.#commands.count));
    const { count, section } = writer.take();
    assert.equal(countEntries(section), count);
    return [...iterateEntries(section)].map(text);
  }

  answer(firstIndex: number, ...results: CommandResult[]): void {
    this.call.resolve({ firstIndex, results: encodeResults(results) });
  }
}

async function open(maxCallBytes = 1024): Promise<{ proposer: Proposer; sent: Sent[] } & Disposable> {
  const sent: Sent[] = [];
  const calls = new Calls();
  const send = (call: Call<Proposed>, commands: EncodedCommands): void => void sent.push(new Sent(call, commands));
  const proposer = new Proposer(calls, () => maxCallBytes, send);
  const ready = proposer.ready();
  sent.pop()?.answer(1, ok(''));
  await ready;
  return { proposer, sent, [Symbol.dispose]: () => calls.rejectAll('the test has ended') };
}

const ignore = (promise: Promise<unknown>): void => void promise.catch(() => {});

describe('commands that are proposed in one tick', () => {
  it('share one call, and each gets its own index and result or failure', async () => {
    using test = await open();
    const [a, b, c] = ['a', 'b', 'c'].map((command) => test.proposer.propose(Buffer.from(command)));
    await setImmediate();
    assert.deepEqual(
      test.sent.map(({ commands }) => commands),
      [['a', 'b', 'c']],
    );
    test.sent[0]?.answer(7, ok('A'), { failed: true, bytes: encodeThrown('no', undefined) }, ok('C'));
    await assert.rejects(b as Promise<unknown>, { code: 'COMMAND_FAILED', outcome: 'executed' });
    assert.deepEqual(
      [(await a)?.index, text((await a)?.result), (await c)?.index, text((await c)?.result)],
      [7, 'A', 9, 'C'],
    );
  });

  it('C01: get their original indexes when the call was sent twice', async () => {
    using test = await open();
    const both = ['a', 'b'].map((command) => test.proposer.propose(Buffer.from(command)));
    await setImmediate();
    test.sent[0]?.answer(50, { ...ok('A'), repeatedFrom: 7 }, ok('B'));
    const answers = (await Promise.all(both)).map(({ index, result }) => `${index}${text(result)}`);
    assert.deepEqual(answers, ['7A', '8B']);
  });

  it('all fail with the error and the outcome of their call', async () => {
    using test = await open();
    const lost = ['a', 'b'].map((command) => test.proposer.propose(Buffer.from(command)));
    await setImmediate();
    const expired = ['c', 'd'].map((command) => test.proposer.propose(Buffer.from(command)));
    await setImmediate();
    test.sent[0]?.call.reject(new ScriptoriumError('LEADERSHIP_LOST', 'lost'));
    test.sent[1]?.answer(9, { ...ok(''), isExpired: true }, { ...ok(''), isExpired: true });
    await Promise.all([
      ...lost.map((one) => assert.rejects(one, { code: 'LEADERSHIP_LOST', outcome: 'unknown' })),
      ...expired.map((one) => assert.rejects(one, { code: 'SESSION_EXPIRED', outcome: 'not-executed' })),
    ]);
  });

  it('go in separate calls, in order, if their deadlines or signals differ', async () => {
    using test = await open();
    const abort = new AbortController();
    const options = { deadlineMillis: 60_000 };
    const propose = (command: string, own?: object) => test.proposer.propose(Buffer.from(command), own);
    ignore(propose('a', options));
    ignore(propose('b', { ...options }));
    options.deadlineMillis = 1000;
    ignore(propose('c', options));
    ignore(test.proposer.proposeBatch([Buffer.from('d')]));
    ignore(propose('e'));
    const aborted = propose('f', { signal: abort.signal });
    abort.abort();
    await assert.rejects(aborted, { outcome: 'not-executed' });
    assert.deepEqual(
      test.sent.map(({ commands }) => commands.join('')),
      ['ab', 'c', 'd', 'e'],
    );
    assert.deepEqual(
      test.sent.map(({ call }) => Math.round(call.deadlineAt - call.beganAt)),
      [60_000, 1000, 5000, 5000],
    );
  });

  it('are still sent when one of them is invalid', async () => {
    using test = await open();
    ignore(test.proposer.propose(Buffer.from('a')));
    const bad = test.proposer.propose('b' as never);
    ignore(test.proposer.propose(Buffer.from('c')));
    await assert.rejects(bad, { code: 'BAD_OPTION' });
    await setImmediate();
    assert.deepEqual(test.sent[0]?.commands, ['a', 'c']);
  });

  it('keep their bytes until the call ends, even if the caller or later calls reuse memory', async () => {
    const tick = fc.record({ sizes: fc.array(fc.nat(9000), { minLength: 1, maxLength: 6 }), ends: fc.nat(3) });
    await fc.assert(
      fc.asyncProperty(fc.array(tick, { maxLength: 8 }), async (ticks) => {
        using test = await open(16_000);
        const memory = Buffer.alloc(9000);
        const waiting: string[] = [];
        let proposed = 0;
        for (const { sizes, ends } of ticks) {
          for (const size of sizes) {
            const command = memory.fill(48 + (proposed++ % 64)).subarray(0, size);
            waiting.push(text(command));
            ignore(test.proposer.propose(command));
          }
          await setImmediate();
          assert.deepEqual(
            test.sent.flatMap(({ commands }) => commands),
            waiting,
          );
          for (const ended of test.sent.splice(0, ends)) {
            assert.ok(ended.commands.join('').length <= 16_000);
            waiting.splice(0, ended.commands.length);
            ended.call.reject(new Error('ended'));
          }
        }
      }),
      { numRuns: 30 },
    );
  });
});

describe('encoded commands', () => {
  it('are sent as one call, with a result for each command', async () => {
    using test = await open();
    const records = encoded('one', 'two', 'three');
    const answered = test.proposer.proposeEncoded(records);
    records.fill(0xff);
    assert.deepEqual(test.sent[0]?.commands, ['one', 'two', 'three']);
    test.sent[0]?.answer(4, ok('1'), { failed: true, bytes: encodeThrown('no', undefined) }, ok('3'));
    const { firstIndex, results } = await answered;
    assert.deepEqual(
      [firstIndex, text(results[0]), results[1] instanceof Error, text(results[2])],
      [4, '1', true, '3'],
    );
  });

  it('are refused if they are malformed or too large', async () => {
    using test = await open();
    const whole = encoded('one', 'two');
    const withSessionBit = Buffer.from([24, 0, 0, 0x80, ...new Uint8Array(24).fill(1)]);
    for (const bad of [
      whole.subarray(0, -1),
      whole.subarray(0, 9),
      withSessionBit,
      encoded('one', ''),
      Buffer.alloc(0),
      [whole],
      'one',
    ])
      await assert.rejects(test.proposer.proposeEncoded(bad as never), { code: 'BAD_OPTION', outcome: 'not-executed' });
    const oneTooLarge = Buffer.alloc(4 + 2 ** 20 + 1);
    oneTooLarge.writeUInt32LE(2 ** 20 + 1);
    for (const large of [oneTooLarge, Buffer.alloc(2 ** 22)])
      await assert.rejects(test.proposer.proposeEncoded(large), { code: 'TOO_LARGE', outcome: 'not-executed' });
    assert.equal(test.sent.length, 0);
  });
});

it('a batcher ends a batch at each limit, and loses no item that is added while it sends', async () => {
  const sent: string[] = [];
  const add = (item: string): void => void batcher.batchFor(item.length, {}).push(item);
  const batcher = new Batcher<string[]>({
    maxBytes: () => 4,
    maxItems: 2,
    create: () => [],
    send(items) {
      sent.push(items.join());
      if (items.includes('large') || items.includes('last')) add('+');
    },
  });
  for (const item of ['a', 'b', 'c', 'def', 'g', 'large', 'last']) add(item);
  await setImmediate();
  assert.deepEqual(sent, ['a,b', 'c,def', 'g', 'large', '+', 'last', '+']);
});

describe('arguments that lose their content', () => {
  it('a detached buffer is refused, and is not sent as an empty command', async () => {
    using test = await open();
    const calls = [test.proposer.propose(detached()), test.proposer.proposeBatch([Buffer.from('a'), detached()])];
    for (const call of calls) ignore(call);
    await setImmediate();
    assert.equal(test.sent.length, 0);
    for (const call of calls) await assert.rejects(call, { code: 'BAD_OPTION', outcome: 'not-executed' });
  });

  it('the commands of a batch are iterated only once', async () => {
    using test = await open();
    const once = [Buffer.from('a')].values();
    ignore(test.proposer.proposeBatch(Object.assign([Buffer.from('a')], { [Symbol.iterator]: () => once })));
    assert.deepEqual(test.sent[0]?.commands, ['a']);
  });
});

it('results of any size from one large answer are intact, and each keeps little memory alive', async () => {
  using test = await open(1 << 20);
  const sizes = fc.array(fc.oneof(fc.nat(20), fc.nat(3000), fc.nat(20_000)), {
    minLength: 1,
    maxLength: 60,
    size: 'max',
  });
  await fc.assert(
    fc.asyncProperty(sizes, async (lengths) => {
      const expected = lengths.map((length, at) => Buffer.alloc(length, `${at};`));
      const calls = expected.map(() => test.proposer.propose(Buffer.of(1)));
      test.proposer.flush();
      test.sent.pop()!.answer(1, ...expected.map((bytes) => ({ failed: false, bytes })));
      const results = (await Promise.all(calls)).map(({ result }) => result);
      assert.deepEqual(results, expected);
      for (const { buffer, length } of results) assert.ok(buffer.byteLength <= Math.max(8192, 4 * length));
    }),
    { numRuns: 30 },
  );
});
