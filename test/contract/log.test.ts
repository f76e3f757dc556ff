/**
 * Holds `DurableLog` and the named log to the contract of `Log`. The named log runs without a cluster here. The same model
 * meets real clusters in ../e2e/replicated-log.test.ts, and simulated ones in ../sim/system/contract-scenario.ts.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { PassThrough, Readable } from 'node:stream';
import { describe, type TestContext, test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { DurableLog, type Log } from '../../src/journal.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { LocalLogs } from '../apps/logs/local-logs.ts';
import { rotation } from '../harness/rotation.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { assertIndependent, assertWholeDespiteDetaching, bytesOf, MIXED } from '../harness/transfers.ts';
import { SEGMENT_BYTES } from '../storage/temporary.ts';
import { eachIn, Model } from './model.ts';

type ClosableLog = Log & { close(): Promise<void> };

/** Each of these returns a function that opens one log. A further call restarts the log. */
const KINDS: Readonly<Record<string, (context: TestContext) => () => Promise<ClosableLog>>> = {
  'a log on one disk'(context) {
    const directory = temporaryDirectory();
    let log: DurableLog | undefined;
    context.after(() => log?.close());
    return async () => {
      await log?.close();
      log = await DurableLog.open({ directory, create: true, segmentBytes: SEGMENT_BYTES });
      return log;
    };
  },
  'a named log'() {
    const local = new LocalLogs();
    return async () => {
      local.restart();
      const log = local.logs.log('contract');
      const closing = new AbortController();
      log.closeOn(closing.signal);
      return Object.assign(log, { close: async () => closing.abort() });
    };
  },
};

const state = (index: number, text = 'state') => ({ index, pieces: [Buffer.from(text)] });

/** The result of each call, or the code of its error. */
const outcomes = async (calls: readonly Promise<unknown>[]): Promise<unknown[]> =>
  (await Promise.allSettled(calls)).map((call) => (call.status === 'fulfilled' ? call.value : call.reason.code));

for (const [kind, prepare] of Object.entries(KINDS))
  describe(kind, () => {
    const open = (context: TestContext): Promise<ClosableLog> => prepare(context)();

    for (const seed of [1, 2, 3, rotation.seed])
      test(`behaves like the model under the random calls of seed ${seed}, and across restarts`, async (context) => {
        const reopen = prepare(context);
        const model = new Model(new Random(seed));
        for (let round = 0; round < 8; round++) await model.exercise(await reopen(), 40);
      });

    test('throws at once if the options of a read are wrong', async (context) => {
      const log = await open(context);
      assert.throws(() => log.read({ from: 0 }), { code: 'BAD_OPTION' });
      assert.throws(() => log.follow({ form: 1 } as never), { code: 'BAD_OPTION' });
      assert.throws(() => log.readBatches({ limit: 0 }), { code: 'BAD_OPTION' });
      assert.throws(() => log.followBatches({ from: 0 }), { code: 'BAD_OPTION' });
    });

    test('ends the wait of an aborted append, which keeps its place', async (context) => {
      const log = await open(context);
      const controller = new AbortController();
      const aborted = log.append(Buffer.from('one'), { signal: controller.signal });
      const next = log.append(Buffer.from('two'));
      controller.abort();
      await assert.rejects(aborted, { code: 'ABORTED', outcome: 'unknown' });
      assert.deepEqual([await next, `${await log.get(1)}`], [2, 'one']);
    });

    test('asks a producer that is too fast to wait', async (context) => {
      const log = await open(context);
      const entry = Buffer.alloc(2 ** 20);
      const appends: Promise<number>[] = [];
      while (!log.needsDrain) assert.ok(appends.push(log.append(entry)) < 100);
      await log.drained();
      assert.equal(log.needsDrain, false);
      assert.equal((await Promise.all(appends)).at(-1), appends.length);
    });

    test('does not tell a producer that waits for room of the fenced append of an earlier writer', async (context) => {
      const log = await open(context);
      const fence = await log.acquire();
      const entry = Buffer.alloc(2 ** 20);
      const calls: Promise<unknown>[] = [assert.rejects(log.append(entry), { code: 'FENCED' })];
      while (!log.needsDrain) calls.push(log.append(entry, { fence }));
      await Promise.all([log.drained(), ...calls]);
    });

    test('saves one snapshot for many writers who find it due together', async (context) => {
      const log = await open(context);
      let appliedIndex = 0;
      let captures = 0;
      const write = async (): Promise<void> => {
        appliedIndex = await log.append(Buffer.from('entry'));
        await log.saveSnapshot(() => state(appliedIndex, `capture ${++captures}`));
      };
      await Promise.all(Array.from({ length: 100 }, write));
      assert.deepEqual([captures, (await log.loadSnapshot())?.index], [1, 100]);
    });

    test('reports the error of a stream of pieces, and closes a stream that it does not read', async (context) => {
      const log = await open(context);
      const failing = () => new PassThrough().destroy(new Error('unreadable'));
      await assert.rejects(
        log.saveSnapshot(() => ({ index: 0, pieces: failing(), immutable: true })),
        /unreadable/,
      );
      const pieces = new PassThrough();
      await assert.rejects(
        log.saveSnapshot(() => ({ index: 0, pieces })),
        { code: 'BAD_OPTION' },
      );
      assert.equal(pieces.destroyed, true);
    });

    test('replaces a snapshot by a later one with the same index', async (context) => {
      const log = await open(context);
      await log.saveSnapshot(() => state(0, 'old'));
      await log.saveSnapshot(() => state(0, 'newer'));
      assert.equal((await log.loadSnapshot())?.byteLength, 5);
    });

    /** Appends more than a snapshot keeps by itself, and saves a snapshot that covers all entries. */
    async function overtake(log: Log, mebibytes = 8): Promise<number> {
      const entry = Buffer.alloc(2 ** 20);
      let index = 0;
      for (let left = mebibytes; left > 0; left -= 2) index = (await log.appendBatch([entry, entry])) + 1;
      await log.saveSnapshot(() => ({ index, pieces: [entry, entry, Buffer.from(`state ${index}`)] }));
      return index;
    }

    const assertGone = (log: Log, from: number): Promise<void> =>
      assert.rejects(log.read({ from }).next(), { code: 'RANGE_GONE' });

    test('keeps a snapshot that is being read, and the entries after it, until their reader is done', async (context) => {
      const log = await open(context);
      await overtake(log);
      const snapshot = (await log.loadSnapshot())!;
      await overtake(log);
      const pieces: Buffer[] = [];
      for await (const piece of snapshot) if (pieces.push(piece) === 1) await overtake(log);
      assert.equal(`${pieces[2]}`, 'state 8');
      await overtake(log);
      assert.deepEqual([(await log.status()).firstIndex, (await log.loadSnapshot())?.index], [33, 32]);
      const indexes: number[] = [];
      for await (const { index } of log.follow({ from: 9 })) {
        if (indexes.push(index) === 1) await overtake(log);
        if (index === 40) break;
      }
      assert.deepEqual(
        indexes,
        Array.from({ length: 32 }, (_, position) => 9 + position),
      );
      await log.truncatePrefix(0); // The end of a hold is not awaited, and goes before this change.
      await assertGone(log, 9);
      await assert.rejects(snapshot[Symbol.asyncIterator]().next(), { code: 'RANGE_GONE' });
    });

    test('ends the hold of a reader who leaves the pieces early, and keeps that of another', async (context) => {
      const log = await open(context);
      await overtake(log);
      for (const snapshot of [
        await log.loadSnapshot(),
        await log.loadSnapshot(),
        await overtake(log).then(() => null),
      ]) {
        if (snapshot === null) await assertGone(log, 9);
        else for await (const piece of snapshot) if (piece.length === 2 ** 20) break;
        await log.truncatePrefix(0);
      }
    });

    test('keeps the hold of a reader who takes the entries in parts', async (context) => {
      const log = await open(context);
      await overtake(log);
      for await (const piece of (await log.loadSnapshot())!) assert.ok(piece.length > 0);
      for (const from of [9, 11, 13]) {
        await overtake(log);
        const indexes: number[] = [];
        for await (const { index } of log.read({ from, limit: 2 })) indexes.push(index);
        assert.deepEqual(indexes, [from, from + 1]);
      }
    });

    test('ends the hold of a reader who is very far behind', async (context) => {
      const log = await open(context);
      await overtake(log);
      const snapshot = (await log.loadSnapshot())!;
      await overtake(log, 280);
      await assertGone(log, 9);
      await assert.rejects(snapshot[Symbol.asyncIterator]().next(), { code: 'RANGE_GONE', outcome: 'not-executed' });
    });

    test('keeps the last entries that a snapshot covers for a follower, also across a restart, until a trim', async (context) => {
      const reopen = prepare(context);
      let log = await reopen();
      await log.append(Buffer.from('one'));
      const follower = log.follow();
      await follower.next();
      await log.append(Buffer.from('two'));
      await log.saveSnapshot(() => state(2));
      assert.equal(`${(await follower.next()).value?.bytes}`, 'two');
      await follower.return();
      log = await reopen();
      assert.deepEqual([(await log.status()).firstIndex, (await log.read().next()).done], [3, true]);
      assert.equal(`${(await log.read({ from: 2 }).next()).value?.bytes}`, 'two');
      await log.truncatePrefix(2);
      await assertGone(log, 2);
      assert.equal((await (await reopen()).loadSnapshot())?.index, 2);
    });

    test('keeps the old snapshot and its entries if the writer is replaced while it saves a new one', async (context) => {
      const log = await open(context);
      const fence = await log.acquire();
      await log.appendBatch([Buffer.from('one'), Buffer.from('two')], { fence });
      await log.saveSnapshot(() => state(1), { fence });
      async function* pieces(): AsyncGenerator<Buffer> {
        yield Buffer.alloc(300_000);
        await log.acquire();
        yield Buffer.alloc(300_000);
      }
      const saved = log.saveSnapshot(() => ({ index: 2, pieces: pieces(), immutable: true }), { fence });
      await assert.rejects(saved, { code: 'FENCED', outcome: 'not-executed' });
      assert.deepEqual([(await log.loadSnapshot())?.byteLength, `${await log.get(2)}`], [5, 'two']);
    });

    test('lets a new writer in behind the refused append of an old one', async (context) => {
      const log = await open(context);
      const refused = assert.rejects(log.append(Buffer.of(), { at: 9 }), { code: 'INDEX_TAKEN' });
      assert.equal(await log.append(Buffer.of(), { fence: await log.acquire() }), 1);
      await refused;
    });

    test('judges an append with `at` behind a lost race on its own, unless it continues the loser', async (context) => {
      const log = await open(context);
      await log.append(Buffer.from('rival'));
      const calls = [1, 2, 9, 2, 3].map((at) => log.append(Buffer.from('mine'), { at }));
      assert.deepEqual(await outcomes(calls), ['INDEX_TAKEN', 'EARLIER_FAILED', 'INDEX_TAKEN', 2, 3]);
    });

    test('fails an append with `at` behind a mistake, even if a lost race comes before both', async (context) => {
      const log = await open(context);
      const calls = [
        log.append(Buffer.from('loser'), { at: 9 }),
        log.append('text' as never),
        log.append(Buffer.from('commit'), { at: 1 }),
      ];
      assert.deepEqual(await outcomes(calls), ['INDEX_TAKEN', 'BAD_OPTION', 'EARLIER_FAILED']);
    });

    test('drops entries whose appends are still pending, and no entry of a later append', async (context) => {
      const reopen = prepare(context);
      const log = await reopen();
      const append = (text: string): Promise<number> => log.append(Buffer.from(text));
      const calls = [append('one'), append('two'), log.truncatePrefix(1), append('three'), log.truncatePrefix(2)];
      calls.push(log.truncatePrefix(4), append('four'));
      assert.deepEqual(await outcomes(calls), [1, 2, 0, 3, 0, 'BEYOND_TAIL', 'EARLIER_FAILED']);
      const expectOnlyThird = async (each: Log): Promise<void> => {
        const { firstIndex, lastIndex } = await each.status();
        assert.deepEqual([firstIndex, lastIndex, `${await each.get(3)}`], [3, 3, 'three']);
      };
      await expectOnlyThird(log);
      await expectOnlyThird(await reopen());
    });

    test('begins a read at its first step', async (context) => {
      const log = await open(context);
      await log.append(Buffer.from('one'));
      const reads = [log.read(), log.read({ reverse: true }), log.follow()];
      await log.append(Buffer.from('two'));
      await log.truncatePrefix(1);
      for (const entries of reads) {
        assert.equal((await entries.next()).value?.index, 2);
        await entries.return();
      }
    });

    test('refuses every call from the call of close on, and still makes the earlier changes', async (context) => {
      const reopen = prepare(context);
      const log = await reopen();
      // These appends are more than either log lets be in flight.
      const earlier = Array.from({ length: 70 }, () => log.append(Buffer.alloc(2 ** 20)));
      earlier.push(log.truncatePrefix(69));
      const closed = log.close();
      const refusals = async (): Promise<void> => {
        const changes = [log.append(Buffer.of()), log.appendBatch([Buffer.of()]), log.truncatePrefix(0), log.acquire()];
        const reads = [log.status(), log.get(99), log.read().next(), log.read({ reverse: true }).next()];
        const calls = [...changes, ...reads, log.drained(), log.saveSnapshot(() => state(0)), log.loadSnapshot()];
        await Promise.all(calls.map((call) => assert.rejects(call, { code: 'CLOSED', outcome: 'not-executed' })));
        assert.equal((await log.follow().next()).done, true);
      };
      await Promise.all([refusals(), closed, ...earlier]);
      await refusals();
      const { firstIndex, lastIndex, fence } = await (await reopen()).status();
      assert.deepEqual([firstIndex, lastIndex, fence], [70, 70, 0]);
    });

    test('ends a follower that waits, and a follower that is suspended, when it is closed', async (context) => {
      const log = await open(context);
      await log.appendBatch([Buffer.from('one'), Buffer.from('two')]);
      const waiting = log.follow({ from: 3 }).next();
      const suspended = log.follow();
      await suspended.next();
      await log.close();
      assert.deepEqual([(await waiting).done, (await suspended.next()).done], [true, true]);
    });

    test('lets no entry share the fate of another that is transferred', async (context) => {
      const log = await open(context);
      await log.saveSnapshot(() => ({ index: 0, pieces: MIXED }));
      await log.appendBatch(MIXED);
      async function* oneByOne(): AsyncGenerator<Buffer> {
        for (let index = 1; index <= MIXED.length; index++) yield (await log.get(index))!;
      }
      for (const check of [assertIndependent, assertWholeDespiteDetaching]) {
        await check(bytesOf(log.read()), MIXED);
        await check(bytesOf(log.read({ reverse: true })), [...MIXED].reverse());
        await check(bytesOf(log.read({ limit: 3 })), MIXED.slice(0, 3));
        await check(bytesOf(log.follow()), MIXED);
        await check((await log.loadSnapshot())!, MIXED);
        await check(oneByOne(), MIXED);
      }
    });

    test('lets no entry of a batch share the fate of another that is transferred', async (context) => {
      const log = await open(context);
      await log.appendBatch(MIXED);
      for (const batches of [log.readBatches(), log.followBatches()])
        await assertIndependent(bytesOf(eachIn(batches)), MIXED);
    });

    test('yields many small entries in few batches, and a new entry without waiting for more', async (context) => {
      const log = await open(context);
      await log.appendBatch(Array.from({ length: 5000 }, () => Buffer.alloc(20)));
      const follower = log.followBatches();
      let batches = 0;
      for (let count = 0; count < 5000; batches++) count += (await follower.next()).value!.length;
      assert.ok(batches < 50, `${batches} batches`);
      const [{ value }] = await Promise.all([follower.next(), log.append(Buffer.from('new'))]);
      assert.deepEqual(
        value?.map(({ index, bytes }) => `${index} ${bytes}`),
        ['5001 new'],
      );
      await log.close();
      assert.equal((await follower.next()).done, true);
    });

    test('ends the wait of a follower whose iteration is ended', async (context) => {
      const log = await open(context);
      for (const follower of [log.follow(), log.followBatches()]) {
        const waiting = follower.next();
        await turn();
        await follower.return();
        assert.equal((await waiting).done, true);
      }
    });

    test('ends the wait of a follower whose stream is destroyed, with or without an error', async (context) => {
      const log = await open(context);
      const streams = [Readable.from(log.follow()).resume(), Readable.from(log.followBatches()).resume()] as const;
      await turn();
      await once(streams[0].destroy(), 'close');
      const error = new Error('the browser has left');
      assert.deepEqual(await once(streams[1].destroy(error), 'error'), [error]);
    });

    test('reads large entries in reverse behind many small ones', async (context) => {
      const log = await open(context);
      const sizes = [...Array(20).fill(2 ** 20), ...Array(200).fill(10)];
      await Promise.all(sizes.map((size) => log.append(Buffer.alloc(size))));
      const found: number[][] = [];
      for await (const { index, bytes } of log.read({ reverse: true })) found.push([index, bytes.length]);
      assert.deepEqual(found, sizes.map((size, position) => [position + 1, size]).reverse());
    });
  });
