/** Two runners apply the same log to key-value stores. One of them is replaced again and again by one from its snapshot. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { encodeCommand, encodeTransaction, encodeWatchQuery } from '../../../src/apps/kv/store/entry-codec.ts';
import createKeyValueStore from '../../../src/apps/kv/store/machine.ts';
import { CrashLocation } from '../../../src/node/machine/crash-location.ts';
import { Runner } from '../../../src/node/machine/runner.ts';
import { EntryWriter } from '../../../src/wire/batch/entries.ts';
import type { SessionHeader } from '../../../src/wire/batch/session-header.ts';

const bytesOf = (line: string): Buffer[] => line.split(' ').map((word) => Buffer.from(word, 'latin1'));
const snapshotOf = (runner: Runner): Buffer => Buffer.concat([...runner.snapshot()]);

class Site {
  #runner = this.#create();
  #index = 0;

  #create(): Runner {
    return new Runner(createKeyValueStore({ maxRemoved: 1 }), new CrashLocation());
  }

  /** Applies one entry and returns its encoded result. */
  apply(entry: Uint8Array, now: number, session: SessionHeader | null = null): Buffer {
    const writer = new EntryWriter();
    writer.append(entry, session);
    const { section } = writer.take();
    const place = { firstIndex: ++this.#index, term: 1, timestampMillis: now, count: 1, wantsResults: true };
    const batches = [{ ...place, sectionBytes: section.length }];
    return Buffer.from(this.#runner.apply({ kind: 'apply', run: 1, batches, bytes: section }).bytes);
  }

  read(query: Uint8Array): Buffer {
    return Buffer.from(this.#runner.read({ kind: 'read', run: 1, minimumIndex: this.#index, queries: [query] }).bytes);
  }

  replace(): void {
    const old = this.#runner;
    this.#runner = this.#create();
    this.#runner.restore(this.#index, old.snapshot());
  }

  snapshot(): Buffer {
    return snapshotOf(this.#runner);
  }
}

const key = fc.constantFrom('a', 'b', 'c', 'd', '\xff\0');
const command = fc.oneof(
  fc.tuple(key, fc.nat(40)).map(([at, millis]) => `SET ${at} 1${millis > 20 ? '' : ` PX ${millis + 1}`}`),
  fc.tuple(fc.constantFrom('DEL', 'INCR', 'PERSIST', 'GETDEL'), key).map((words) => words.join(' ')),
  fc.tuple(fc.constantFrom('APPEND', 'PEXPIRE'), key, fc.nat(40)).map((words) => words.join(' ')),
  fc.tuple(key, fc.nat(2)).map(([at, to]) => `MOVE ${at} ${to}`),
  fc.constantFrom('SWAPDB 0 1', 'SWAPDB 1 2', 'FLUSHDB', 'FLUSHALL'),
);
const READS = ['SCAN 0 COUNT 2', 'KEYS *', 'DBSIZE', 'INFO keyspace', 'INFO memory', 'DEBUG DIGEST'];

const step = fc.record({
  commands: fc.array(command, { minLength: 1, maxLength: 4 }),
  setting: fc.record({ database: fc.nat(2), maxMemory: fc.constantFrom(0, 0, 1, 2) }),
  watched: fc.array(fc.record({ key: key.map((name) => Buffer.from(name, 'latin1')), age: fc.nat(10) }), {
    maxLength: 1,
  }),
  pause: fc.oneof(fc.constant(0), fc.nat(30)),
  call: fc.nat(3),
  isReplaced: fc.boolean(),
});

test('C01 M10: a store from a snapshot answers like the old one for ever, and makes the same snapshots', () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 50 }), (steps) => {
      const [one, other] = [new Site(), new Site()];
      let now = 1000;
      let sequence = 1;
      for (const site of [one, other])
        site.apply(Uint8Array.of(0), now, { session: 0, key: 5, sequence, firstOpen: 1, count: 1 });
      for (const [at, { commands, setting, watched, pause, call, isReplaced }] of steps.entries()) {
        now += pause;
        if (call > 0) sequence++; // otherwise the last call comes again
        const header = { session: 1, key: 5, sequence, firstOpen: Math.max(1, sequence - call), count: 1 };
        const watches = watched.map(({ key: name, age }) => ({
          database: setting.database,
          key: name,
          index: at + 1 - age,
        }));
        const entry = encodeTransaction(watches, [...commands, ...READS].map(bytesOf), setting);
        if (isReplaced) other.replace();
        const query = encodeWatchQuery(now, [Buffer.from('a')], setting.database);
        assert.deepEqual(other.read(query), one.read(query));
        assert.equal(
          other.apply(entry, now, header).toString('latin1'),
          one.apply(entry, now, header).toString('latin1'),
        );
      }
      assert.ok(other.snapshot().equals(one.snapshot()));
    }),
    { numRuns: 200 },
  );
});

test('deleted keys count in the order of keys until both stores leave them out at the same time', () => {
  const [one, other] = [new Site(), new Site()];
  const run = (line: string, now: number): void => {
    for (const site of [one, other]) site.apply(encodeCommand(bytesOf(line)), now);
  };
  for (let round = 1; round <= 12; round++) {
    const keys = Array.from({ length: 300 }, (_, position) => `${round}:${position}`);
    run(`MSET ${keys.join(' 1 ')} 1`, round);
    for (let late = 0; late < 5; late++) run(`SET ${round}:late${late} 1 PX 1`, round); // more than a round removes
    run(`DEL ${keys.slice(round).join(' ')}`, round);
    other.replace();
    assert.ok(other.snapshot().equals(one.snapshot()), `round ${round}`);
  }
});
