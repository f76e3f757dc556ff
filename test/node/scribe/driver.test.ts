/** Tests a scribe's driver on a fake log store, and its `SpaceQueue` on a fake disk. */

import assert from 'node:assert/strict';
import { beforeEach, describe, test } from 'node:test';
import type { NativeLink } from '../../../src/base/addon/addon.ts';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import type { Persist, ReadLog } from '../../../src/core/effects.ts';
import type { Append, Message, PeerKey } from '../../../src/core/messages.ts';
import type { Batch } from '../../../src/core/types.ts';
import { ScribeDriver } from '../../../src/node/scribe/driver.ts';
import { type IndexRange, JournalStore, type LogStore } from '../../../src/node/scribe/log-store.ts';
import { type FreeSpace, SpaceQueue } from '../../../src/node/scribe/space-queue.ts';
import { encodeBatch, encodeConfigurationBatch } from '../../../src/wire/batch/batch.ts';
import { encodeEntry } from '../../../src/wire/batch/entries.ts';
import { appendOf, at, batch, configuration } from '../../core/worker/bench.ts';
import { ManualClock } from '../../harness/manual-clock.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { freshJournal, IDENTITY } from '../../storage/temporary.ts';

const LEADER: PeerKey = 'worker:v1';
const OTHER: PeerKey = 'scribe:b';

class Store implements LogStore {
  lastWriteSequence = 0;
  lost: IndexRange[] = [];
  /** What the next call throws, if anything. */
  refusal: ScriptoriumError | null = null;

  write(_persist: Persist): number {
    return this.#take();
  }
  canTruncateFrom(): boolean {
    return true;
  }
  repair(_batch: Batch): number {
    return this.#take();
  }
  read(_request: ReadLog, done: (batches: readonly Batch[]) => void): void {
    done([]);
  }
  damage(): readonly IndexRange[] {
    return this.lost;
  }
  admits(): boolean {
    return true;
  }
  stats(): { readonly noSpace: boolean } {
    return { noSpace: false };
  }

  #take(): number {
    if (this.refusal !== null) throw this.refusal;
    return ++this.lastWriteSequence;
  }
}

describe('the driver of a scribe that has entries 1 to 4 of term 1', () => {
  let store: Store;
  let driver: ScribeDriver;
  let sent: { readonly to: PeerKey; readonly message: Message }[];
  let failure: unknown;
  let clock: ManualClock;
  let renewals: number;
  /** The leader's link, if the fast path may have it. */
  let lendable: NativeLink | null;
  /** The kind of each message that was sent while the fast path had the leader's link. */
  let sentWhileLent: Message['kind'][];
  const receive = (from: PeerKey, message: Message): void => driver.step({ kind: 'message', from, message });
  const acknowledged = (): number[] =>
    sent.flatMap(({ message }) => (message.kind === 'appendReply' ? message.durable.index : []));
  const append = (...batches: Batch[]): void =>
    receive(LEADER, appendOf(1, at(4, 1), { batches, commit: 4, round: 1, echo: true }));
  /** Another scribe answers the request for a damaged batch with this copy. */
  const offer = (copy: Batch): void => {
    const read = sent.findLast(({ message }) => message.kind === 'read')?.message;
    assert.ok(read?.kind === 'read');
    const { request } = read;
    const none = at(0, 0);
    receive(OTHER, { kind: 'readReply', request, outcome: 'entries', batches: [copy], hint: none, commit: none });
  };

  beforeEach(() => {
    store = new Store();
    sent = [];
    failure = null;
    clock = new ManualClock();
    renewals = 0;
    lendable = null;
    sentWhileLent = [];
    driver = new ScribeDriver({
      store,
      start: {
        scribeId: 'a',
        storageUuid: 'a',
        hardState: { term: 1, votedFor: null },
        snapshot: null,
        logStart: at(0, 0),
        tail: at(4, 1),
        termRuns: [{ term: 1, firstIndex: 1 }],
        commit: at(2, 1),
        configurations: [{ id: at(1, 1), configuration }],
      },
      timing: { electionTimeoutMinMillis: 150, maxLeaseMillis: 0, presumedLeaseMillis: 0 },
      clock,
      send(to, message) {
        if (driver.isGranted) sentWhileLent.push(message.kind);
        return sent.push({ to, message }) > 0;
      },
      fastPath: {
        store: {
          grantFastPath: () => true,
          renewFastPath() {
            renewals += 1;
            return null;
          },
          revokeFastPath: () => null,
        },
        linkTo: () => lendable,
        synced() {},
        moved() {},
      },
      want: () => undefined,
      failed: (error) => {
        failure = error;
      },
      repaired: () => undefined,
    });
    const identity = { workerId: 'v', incarnation: 'v1', address: 'v:1' };
    driver.step({ kind: 'linkUp', from: LEADER, peer: { role: 'worker', identity } });
    driver.step({ kind: 'linkUp', from: OTHER, peer: { role: 'scribe', storageUuid: 'b', scribeId: 'b' } });
  });

  test('R3: acknowledges entries only after the store reports them durable', () => {
    append(batch(5, 1));
    assert.ok(!acknowledged().includes(5));
    driver.durable(store.lastWriteSequence, 1);
    assert.equal(acknowledged().at(-1), 5);
  });

  test("reads the log and answers a reader while the fast path has the leader's link", (context) => {
    lendable = {} as NativeLink;
    append();
    assert.ok(driver.isGranted);
    const wasLent: boolean[] = [];
    const read = context.mock.method(store, 'read', () => void wasLent.push(driver.isGranted));
    receive(OTHER, { kind: 'read', request: 1, prev: at(2, 1), asOf: null, maxBytes: 1000 });
    assert.deepEqual(wasLent, [true]);
    read.mock.calls[0]?.arguments[1]?.([batch(3, 1)]);
    assert.deepEqual(sentWhileLent, ['readReply']);
  });

  test("renews the short grant of a busy leader in time, although an idle leader's renewal was pending", () => {
    lendable = {} as NativeLink;
    for (const leaderTimeoutMillis of [2000, 150])
      receive(LEADER, appendOf(1, at(4, 1), { commit: 4, leaderTimeoutMillis }));
    renewals = 0;
    clock.advance(149);
    assert.ok(renewals > 0);
  });

  test('R30: stops and sends nothing more when the store fails', () => {
    store.refusal = new ScriptoriumError('JOURNAL_FAILED', 'an fsync failed');
    append(batch(5, 1));
    assert.equal(failure, store.refusal);
    assert.ok(driver.stopped);
    const before = sent.length;
    append();
    assert.equal(sent.length, before);
  });

  test('R29: counts a damaged batch as repaired only when its copy is durable', () => {
    store.lost = [{ from: 3, to: 3 }];
    driver.damaged();
    offer(batch(3, 1));
    assert.deepEqual(driver.core.damaged, [{ from: 3, to: 3 }]);
    store.lost = [];
    driver.durable(store.lastWriteSequence, 1);
    assert.deepEqual(driver.core.damaged, []);
  });

  test('R29: accepts that the journal has already repaired a damaged batch by moving it', () => {
    store.lost = [{ from: 3, to: 3 }];
    driver.damaged();
    store.lost = [];
    store.refusal = new ScriptoriumError('BAD_OPTION', 'index 3 is not damaged');
    offer(batch(3, 1));
    assert.deepEqual(driver.core.damaged, []);
    assert.equal(failure, null);
  });
});

// Which messages reach a scribe's core while its disk is full.

/** A fake disk. It admits batches of up to `free` bytes, and other records, such as votes, while `reserve` is true. */
class Disk implements FreeSpace {
  free = 1000;
  reserve = true;
  full = false;
  admits(batches: number, bytes: number): boolean {
    return batches === 0 ? this.reserve : bytes <= this.free;
  }
  stats(): { noSpace: boolean } {
    return { noSpace: this.full };
  }
}

const id = { index: 1, term: 1 };
const batches = (...sizes: number[]): Batch[] => sizes.map((size) => ({ bytes: new Uint8Array(size) }) as Batch);
const append = (...sizes: number[]): Append => appendOf(1, id, { batches: batches(...sizes) });
const vote: Message = { kind: 'vote', term: 2, incarnation: 'v1', tail: id };
const fetch: Message = { kind: 'fetch', leaderTimeoutMillis: 0, term: 1, incarnation: 'v1', source: 'b', upTo: id };
const read: Message = { kind: 'read', request: 1, prev: id, asOf: null, maxBytes: 1 };
const chunk: Message = {
  kind: 'readReply',
  request: 1,
  outcome: 'entries',
  batches: batches(600, 600),
  hint: id,
  commit: id,
};

const taken = (): boolean => true;

describe('S27: a scribe with a full disk', () => {
  test('accepts every message unchanged while there is still room', () => {
    const space = new SpaceQueue(new Disk(), taken);
    for (const message of [append(), append(1000), vote, fetch, read]) assert.equal(space.classify(message), 'whole');
  });

  test('receives appends without storing them, from the first that does not fit until space is freed', () => {
    const disk = new Disk();
    const space = new SpaceQueue(disk, taken);
    disk.full = true;
    assert.equal(space.classify(append(500)), 'whole', 'what still fits is stored');
    assert.equal(space.classify(append(600, 600)), 'unstored');
    assert.equal(space.classify(append(10)), 'unstored', 'it would leave a gap');
    assert.equal(space.classify(append()), 'unstored');
    for (const message of [fetch, chunk]) assert.equal(space.classify(message), 'lost');
    for (const message of [vote, read]) assert.equal(space.classify(message), 'whole');
    disk.full = false;
    disk.free = 10_000;
    for (const message of [append(600, 600), append(), fetch, chunk]) assert.equal(space.classify(message), 'whole');
  });

  test('keeps headroom for a snapshot, which only configurations and marks may use', () => {
    const disk = Object.assign(new Disk(), { headroomBytes: 600, full: true });
    const space = new SpaceQueue(disk, taken);
    const of = (kind: Batch['kind'], size: number): Append => ({
      ...append(),
      batches: batches(size).map((batch) => ({ ...batch, kind })),
    });
    const verdicts = [of('command', 400), of('command', 401), of('configuration', 401), of('command', 401)];
    assert.deepEqual(
      verdicts.map((message) => space.classify(message)),
      ['whole', 'unstored', 'whole', 'unstored'],
    );
    const load = of('synthetic', 401);
    const mark = load.batches.map((batch) => ({ ...batch, note: { kind: 'mark', nodeMajor: 20 } as const }));
    assert.deepEqual([space.classify(load), space.classify({ ...load, batches: mark })], ['unstored', 'whole']);
    const hashes = load.batches.map((batch) => ({ ...batch, note: { kind: 'engine', hashes: batch.bytes } as const }));
    assert.equal(space.classify({ ...load, batches: hashes }), 'unstored');
  });

  test('drops every message that could cause a write once the reserve is used up', () => {
    const disk = new Disk();
    const space = new SpaceQueue(disk, taken);
    Object.assign(disk, { full: true, free: 0, reserve: false });
    for (const message of [append(1), append(), vote, fetch, chunk]) assert.equal(space.classify(message), 'lost');
    assert.equal(space.classify(read), 'whole');
  });

  test('queues records that found no room, and writes them in order before it accepts another append', () => {
    const disk = new Disk();
    const written: string[] = [];
    const space = new SpaceQueue<string>(disk, (record) => {
      if (!disk.reserve) return false;
      written.push(record);
      return true;
    });
    space.write(['term 1', 'vote 1']);
    disk.reserve = false;
    space.write(['vote 2']);
    space.write(['vote 3']);
    assert.deepEqual(written, ['term 1', 'vote 1']);
    disk.reserve = true;
    assert.equal(space.classify(append(1)), 'lost', 'it would come before the votes');
    assert.deepEqual(space.allow({ kind: 'tick' }), { kind: 'tick' });
    assert.deepEqual(written, ['term 1', 'vote 1', 'vote 2', 'vote 3']);
    assert.equal(space.classify(append(1)), 'whole');
  });
});

test('N20: a scribe ignores an append that would truncate its log inside a batch', async (context) => {
  const { scribeId, storageUuid } = IDENTITY;
  const members = { scribes: [{ scribeId, storageUuid, address: 's:1' }] };
  const genesis = [encodeConfigurationBatch({ term: 1, firstIndex: 1, timestampMillis: 0 }, members).bytes];
  const { journal } = await freshJournal(temporaryDirectory(), { genesis, hardState: { sublog: 0, term: 1 } });
  context.after(() => journal.close());
  const store = new JournalStore(journal, 0);
  const driver = new ScribeDriver({
    store,
    start: await store.recover(null),
    timing: { electionTimeoutMinMillis: 150, maxLeaseMillis: 0, presumedLeaseMillis: 0 },
    clock: new ManualClock(),
    send: () => true,
    want: () => undefined,
    failed: (error) => assert.fail(error as Error),
    repaired: () => undefined,
  });
  const identity = { workerId: 'v', incarnation: 'v1', address: 'v:1' };
  driver.step({ kind: 'linkUp', from: LEADER, peer: { role: 'worker', identity } });
  const section = Buffer.concat([encodeEntry(Buffer.from('a')), encodeEntry(Buffer.from('b'))]);
  const appendTwo = (term: number, firstIndex: number, prevTerm: number): void => {
    const batches = [encodeBatch({ kind: 'command', term, firstIndex, timestampMillis: 0, count: 2, section })];
    driver.step({ kind: 'message', from: LEADER, message: appendOf(term, at(firstIndex - 1, prevTerm), { batches }) });
  };
  appendTwo(2, 2, 1);
  appendTwo(3, 3, 2);
  assert.deepEqual(driver.core.tail, at(3, 2));
  appendTwo(3, 2, 1);
  assert.deepEqual(driver.core.tail, at(3, 3), 'a whole batch is still replaced');
});
