/** Tests the session table, which makes a repeated call take effect only once. Some tests use generated histories. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { getHeapStatistics } from 'node:v8';
import { Session } from '../../../src/node/client/session.ts';
import { collectInThread } from '../../../src/node/machine/memory/collect-garbage.ts';
import {
  type KeptAnswer,
  MAX_KEPT_ANSWER_BYTES,
  MAX_RESULTS_BYTES,
  MAX_SESSIONS,
  Sessions,
  type Verdict,
} from '../../../src/node/machine/sessions.ts';
import { decodeResults, encodeResults } from '../../../src/wire/results.ts';
import { encodeBlocks, PieceReader } from '../../../src/wire/snapshot-format.ts';
import { fc } from '../../harness/property.ts';

const bytesOf = (table: Sessions): Buffer => Buffer.concat([...encodeBlocks(table.snapshot())]);

function copyOf(table: Sessions, memoryBytes?: number): Sessions {
  const copy = new Sessions(memoryBytes);
  const pieces = new PieceReader(encodeBlocks(table.snapshot()));
  copy.restore(pieces);
  pieces.end();
  return copy;
}

describe('a frozen session table', () => {
  const texts = (pieces: Iterable<Uint8Array>): string[] =>
    [...pieces].map((piece) => Buffer.from(piece).toString('hex'));

  test('yields the table of its moment, whatever calls come between its pieces', () => {
    const calls = fc.array(fc.record({ session: fc.integer({ min: 1, max: 4 }), awaited: fc.nat(3) }), {
      maxLength: 40,
    });
    fc.assert(
      fc.property(calls, calls, (before, during) => {
        const table = new Sessions();
        const sequences = new Map<number, number>();
        let index = 10;
        const call = ({ session, awaited }: (typeof before)[number]): void => {
          if (!sequences.has(session)) table.open(session, 5);
          const sequence = (sequences.get(session) ?? 0) + 1;
          sequences.set(session, sequence);
          const header = { session, key: 5, sequence, firstOpen: Math.max(1, sequence - awaited), count: 1 };
          assert.equal(table.begin(header), 'apply');
          table.applied(header, index++, Buffer.from(`${index}`));
        };
        for (const each of before) call(each);
        const expected = texts(table.snapshot());
        const left = [...during];
        const found: Uint8Array[] = [];
        for (const piece of table.freeze().pieces()) {
          found.push(piece);
          for (const each of left.splice(0, 3)) call(each);
        }
        assert.deepEqual(texts(found), expected);
      }),
    );
  });

  test('keeps results that the live table drops, and sessions that it forgets', () => {
    const table = new Sessions();
    const call = (session: number, sequence: number, result: Buffer): void => {
      const header = { session, key: 5, sequence, firstOpen: 1, count: 1 };
      table.begin(header);
      table.applied(header, sequence, result);
    };
    for (const session of [1, 2, 3]) table.open(session, 5);
    call(1, 1, Buffer.from('dropped'));
    const expected = texts(table.snapshot());
    const frozen = table.freeze();
    const large = Buffer.alloc(MAX_KEPT_ANSWER_BYTES);
    for (let sequence = 1; sequence <= MAX_RESULTS_BYTES / large.length; sequence++) call(3, sequence, large);
    for (let session = 4; session < 4 + MAX_SESSIONS; session++) table.open(session, 5);
    assert.deepEqual(texts(frozen.pieces()), expected);
  });
});

describe('the session table', () => {
  test('C01: applies a call at most once and keeps its first answer, in any order of repeats', () => {
    // Each step begins a call, sends a call (perhaps again), or ends an open call.
    const steps = fc.array(fc.record({ kind: fc.constantFrom('begin', 'send', 'end'), at: fc.nat() }), {
      minLength: 1,
      maxLength: 200,
    });
    fc.assert(
      fc.property(steps, (given) => {
        const table = new Sessions();
        table.open(7, 5);
        const session = new Session(7, 5, 0);
        const open: number[] = [];
        const ended: number[] = [];
        const answers = new Map<number, number>();
        let index = 8;
        const send = (sequence: number): void => {
          const header = session.header(sequence, 1);
          const verdict = table.begin(header);
          assert.notEqual(verdict, 'expired');
          if (verdict === 'apply') {
            assert.ok(!answers.has(sequence), `call ${sequence} was applied before`);
            assert.ok(!ended.includes(sequence), `call ${sequence} has ended`);
            answers.set(sequence, index);
            table.applied(header, index, Buffer.from(`${sequence}`));
          } else if (open.includes(sequence)) {
            const { firstIndex, results } = verdict as KeptAnswer;
            assert.equal(firstIndex, answers.get(sequence));
            assert.equal(Buffer.from(results ?? []).toString(), `${sequence}`);
          }
          index++;
        };
        for (const { kind, at } of given) {
          if (kind === 'begin') open.push(session.begin());
          else if (kind === 'send' && open.length + ended.length > 0) {
            const all = [...open, ...ended.filter((sequence) => answers.has(sequence))];
            if (all.length > 0) send(all[at % all.length] as number);
          } else if (kind === 'end' && open.length > 0) {
            const [sequence] = open.splice(at % open.length, 1);
            if (!answers.has(sequence as number)) send(sequence as number);
            session.end(sequence as number);
            ended.push(sequence as number);
          }
        }
      }),
    );
  });

  test('C03: forgets the least recently used session when full, and refuses its calls', () => {
    const table = new Sessions();
    const call = (session: number) => table.begin({ session, key: 5, sequence: 1, firstOpen: 1, count: 1 });
    for (let index = 1; index <= MAX_SESSIONS; index++) table.open(index, 5);
    assert.equal(call(1), 'apply');
    table.open(MAX_SESSIONS + 1, 5);
    assert.equal(call(2), 'expired');
    assert.equal(call(1), 'apply', 'it was used after the second');
    assert.equal(call(MAX_SESSIONS + 2), 'expired', 'nobody has opened it');
  });

  test("refuses a call that has a session's index but another key, as from a client of another cluster", () => {
    const table = new Sessions();
    table.open(3, 1);
    assert.equal(table.begin({ session: 3, key: 2, sequence: 9, firstOpen: 9, count: 1 }), 'expired');
    assert.equal(table.begin({ session: 3, key: 1, sequence: 1, firstOpen: 1, count: 1 }), 'apply');
  });

  test('does not give the first answer to a repeat that has another number of commands', () => {
    const table = new Sessions();
    table.open(1, 5);
    const header = { session: 1, key: 5, sequence: 1, firstOpen: 1, count: 1 };
    assert.equal(table.begin(header), 'apply');
    table.applied(header, 2, Buffer.from('x'));
    assert.equal((table.begin({ ...header, count: 2 }) as KeptAnswer).results, null);
  });

  test('drops the oldest results at its memory limit, and still recognises their calls as repeats', () => {
    const table = new Sessions();
    const call = (session: number, sequence: number, bytes: number) => {
      const header = { session, key: 5, sequence, firstOpen: 1, count: 1 };
      const verdict = table.begin(header);
      if (verdict === 'apply') table.applied(header, 9, Buffer.alloc(bytes, sequence));
      return verdict;
    };
    table.open(1, 5);
    table.open(2, 5);
    assert.equal(call(1, 1, 100), 'apply');
    const max = MAX_RESULTS_BYTES / MAX_KEPT_ANSWER_BYTES;
    for (let sequence = 1; sequence <= max; sequence++) assert.equal(call(2, sequence, MAX_KEPT_ANSWER_BYTES), 'apply');
    assert.equal((call(1, 1, 0) as KeptAnswer).results, null, 'the least recently used session loses them first');
    assert.equal((call(2, max, 0) as KeptAnswer).results?.length, MAX_KEPT_ANSWER_BYTES);
  });

  test('keeps results only within a share of the memory that it lives in', () => {
    const table = new Sessions(8 * MAX_KEPT_ANSWER_BYTES);
    const headers = [1, 2].map((session) => ({ session, key: 5, sequence: 1, firstOpen: 1, count: 1 }));
    for (const header of headers) {
      table.open(header.session, 5);
      table.applied(header, 9, Buffer.alloc(MAX_KEPT_ANSWER_BYTES * 0.6, header.session));
    }
    assert.deepEqual(
      headers.map((header) => (table.begin(header) as KeptAnswer).results !== null),
      [false, true],
    );
  });

  test("C01: keeps a command's result however large the other results of its call are", () => {
    const table = new Sessions();
    const header = { session: 1, key: 5, sequence: 1, firstOpen: 1, count: 4 };
    const sizes = [40_000, MAX_KEPT_ANSWER_BYTES, 40_000, 2];
    table.open(1, 5);
    table.applied(
      header,
      9,
      Buffer.from(encodeResults(sizes.map((size) => ({ failed: false, bytes: Buffer.alloc(size) })))),
    );
    const kept = decodeResults((table.begin(header) as KeptAnswer).results as Uint8Array, 4);
    assert.deepEqual(
      kept.map(({ failed, bytes }) => (failed ? 'dropped' : bytes.length)),
      [40_000, 'dropped', 40_000, 2],
    );
  });

  test('uses bounded memory for calls whose sequence numbers are far apart', () => {
    const table = new Sessions();
    const header = { key: 5, sequence: 250_000, firstOpen: 1, count: 1 };
    for (let session = 1; session <= 40; session++) {
      table.open(session, 5);
      assert.equal(table.begin({ ...header, session }), 'apply');
      table.applied({ ...header, session }, 2, Buffer.from('x'));
    }
    assert.equal(table.begin({ ...header, session: 1 }), 'expired');
    assert.notEqual(table.begin({ ...header, session: 40 }), 'expired');
    assert.equal(table.begin({ ...header, session: 40, sequence: 2 ** 40 }), 'expired');
  });

  test('takes no time over a client that reports far more ended calls than it made', () => {
    const table = new Sessions();
    table.open(1, 5);
    const far = 2 ** 47;
    assert.equal(table.begin({ session: 1, key: 5, sequence: far, firstOpen: far, count: 1 }), 'apply');
    assert.notEqual(table.begin({ session: 1, key: 5, sequence: 5, firstOpen: 5, count: 1 }), 'apply');
  });

  test('C01: makes the same decisions after a restore from a snapshot', () => {
    const step = fc.record({
      session: fc.integer({ min: 1, max: 4 }),
      sequence: fc.oneof({ weight: 4, arbitrary: fc.integer({ min: 1, max: 12 }) }, fc.integer({ min: 1, max: 9000 })),
      open: fc.oneof(fc.nat(5), fc.nat(5000)),
      bytes: fc.constantFrom(0, 3, 40, MAX_KEPT_ANSWER_BYTES + 1),
      isOpening: fc.boolean(),
      isRestored: fc.boolean(),
    });
    fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const table = new Sessions();
        let other = new Sessions();
        for (const [at, { session, sequence, open, bytes, isOpening, isRestored }] of steps.entries()) {
          if (isRestored) other = copyOf(other);
          const header = { session, key: 5, sequence, firstOpen: Math.max(1, sequence - open), count: 1 };
          const verdicts = [table, other].map((one) => {
            if (isOpening) one.open(session, 5);
            const verdict = one.begin(header);
            if (verdict === 'apply') one.applied(header, at, Buffer.alloc(bytes, at));
            return verdict;
          });
          assert.deepEqual(verdicts[1], verdicts[0]);
        }
        assert.ok(bytesOf(other).equals(bytesOf(table)));
      }),
    );
  });

  test('C03: becomes full at the same call after a restore from a snapshot', () => {
    const table = new Sessions();
    const call = (one: Sessions, session: number, sequence: number): void => {
      const header = { session, key: 5, sequence, firstOpen: 1, count: 1 };
      assert.equal(one.begin(header), 'apply');
      one.applied(header, 9, Buffer.from('x'));
    };
    for (const session of [1, 2, 3]) table.open(session, 5);
    for (let sequence = 1; sequence < 200_000; sequence += 2)
      for (const session of [1, 2, 3]) call(table, session, sequence);
    const copy = copyOf(table);
    const size = (one: Sessions): number => Buffer.from(one.snapshot().next().value ?? []).readUInt32LE();
    let sequence = 2;
    for (; size(table) === 3; sequence += 2) {
      assert.equal(size(copy), 3);
      for (const one of [table, copy]) call(one, 3, sequence);
    }
    assert.ok(sequence > 2);
    assert.equal(size(copy), 2);
  });

  test('refuses a snapshot that is truncated or has an impossible table', () => {
    const table = new Sessions();
    table.open(1, 5);
    const [size, session] = [...table.snapshot()] as [Uint8Array, Uint8Array];
    const restore = (...pieces: Uint8Array[]) => new Sessions().restore(new PieceReader(encodeBlocks(pieces)));
    restore(size, session);
    assert.throws(() => restore(size));
    assert.throws(() => restore(size, session.subarray(1)));
    assert.throws(() => restore(Uint8Array.of(2, 0, 0, 0), session, session), /invalid session table/);
    assert.throws(() => restore(Uint8Array.of(255, 255, 255, 255), session), /invalid session table/);
  });
});

describe('a session table in a small memory', () => {
  const MEBIBYTE = 1024 * 1024;

  test('C01: applies and refuses the same calls as a table in any other memory, also when frozen or restored', () => {
    const step = fc.record({
      session: fc.integer({ min: 1, max: 6 }),
      key: fc.constantFrom(5, 5, 5, 6),
      sequence: fc.integer({ min: 1, max: 12 }),
      open: fc.nat(5),
      pauseMillis: fc.constantFrom(0, 6000, 20_000),
      isRestored: fc.boolean(),
    });
    const decisionOf = (verdict: Verdict) => (typeof verdict === 'string' ? verdict : { ...verdict, results: null });
    fc.assert(
      fc.property(fc.array(step, { maxLength: 80 }), fc.nat(30_000), (steps, memoryBytes) => {
        const large = new Sessions();
        let small = new Sessions(memoryBytes);
        for (let session = 1; session <= 5; session++) for (const table of [large, small]) table.open(session, 5);
        let nowMillis = 0;
        for (const [at, { session, key, sequence, open, pauseMillis, isRestored }] of steps.entries()) {
          if (isRestored) small = copyOf(small, memoryBytes);
          const expected = bytesOf(small);
          const frozen = small.freeze();
          nowMillis += pauseMillis;
          const header = { session, key, sequence, firstOpen: Math.max(1, sequence - open), count: 1 };
          const decisions = [large, small].map((table) => {
            table.advance(nowMillis);
            const verdict = table.begin(header);
            if (verdict === 'apply') table.applied(header, at, Buffer.from(`${at}`));
            return decisionOf(verdict);
          });
          assert.deepEqual(decisions[1], decisions[0]);
          assert.ok(Buffer.concat([...encodeBlocks(frozen.pieces())]).equals(expected));
        }
        assert.ok(bytesOf(copyOf(small, 0)).equals(bytesOf(copyOf(large, 0))), 'the sessions are in the same order');
      }),
    );
  });

  test('C03: takes a third of the smallest shard when it is full, and forgets the same sessions', () => {
    const heapBytes = (): number => {
      collectInThread();
      return getHeapStatistics().used_heap_size;
    };
    const fill = (table: Sessions): Sessions => {
      for (let session = 1; session <= MAX_SESSIONS + 1000; session++) {
        table.advance(10 * session);
        table.open(session, 2 ** 32 - session);
        for (let sequence = 1; sequence <= 5; sequence++) {
          const header = { session, key: 2 ** 32 - session, sequence, firstOpen: 1, count: 1 };
          table.applied(header, session, Buffer.from(`${session} ${sequence}`));
        }
      }
      return table;
    };
    const before = heapBytes();
    const small = fill(new Sessions(64 * MEBIBYTE));
    const bytes = heapBytes() - before;
    assert.ok(bytes < (64 * MEBIBYTE) / 3, `the table takes ${bytes} bytes`);
    assert.ok(small.size < MAX_SESSIONS, 'the table has reached its limit in bytes');
    const large = fill(new Sessions());
    const oldest = MAX_SESSIONS + 1001 - large.size;
    const isKnown = (session: number): boolean =>
      small.begin({ session, key: 2 ** 32 - session, sequence: 1, firstOpen: 1, count: 1 }) !== 'expired';
    assert.deepEqual([small.size, isKnown(oldest - 1), isKnown(oldest)], [large.size, false, true]);
  });

  test('keeps the results of a session that is in use', () => {
    const table = new Sessions(64_000);
    const header = { session: 1, key: 5, firstOpen: 1, count: 1 };
    table.open(1, 5);
    for (let sequence = 1; sequence <= 100; sequence++) table.applied({ ...header, sequence }, 9, Buffer.from('x'));
    const hasResultAt = (nowMillis: number): boolean => {
      table.advance(nowMillis);
      return (table.begin({ ...header, sequence: 1 }) as KeptAnswer).results !== null;
    };
    assert.deepEqual([9999, 19_998, 29_998].map(hasResultAt), [true, true, false]);
  });
});
