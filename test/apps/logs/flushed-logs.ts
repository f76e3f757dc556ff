/**
 * Named logs with a flusher and a page reader, in one process and in simulated time. `FlushedLogs` replaces the system
 * clock, and `pass` jumps from one timer to the next. Commands are applied at once, and `MemoryDataBlobs` stands in for
 * the scribes.
 */
import type { TestContext } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { NamedLogs } from '../../../src/apps/logs/client/named-logs.ts';
import { Sender } from '../../../src/apps/logs/client/sender.ts';
import { decodeCatalog, decodeRead, encodeCatalogQuery, QUERY } from '../../../src/apps/logs/format/queries.ts';
import { PageReader } from '../../../src/apps/logs/server/page-reader.ts';
import { Flusher } from '../../../src/apps/logs/server/tiers/flusher.ts';
import createNamedLogs from '../../../src/apps/logs/state/machine.ts';
import { systemClock } from '../../../src/base/clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import type { LogService } from '../../../src/node/client/log-service.ts';
import { Entry } from '../../../src/node/machine/entry.ts';
import type { ColdTier } from '../../../src/node/worker/built-in-service.ts';
import { appendToTail } from './local-logs.ts';
import { MemoryDataBlobs } from './memory-data-blobs.ts';

export class FlushedLogs {
  now = 1_000_000;
  index = 0;
  readonly dataBlobs = new MemoryDataBlobs();
  readonly logs: NamedLogs;
  readonly sender: Sender;
  readonly #propose: LogService['propose'];
  flusher: Flusher;
  cold: ColdTier | null = null;
  isClusterStopping = false;
  #machine = createNamedLogs();
  #pages = this.#newReader();
  readonly #flushBytes: number;
  readonly #timers = new Set<{ at: number; callback(): void }>();

  constructor(context: TestContext, flushBytes: number) {
    const real = { ...systemClock };
    context.after(() => Object.assign(systemClock, real));
    systemClock.now = () => this.now;
    systemClock.wallMillis = () => this.now;
    systemClock.setTimer = (millis, callback) => {
      const timer = { at: this.now + Math.ceil(millis), callback };
      this.#timers.add(timer);
      return () => this.#timers.delete(timer);
    };
    const service: Partial<LogService> = {
      propose: async (command, { outOfLineValue } = {}) => {
        const place = outOfLineValue && this.dataBlobs.place(this.#machine, ++this.index, outOfLineValue);
        if (place?.offset === 0) systemClock.setTimer(1000, () => this.#closeDataBlob());
        const result = this.#machine.apply(command, new Entry(++this.index, 1, this.now, place)) as Uint8Array;
        this.flusher.applied();
        return { index: this.index, result };
      },
      readRanges: this.dataBlobs.readRanges,
      read: (query) => (query[0] === QUERY.read ? this.#pages.page(decodeRead(query), this.ask) : this.ask(query)),
    };
    this.logs = new NamedLogs(service as LogService);
    this.sender = new Sender(service as LogService, {});
    this.#propose = service.propose!;
    this.#flushBytes = flushBytes;
    this.flusher = this.#newFlusher();
  }

  readonly ask = async (query: Uint8Array): Promise<Uint8Array> => new Uint8Array(this.#machine.read(query));

  /** Appends as a state machine's events and scattered tiny appends do. */
  async appendToTail(log: string, ...records: Uint8Array[]): Promise<void> {
    await this.#propose(appendToTail(log, records));
  }

  get catalog(): ReturnType<typeof decodeCatalog> {
    return decodeCatalog(this.#machine.read(encodeCatalogQuery()));
  }

  get isAsleep(): boolean {
    return this.#timers.size === 0;
  }

  /** Advances the clock by `millis`, and runs each timer that becomes due. */
  async pass(millis: number): Promise<void> {
    const end = this.now + millis;
    for (;;) {
      await turn();
      const [next] = [...this.#timers].sort((one, other) => one.at - other.at);
      if (next === undefined || next.at > end) break;
      this.#timers.delete(next);
      this.now = Math.max(this.now, next.at);
      next.callback();
    }
    this.now = end;
  }

  snapshot(): Uint8Array[] {
    return Array.from(this.#machine.snapshot?.() ?? [], (piece) => new Uint8Array(piece));
  }

  /** Simulates a new leader that starts from a snapshot. Calls that the old flusher has begun still continue. */
  failOver(): void {
    const pieces = this.snapshot();
    this.#machine = createNamedLogs();
    this.#machine.restore?.(pieces);
    this.#pages = this.#newReader();
    this.flusher.stop();
    this.flusher = this.#newFlusher();
  }

  #closeDataBlob(): void {
    this.dataBlobs.open(this.#machine, ++this.index, 0);
    this.flusher.applied();
  }

  #newReader(): PageReader {
    return new PageReader(this.dataBlobs, () => Promise.resolve());
  }

  #newFlusher(): Flusher {
    const { sender, dataBlobs, ask: readApplied } = this;
    const flushing = { flushBytes: this.#flushBytes, flushMillis: 1000 };
    const loggedMillis = () => this.now;
    const host = { sender, dataBlobs, flushing, readApplied, loggedMillis, isLeader: () => true, logger: silentLogger };
    return new Flusher({
      ...host,
      readHint: readApplied,
      coldTier: () => this.cold,
      resumeWrites() {},
      isClusterStopping: () => this.isClusterStopping,
    });
  }
}
