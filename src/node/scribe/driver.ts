/**
 * Runs one scribe: feeds events to its protocol machine (Raft logic without I/O) and carries out the effects in order.
 * When the log store fails, the scribe stops sending at once, so that it acknowledges nothing that may be lost (R30).
 */

import type { Clock } from '../../base/clock.ts';
import { isScriptoriumError } from '../../base/errors.ts';
import { EventQueue } from '../../base/event-queue.ts';
import { WakeTimer } from '../../base/wake-timer.ts';
import type { Persist, ScribeEffects, ScribeEvent, ScribeOptions, ScribeStart } from '../../core/effects.ts';
import type { Message, PeerKey } from '../../core/messages.ts';
import { membersOf } from '../../core/quorum.ts';
import { ScribeCore } from '../../core/scribe/core.ts';
import type { FastPath } from '../../core/scribe/fast-path.ts';
import { type Batch, lastIndex } from '../../core/types.ts';
import { FastPathFrames } from '../../wire/fast-path-frames.ts';
import type { IndexRange, JournalStore, LogStore } from './log-store.ts';
import { SpaceQueue } from './space-queue.ts';

/** Error codes of a write that failed because the disk is full or too many files are open. A later retry may work. */
const SHORTAGES: readonly string[] = ['NO_SPACE', 'RESOURCE_EXHAUSTED'];
/** Error codes of a refused attempt to repair a damaged log batch. A later attempt may work. */
const REFUSED_REPAIR: ReadonlySet<string> = new Set(['BAD_OPTION', 'BAD_BATCH', 'OVERLOADED', ...SHORTAGES]);

export interface ScribeDriverOptions {
  readonly store: LogStore;
  readonly start: ScribeStart;
  readonly timing: ScribeOptions;
  readonly clock: Clock;
  send(to: PeerKey, message: Message): boolean;
  /** Where the fast path writes and replies. Without this, `takes` takes no frame. */
  readonly frames?: {
    readonly store: Pick<JournalStore, 'writeFrame'>;
    reply(to: PeerKey, frame: Uint8Array): void;
  };
  /** Keep links to the scribes at these addresses, to read log entries from them (R16). */
  want(addresses: ReadonlySet<string>): void;
  failed(error: unknown): void;
  repaired(from: number, to: number): void;
}

export class ScribeDriver {
  readonly #options: ScribeDriverOptions;
  readonly #store: LogStore;
  readonly #core: ScribeCore;
  readonly #timer: WakeTimer;
  readonly #space: SpaceQueue<Persist>;
  readonly #events = new EventQueue<ScribeEvent>((event) => this.#handle(event));
  /** Unfinished writes, oldest first. Each has a number from the scribe (`write`) and from the log store (`ticket`). */
  #tickets: { write: number; ticket: number }[] = [];
  #repairs: { ticket: number; batch: Batch }[] = [];
  #written = 0;
  #stopped = false;
  #fastPath: FastPath | null = null;
  #fastPathFrames: FastPathFrames | null = null;

  constructor(options: ScribeDriverOptions) {
    const { store, start, timing, clock } = options;
    this.#options = options;
    this.#store = store;
    this.#space = new SpaceQueue(store, (persist) => this.#persist(persist));
    this.#core = new ScribeCore(start, timing, clock.now());
    this.#timer = new WakeTimer(clock, () => this.step({ kind: 'tick' }));
  }

  get core(): Omit<ScribeCore, 'step' | 'fastPath' | 'wakeAt'> {
    return this.#core;
  }

  get stopped(): boolean {
    return this.#stopped;
  }

  step(event: ScribeEvent): void {
    if (this.#stopped || !this.#events.push(event)) return;
    if (!this.#stopped) this.#timer.want(this.#core.wakeAt);
  }

  /** Stores an append that just continues the leader's log. False: nothing has changed; decode the frame and `step`. */
  takes(from: PeerKey, frame: Uint8Array): boolean {
    const fastPath = this.#fastPath ?? this.#openFastPath();
    if (fastPath?.leader.key !== from) return false;
    const append = this.#fastPathFrames as FastPathFrames;
    const tail = fastPath.leader.matched.index;
    if (!append.read(frame, tail)) return false;
    try {
      const ticket = this.#options.frames!.store.writeFrame(
        frame,
        tail + append.count,
        fastPath.hintOf(append),
        append.term,
      );
      if (ticket === 0) return false;
      this.#tickets.push({ write: ++this.#written, ticket });
    } catch (error) {
      this.#giveUp(error);
      return true;
    }
    fastPath.appended(append, this.#options.clock.now());
    return true;
  }

  #openFastPath(): FastPath | null {
    if (this.#options.frames === undefined || this.#stopped || !this.#space.isClear) return null;
    this.#fastPath = this.#core.fastPath();
    const leader = this.#fastPath?.leader;
    // A term has one leader (R1).
    if (leader !== undefined && leader.term !== this.#fastPathFrames?.term)
      this.#fastPathFrames = new FastPathFrames(leader.term, leader.identity.incarnation);
    return this.#fastPath;
  }

  /** Reports damaged log entries to the protocol machine (R29), except those truncated or repaired in the meantime. */
  damaged({ from, to }: IndexRange = { from: 0, to: Number.POSITIVE_INFINITY }): void {
    for (const still of this.#store.damage()) {
      if (from <= still.to && still.from <= to) this.step({ kind: 'damaged', from: still.from, to: still.to });
    }
  }

  durable(ticket: number, fsyncMicros: number): void {
    this.#repairsDurable(ticket);
    let done = 0;
    while (done < this.#tickets.length && (this.#tickets[done] as { ticket: number }).ticket <= ticket) done++;
    if (done === 0) return;
    const { write } = this.#tickets[done - 1] as { write: number };
    this.#tickets.splice(0, done);
    if (this.#fastPath === null) this.step({ kind: 'durable', write, fsyncMicros });
    else this.#acknowledge(this.#fastPath, write, fsyncMicros);
  }

  #acknowledge(fastPath: FastPath, write: number, fsyncMicros: number): void {
    const durable = fastPath.durable(write, fsyncMicros);
    if (durable === null) return;
    const { key, round, leaseMillis } = fastPath.leader;
    this.#options.frames!.reply(key, this.#fastPathFrames!.reply(durable, round, leaseMillis, fsyncMicros));
  }

  #repairsDurable(ticket: number): void {
    for (let next = this.#repairs[0]; next !== undefined && next.ticket <= ticket; next = this.#repairs[0]) {
      const { batch } = next;
      this.#repairs.shift();
      const range = { from: batch.firstIndex, to: lastIndex(batch) };
      this.step({ kind: 'repaired', batch });
      this.damaged(range); // the new copy may have been damaged before this was reported
      this.#options.repaired(range.from, range.to);
    }
  }

  stop(): void {
    this.#stopped = true;
    this.#fastPath = null;
    this.#events.clear();
    this.#timer.stop();
  }

  #handle(event: ScribeEvent): void {
    this.#fastPath = null;
    let heard: ScribeEvent | null;
    try {
      heard = this.#space.allow(event);
    } catch (error) {
      this.#giveUp(error);
      return;
    }
    if (heard !== null) this.#perform(this.#core.step(heard, this.#options.clock.now()));
  }

  #perform({ persists, sends, reads, repairs }: ScribeEffects): void {
    try {
      this.#space.write(persists);
      for (const batch of repairs) this.#repair(batch);
    } catch (error) {
      this.#giveUp(error);
      return;
    }
    for (const { to, message } of sends) {
      if (!this.#options.send(to, message) && to.startsWith('scribe:')) this.#wantPeers();
    }
    for (const read of reads)
      this.#store.read(read, (batches) => this.step({ kind: 'logRead', token: read.token, batches }));
  }

  /** Stop for good after a failed write. Otherwise, the scribe might acknowledge entries that it has not stored. */
  #giveUp(error: unknown): void {
    this.stop();
    this.#options.failed(error);
  }

  /** Write one record to the log store. Returns false if the disk is full or too many files are open. */
  #persist(persist: Persist): boolean {
    try {
      this.#tickets.push({ write: this.#written + 1, ticket: this.#store.write(persist) });
    } catch (error) {
      if (isScriptoriumError(error) && SHORTAGES.includes(error.code)) return false;
      throw error;
    }
    this.#written++;
    return true;
  }

  #repair(batch: Batch): void {
    try {
      const ticket = this.#store.repair(batch);
      this.#repairs.push({ ticket, batch });
    } catch (error) {
      if (!isScriptoriumError(error) || !REFUSED_REPAIR.has(error.code)) throw error;
      if (this.#isHealed(batch)) this.step({ kind: 'repaired', batch });
    }
  }

  /** True if a damaged batch is readable again: the journal had copied it to a newer file before the damage. */
  #isHealed({ firstIndex }: Batch): boolean {
    return (
      !this.#repairs.some(({ batch }) => batch.firstIndex === firstIndex) &&
      !this.#store.damage().some(({ from, to }) => from <= firstIndex && firstIndex <= to)
    );
  }

  /** Connect to all other scribes. Called when a message to one of them cannot be sent, because there is no link. */
  #wantPeers(): void {
    const { storageUuid } = this.#options.start;
    const others = membersOf(this.#core.peers.configuration).filter((scribe) => scribe.storageUuid !== storageUuid);
    this.#options.want(new Set(others.map(({ address }) => address)));
  }
}
