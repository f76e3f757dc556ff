/**
 * A differential test of the fast path. Two scribes on real journals get the same random frames and events. One has the
 * C++ rule of the fast path and the other only the core, and their replies and state must always be equal.
 * test/native/mutants.test.ts runs this file with planted bugs, and expects exactly one test to fail.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32c, type NativeLink } from '../../../src/base/addon/addon.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../src/base/errors.ts';
import type { FastPathGrant, Persist, ScribeEvent, ScribeStart } from '../../../src/core/effects.ts';
import type { Append, Message, PeerKey } from '../../../src/core/messages.ts';
import { type Batch, type EntryId, lastIndex } from '../../../src/core/types.ts';
import { ScribeDriver } from '../../../src/node/scribe/driver.ts';
import { JournalStore } from '../../../src/node/scribe/log-store.ts';
import type { Journal } from '../../../src/storage/journal.ts';
import { Random } from '../../../src/tools/stress/random.ts';
import { encodeBatch, encodeConfigurationBatch, encodeNoopBatch } from '../../../src/wire/batch/batch.ts';
import { EntryWriter } from '../../../src/wire/batch/entries.ts';
import { decodeMessage, encodeMessage } from '../../../src/wire/message.ts';
import { ManualClock } from '../../harness/manual-clock.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { type FastPathEffects, intactBatches, SteppedFastPath } from '../../sim/stepped-fast-path.ts';
import { freshJournal, IDENTITY } from '../../storage/temporary.ts';
import { batchWithBody } from '../../wire/samples.ts';

const ROUNDS = 6000;
const APPEND_HEAD_BYTES = 89;
const WORKERS = ['a', 'b'].map((name) => {
  const identity = { workerId: name, incarnation: name.repeat(32), address: `${name}:1` };
  return { key: `worker:${identity.incarnation}` as PeerKey, peer: { role: 'worker', identity } as const };
});
type Worker = (typeof WORKERS)[number];

class Store extends JournalStore {
  writeSequence = 0;
  override write(persist: Persist): number {
    this.writeSequence = super.write(persist);
    return this.writeSequence;
  }
}

class Scribe {
  readonly store: Store;
  readonly driver: ScribeDriver;
  readonly journal: Journal;
  taken = 0;
  readonly #fastPath: SteppedFastPath;
  #leader: PeerKey | null = null;
  #said: unknown[] = [];

  constructor(journal: Journal, start: ScribeStart, clock: ManualClock, hasFastPath: boolean) {
    const reply = (to: PeerKey, frame: Uint8Array): boolean => this.#said.push([to, decodeMessage(frame)]) > 0;
    const fastPath = new SteppedFastPath(() => clock.now());
    const effects: FastPathEffects = {
      append: (bytes) => intactBatches(bytes)?.reduce((_, batch) => journal.append(batch.bytes), 0) ?? 0,
      saveCommitHint: (index, term) => journal.saveCommitHint(0, { index, term }),
      reply: (frame) => reply(this.#leader!, frame),
    };
    this.#fastPath = fastPath;
    this.journal = Object.assign(journal, {
      grantFastPath(
        _sublog: number,
        _link: NativeLink,
        grant: FastPathGrant,
        validMillis: number,
        _bytes: number,
        handBack: () => void,
      ) {
        fastPath.grant(grant, effects, handBack);
        return fastPath.renew(validMillis, 0) !== null;
      },
      renewFastPath: (_sublog: number, validMillis: number) => fastPath.renew(validMillis, 0),
      revokeFastPath: () => fastPath.revoke(),
    });
    this.store = new Store(journal, 0);
    const linkTo = (leader: PeerKey): NativeLink => {
      this.#leader = leader;
      return {} as NativeLink;
    };
    this.driver = new ScribeDriver({
      store: this.store,
      start,
      timing: { electionTimeoutMinMillis: 150, maxLeaseMillis: 400, presumedLeaseMillis: 0 },
      clock,
      send: (to, message) => reply(to, encodeMessage(message)),
      ...(hasFastPath && { fastPath: { store: this.store, linkTo, synced() {}, moved() {} } }),
      want: () => undefined,
      failed: (error) => assert.fail(error as Error),
      repaired: () => undefined,
    });
  }

  static async open(clock: ManualClock, hasFastPath: boolean): Promise<Scribe> {
    const { scribeId, storageUuid } = IDENTITY;
    const members = { scribes: [{ scribeId, storageUuid, address: 's:1' }] };
    const genesis = [encodeConfigurationBatch({ term: 1, firstIndex: 1, timestampMillis: 0 }, members).bytes];
    const { journal } = await freshJournal(temporaryDirectory(), { genesis, hardState: { sublog: 0, term: 1 } });
    return new Scribe(journal, await new JournalStore(journal, 0).recover(null), clock, hasFastPath);
  }

  receive(from: PeerKey, frame: Uint8Array): void {
    if (from === this.#leader && this.#fastPath.takes(frame)) return void this.taken++;
    let message: Message;
    try {
      message = decodeMessage(frame);
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
      return void this.#said.push(error.code);
    }
    this.driver.step({ kind: 'message', from, message });
  }

  durable(writeSequence: number, fsyncMicros: number): void {
    if (!this.#fastPath.durable(writeSequence, fsyncMicros)) this.driver.durable(writeSequence, fsyncMicros);
  }

  /** Returns the replies and error codes that the scribe has produced since the last call. */
  said(): unknown[] {
    return this.#said.splice(0);
  }

  /** Reading the state ends the fast path's grant, so leave several appends between two calls. */
  state(): unknown {
    const { hardState, tail, durableTail, commit, following } = this.driver.core;
    const stored = { ...this.journal.sublog(0), position: this.store.sizes.position };
    return { hardState, tail, durableTail, commit, following, stored };
  }
}

/** Flips one bit of the frame. If `isSealed`, also recomputes the checksums of the head and of the first batch. */
function spoil(frame: Buffer, random: Random, isSealed: boolean): void {
  const batch = APPEND_HEAD_BYTES;
  const end = batch + 56 + frame.readUInt32LE(batch + 44);
  const at = random.integer(0, frame.length);
  // A flip in the term or the commit index would give a valid frame with a huge value, which would derail the run.
  if (isSealed && ((at >= 24 && at < 31) || (at >= 64 && at < 71))) return;
  frame[at]! ^= 1 << (isSealed && (at === 31 || at === 71) ? 7 : random.integer(0, 8));
  if (!isSealed) return;
  frame.writeUInt32LE(crc32c(frame, 4, batch), 0);
  frame.writeUInt32LE(crc32c(frame, batch + 56, end), batch + 48);
  frame.writeUInt32LE(crc32c(frame, batch, batch + 52), batch + 52);
}

function batchesAfter(prev: EntryId, term: number, random: Random): Batch[] {
  let firstIndex = prev.index + 1;
  return Array.from({ length: 1 + random.integer(0, 3) }, () => {
    const place = { term, firstIndex, timestampMillis: 5 };
    const count = 1 + random.integer(0, 3);
    const entries = new EntryWriter();
    const call = { session: 3, key: 4, sequence: 2, firstOpen: 1, count };
    for (let entry = 0; entry < count; entry++)
      entries.append(new Uint8Array(random.integer(0, 9)), entry === 0 && random.integer(0, 2) === 0 ? call : null);
    const { section } = entries.take();
    const isNoop = random.integer(0, 40) === 0;
    let batch = isNoop
      ? encodeNoopBatch(place)
      : encodeBatch({ ...place, kind: count === 2 ? 'synthetic' : 'command', count, section });
    if (random.integer(0, 4) === 0) {
      const whole = batchWithBody(place, 2, 0, ...Array.from({ length: count }, () => new Uint8Array(20)));
      batch = random.integer(0, 10) === 0 ? whole.stub! : whole;
    }
    firstIndex = lastIndex(batch) + 1;
    return batch;
  });
}

test('R3, R4, R14, R22: a scribe replies and stores the same with and without the fast path', async (context) => {
  const clock = new ManualClock();
  const random = new Random(35);
  const both = await Promise.all([Scribe.open(clock, false), Scribe.open(clock, true)]);
  context.after(() => Promise.all(both.map(({ journal }) => journal.close())));
  const [plain, fast] = both;
  const { core } = plain.driver;
  const step = (event: ScribeEvent): void => both.forEach(({ driver }) => void driver.step(event));
  const receive = (from: Worker, frame: Uint8Array): void => both.forEach((one) => void one.receive(from.key, frame));
  const rarely = (times: number): boolean => random.integer(0, times) === 0;
  let [leader, rival] = WORKERS as [Worker, Worker];
  let term = 2;
  let leaseMillis = 0;
  let unsynced: number[] = [];
  for (const { key, peer } of WORKERS) step({ kind: 'linkUp', from: key, peer });

  const append = (round: number): void => {
    if (core.hardState.term > term || rarely(300)) [leader, rival, term] = [rival, leader, core.hardState.term + 1];
    if (rarely(30)) leaseMillis = random.integer(0, 600);
    const prev = rarely(40) ? { ...core.tail, index: core.tail.index + 1 } : core.tail;
    const message: Append = {
      kind: 'append',
      term,
      incarnation: leader.peer.identity.incarnation,
      prev,
      batches: rarely(20) ? [] : batchesAfter(prev, term, random),
      commit: Math.max(0, prev.index - 6 + random.integer(0, 14)),
      round: Math.max(0, round - random.integer(0, 9)),
      echo: rarely(30),
      leaseMillis,
      leaderTimeoutMillis: random.integer(0, 300),
    };
    const frame = Buffer.from(encodeMessage(message));
    if (message.batches.length > 0 && rarely(3)) spoil(frame, random, !rarely(3));
    receive(rarely(40) ? rival : leader, rarely(60) ? frame.subarray(0, random.integer(0, frame.length)) : frame);
    if (rarely(40)) receive(leader, frame);
  };
  const disturb = (): void => {
    const candidacy = { term: term + 1, incarnation: rival.peer.identity.incarnation, tail: core.tail };
    const { index } = core.tail;
    const choice = random.integer(0, 12);
    if (choice < 5) receive(rival, encodeMessage({ kind: 'probe', round: 1 }));
    else if (choice < 8) receive(rival, encodeMessage({ kind: 'vote', ...candidacy }));
    else if (choice < 9) receive(rival, encodeMessage({ kind: 'transferVote', ...candidacy, askedIn: term }));
    else if (choice < 10) step({ kind: 'damaged', from: index, to: index });
    else {
      step({ kind: 'linkDown', from: leader.key });
      if (rarely(2)) append(0);
      step({ kind: 'linkUp', from: leader.key, peer: leader.peer });
    }
  };

  for (let round = 0; round < ROUNDS; round++) {
    clock.advance(rarely(40) ? random.integer(0, 500) : 1);
    const [damaged] = core.damaged;
    if (rarely(10)) disturb();
    else if (damaged !== undefined && rarely(8)) {
      const batch = encodeNoopBatch({ term, firstIndex: damaged.from, timestampMillis: 0 });
      step({ kind: 'repaired', batch });
    } else if (unsynced.length > 0 && rarely(3)) {
      const count = 1 + random.integer(0, unsynced.length);
      for (const one of both) one.durable(unsynced[count - 1]!, round);
      unsynced = unsynced.slice(count);
    } else append(round);
    unsynced.push(plain.store.writeSequence);
    assert.deepEqual(fast.said(), plain.said(), `round ${round}`);
    if (rarely(6)) assert.deepEqual(fast.state(), plain.state(), `round ${round}`);
  }
  assert.equal(plain.taken, 0);
  assert.ok(fast.taken > ROUNDS / 10, `the fast path took only ${fast.taken} appends`);
  assert.ok(term > 10, `only ${term} terms`);
});

test('a scribe works without a fast path that cannot start, and reports why until it starts', async (context) => {
  const scribe = await Scribe.open(new ManualClock(), true);
  const { journal, driver } = scribe;
  context.after(() => journal.close());
  const { key, peer } = WORKERS[0]!;
  const append = (): void => {
    const prev = driver.core.tail;
    const batches = [encodeNoopBatch({ term: 2, firstIndex: prev.index + 1, timestampMillis: 0 })];
    const leader = { term: 2, incarnation: peer.identity.incarnation, leaseMillis: 0, leaderTimeoutMillis: 300 };
    const rest = { commit: prev.index, round: 0, echo: false };
    scribe.receive(key, encodeMessage({ kind: 'append', ...leader, ...rest, prev, batches }));
    scribe.durable(scribe.store.writeSequence, 1);
  };
  const refused = context.mock.method(journal, 'grantFastPath', () => {
    throw new ScriptoriumError('RESOURCE_EXHAUSTED', 'no further thread');
  });
  driver.step({ kind: 'linkUp', from: key, peer });
  for (let count = 0; count < 3; count++) append();
  assert.equal(driver.core.durableTail.index, 4);
  assert.match(driver.whyNoFastPath!, /cannot start: no further thread/);
  refused.mock.restore();
  append();
  assert.deepEqual([driver.isGranted, driver.whyNoFastPath], [true, null]);
});
