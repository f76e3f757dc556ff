/** Lets one scribe's core fetch a long log from another, in virtual time, over a modelled link and modelled disks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ReadLog, ScribeEvent } from '../../../src/core/effects.ts';
import type { Message, PeerKey } from '../../../src/core/messages.ts';
import { ScribeCore } from '../../../src/core/scribe/core.ts';
import { type Batch, lastIndex } from '../../../src/core/types.ts';
import { Schedule } from '../../sim/schedule.ts';
import { appendOf, at, batch, configuration, fetchOf } from '../worker/bench.ts';

const KIBIBYTE = 1024;
const MEBIBYTE = 1024 * KIBIBYTE;
const TIMEOUT_MILLIS = 300;
const CONTENT = new Uint8Array(MEBIBYTE);
const BATCH_SIZES = [200, 128 * KIBIBYTE, 9 * KIBIBYTE, MEBIBYTE, 40 * KIBIBYTE];

/** The speeds are in mebibytes per second. Both disks have the same speed. */
interface Hardware {
  readonly disk: number;
  readonly link: number;
  readonly roundTripMillis: number;
  readonly fsyncMillis: number;
}

const LAN: Hardware = { disk: 500, link: 1200, roundTripMillis: 0.3, fsyncMillis: 1 };
const millisFor = (bytes: number, speed: number): number => (1000 * bytes) / MEBIBYTE / speed;
const bytesOf = (batches: readonly Batch[]): number => batches.reduce((sum, { bytes }) => sum + bytes.length, 0);

/** The scribe b has a log of `mebibytes`. The leader v1 tells the scribe a, whose log is empty, to fetch that log. */
class Copy {
  readonly schedule = new Schedule();
  readonly log: Batch[] = [];
  readonly stored: Batch[] = [];
  readonly toWorkers: { readonly message: Message; readonly millis: number }[] = [];
  readonly fetcher: ScribeCore;
  fsyncs = 0;
  mostPendingBytes = 0;
  /** Changes a request on its way to the donor. */
  onTheWay = (message: Message): Message => message;
  readonly #donor: ScribeCore;
  readonly #hardware: Hardware;
  #pending: Batch[] = [];
  #written = 0;
  #synced = 0;
  #syncedAt = 0;
  #isSyncing = false;
  #linkFreeAt = 0;

  constructor(hardware: Hardware, mebibytes: number) {
    this.#hardware = hardware;
    for (let index = 2, bytes = 0; bytes < mebibytes * MEBIBYTE; index = lastIndex(this.log.at(-1)!) + 1) {
      const length = BATCH_SIZES[this.log.length % BATCH_SIZES.length]!;
      this.log.push({ ...batch(index, 2, 'command', 1 + (index % 7)), bytes: CONTENT.subarray(0, length) });
      bytes += length;
    }
    this.fetcher = this.#start('a', 1, 'b');
    this.#donor = this.#start('b', this.end, 'a');
    for (const name of ['v', 'w']) {
      const identity = { workerId: name, incarnation: `${name}1`, address: `${name}:1` };
      this.step({ kind: 'linkUp', from: `worker:${name}1`, peer: { role: 'worker', identity } });
    }
    this.receive('worker:v1', appendOf(2, at(this.end, 2)));
  }

  get end(): number {
    return lastIndex(this.log.at(-1)!);
  }

  /** Returns the speed of the fetch in mebibytes per second. */
  run(): number {
    this.receive('worker:v1', fetchOf(2, 'b', at(this.end, 2)));
    while (this.schedule.runNext(Number.MAX_SAFE_INTEGER));
    return bytesOf(this.stored) / MEBIBYTE / (this.#syncedAt / 1000);
  }

  receive(from: PeerKey, message: Message): void {
    this.step({ kind: 'message', from, message });
  }

  step(event: ScribeEvent): void {
    const { persists, sends } = this.fetcher.step(event, this.schedule.now);
    this.#written += persists.length;
    for (const persist of persists) if (persist.kind === 'append') this.#pending.push(persist.batch);
    this.mostPendingBytes = Math.max(this.mostPendingBytes, bytesOf(this.#pending));
    this.#sync();
    for (const { to, message } of sends) {
      const arrive = () => this.#stepDonor({ kind: 'message', from: 'scribe:a', message: this.onTheWay(message) });
      if (to === 'scribe:b') this.schedule.after(this.#hardware.roundTripMillis / 2, arrive);
      else this.toWorkers.push({ message, millis: this.schedule.now });
    }
  }

  #start(name: string, tail: number, other: string): ScribeCore {
    const start = {
      scribeId: name,
      storageUuid: name,
      hardState: { term: 2, votedFor: null },
      snapshot: null,
      logStart: at(0, 0),
      tail: at(tail, Math.min(tail, 2)),
      termRuns: [1, 2].slice(0, tail).map((term) => ({ term, firstIndex: term })),
      commit: at(0, 0),
      configurations: [{ id: at(1, 1), configuration }],
    };
    const options = { electionTimeoutMinMillis: TIMEOUT_MILLIS, maxLeaseMillis: 0, presumedLeaseMillis: 0 };
    const core = new ScribeCore(start, options, 0);
    const peer = { role: 'scribe', storageUuid: other, scribeId: other } as const;
    core.step({ kind: 'linkUp', from: `scribe:${other}`, peer }, 0);
    return core;
  }

  /** A group commit: one fsync covers all records that were waiting when it began. */
  #sync(): void {
    if (this.#isSyncing || this.#synced === this.#written) return;
    const write = this.#written;
    const count = this.#pending.length;
    this.#isSyncing = true;
    this.schedule.after(this.#hardware.fsyncMillis + millisFor(bytesOf(this.#pending), this.#hardware.disk), () => {
      this.stored.push(...this.#pending.splice(0, count));
      this.fsyncs++;
      this.#synced = write;
      this.#syncedAt = this.schedule.now;
      this.#isSyncing = false;
      this.step({ kind: 'durable', write, fsyncMicros: 0 });
    });
  }

  #stepDonor(event: ScribeEvent): void {
    const { link, roundTripMillis } = this.#hardware;
    const { sends, reads } = this.#donor.step(event, this.schedule.now);
    for (const { message } of sends) {
      const bytes = message.kind === 'readReply' ? bytesOf(message.batches) : 0;
      this.#linkFreeAt = Math.max(this.#linkFreeAt, this.schedule.now) + millisFor(bytes, link);
      this.schedule.at(this.#linkFreeAt + roundTripMillis / 2, () => this.receive('scribe:b', message));
    }
    for (const read of reads) this.#read(read);
  }

  #read({ token, from, to, maxBytes }: ReadLog): void {
    const batches: Batch[] = [];
    for (const next of this.log.slice(this.log.findIndex(({ firstIndex }) => firstIndex === from))) {
      if (lastIndex(next) > to || (batches.length > 0 && bytesOf([...batches, next]) > maxBytes)) break;
      batches.push(next);
    }
    const millis = millisFor(bytesOf(batches), this.#hardware.disk);
    this.schedule.after(millis, () => this.#stepDonor({ kind: 'logRead', token, batches }));
  }
}

for (const [name, hardware] of Object.entries({
  'a fast network': LAN,
  'a link as slow as the disks': { disk: 120, link: 120, roundTripMillis: 1, fsyncMillis: 2 },
  'a disk with slow fsyncs': { ...LAN, disk: 150, fsyncMillis: 20 },
  'a link between regions': { disk: 250, link: 100, roundTripMillis: 70, fsyncMillis: 2 },
  'a slow link': { ...LAN, link: 5, roundTripMillis: 20 },
}))
  test(`R16: with ${name}, a scribe fetches the log at more than half the speed of the slower of disk and link`, (context) => {
    const copy = new Copy(hardware, 512);
    const share = copy.run() / Math.min(hardware.disk, hardware.link);
    assert.ok(copy.stored.length === copy.log.length && copy.stored.every((it, at) => it === copy.log[at]));
    context.diagnostic(`${share.toFixed(2)} of the limit, with ${copy.fsyncs} fsyncs`);
    assert.ok(share > 0.5);
  });

test('R16: a scribe whose disk is much slower than the link keeps a bounded amount of the log in memory', () => {
  const copy = new Copy({ ...LAN, disk: 500, fsyncMillis: 250 }, 256);
  copy.run();
  assert.equal(copy.fetcher.durableTail.index, copy.end);
  assert.ok(copy.mostPendingBytes <= 36 * MEBIBYTE, `${copy.mostPendingBytes} bytes waited for the disk`);
});

test('R16: a scribe fetches the whole log from a donor that sends only one reply for each request', () => {
  const copy = new Copy(LAN, 32);
  copy.onTheWay = (message) => ({ ...message, maxBytes: 128 * KIBIBYTE }) as Message;
  copy.run();
  assert.equal(copy.fetcher.durableTail.index, copy.end);
});

test('R16: a scribe knows that the entries which it has fetched are committed', () => {
  const copy = new Copy(LAN, 4);
  copy.run();
  assert.equal(copy.fetcher.commit.index, copy.end);
});

test('R16: a fetch that makes progress keeps its donor when the leader names another', () => {
  const copy = new Copy(LAN, 256);
  copy.schedule.at(100, () => copy.receive('worker:v1', fetchOf(2, 'c', at(copy.end, 2))));
  copy.run();
  assert.equal(copy.fetcher.durableTail.index, copy.end);
});

test('R4: a scribe interrupts a long fetch to answer a vote request', () => {
  const copy = new Copy({ ...LAN, fsyncMillis: 100 }, 512);
  const vote = { kind: 'vote', term: 3, incarnation: 'w1', tail: at(copy.end, 2) } as const;
  copy.schedule.at(TIMEOUT_MILLIS + 100, () => copy.receive('worker:w1', vote));
  copy.run();
  assert.ok(copy.toWorkers.some(({ message }) => message.kind === 'voteReply' && message.reason === 'granted'));
  assert.ok(copy.fetcher.durableTail.index < copy.end);
});
