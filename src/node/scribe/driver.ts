/**
 * Runs one scribe: feeds events to its protocol machine (Raft logic without I/O) and carries out the effects in order.
 * Between two steps, it lends the leader's link to the native fast path if the core allows that.
 * When the log store fails, the scribe stops sending at once, so that it acknowledges nothing that may be lost (R30).
 */

import type { NativeLink } from '../../base/addon/addon.ts';
import type { Clock } from '../../base/clock.ts';
import { isScriptoriumError } from '../../base/errors.ts';
import { EventQueue } from '../../base/event-queue.ts';
import { WakeTimer } from '../../base/wake-timer.ts';
import type {
  FastPathProgress,
  Persist,
  ScribeEffects,
  ScribeEvent,
  ScribeOptions,
  ScribeStart,
} from '../../core/effects.ts';
import type { Message, PeerKey } from '../../core/messages.ts';
import { peerAddressesOf } from '../../core/quorum.ts';
import { ScribeCore } from '../../core/scribe/core.ts';
import { type Batch, type Configuration, isStub, lastIndex } from '../../core/types.ts';
import type { IndexRange, JournalStore, LogStore } from './log-store.ts';
import { SpaceQueue } from './space-queue.ts';

/** Error codes of a write that failed because the disk is full or too many files are open. A later retry may work. */
const SHORTAGES: readonly string[] = ['NO_SPACE', 'RESOURCE_EXHAUSTED'];
/** Error codes of a refused attempt to repair a damaged log batch. A later attempt may work. */
const REFUSED_REPAIR: ReadonlySet<string> = new Set(['BAD_OPTION', 'BAD_BATCH', 'OVERLOADED', ...SHORTAGES]);

/** A grant lasts for one timeout of the leader, so a scribe whose event loop hangs falls silent. It is renewed so often. */
const RENEWALS_IN_TIMEOUT = 3;

interface FastPathOptions {
  readonly store: Pick<JournalStore, 'grantFastPath' | 'renewFastPath' | 'revokeFastPath'>;
  /** Null if the link to this leader is not to be lent. */
  linkTo(leader: PeerKey): NativeLink | null;
  /** Called with the duration of each group commit of the fast path. Must not call the driver. */
  synced(micros: number): void;
  /** Called a few times a second while the fast path may have moved the log. */
  moved(): void;
}

export interface ScribeDriverOptions {
  readonly store: LogStore;
  readonly start: ScribeStart;
  readonly timing: ScribeOptions;
  readonly clock: Clock;
  send(to: PeerKey, message: Message): boolean;
  /** Without this, the core takes every frame. */
  readonly fastPath?: FastPathOptions;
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
  /** Unfinished writes, oldest first. Each has a number from the scribe (`write`) and from the log store (`writeSequence`). */
  #unfinished: { write: number; writeSequence: number }[] = [];
  #repairs: { writeSequence: number; batch: Batch }[] = [];
  #written = 0;
  #stopped = false;
  /** How long the present grant lasts without a renewal; null if there is none. */
  #grantedMillis: number | null = null;
  #cancelRenewal: (() => void) | null = null;
  #whyNoFastPath: string | null = null;
  /** The configuration whose members are dialled; null until a link to one of them was needed. */
  #dialledIn: Configuration | null = null;

  constructor(options: ScribeDriverOptions) {
    const { store, start, timing, clock } = options;
    this.#options = options;
    this.#store = store;
    this.#space = new SpaceQueue(store, (persist) => this.#persist(persist));
    this.#core = new ScribeCore(start, timing, clock.now());
    this.#timer = new WakeTimer(clock, () => this.step({ kind: 'tick' }));
  }

  /** Do not keep the result: only this getter brings it up to date with the fast path. */
  get core(): Omit<ScribeCore, 'step' | 'fastPathLeader' | 'grant' | 'absorb' | 'wakeAt'> {
    this.#renew();
    return this.#core;
  }

  /** True while the fast path has the leader's link. */
  get isGranted(): boolean {
    return this.#grantedMillis !== null;
  }

  /** Why the last grant has failed; null if it has not. The core takes every frame meanwhile. */
  get whyNoFastPath(): string | null {
    return this.#whyNoFastPath;
  }

  get stopped(): boolean {
    return this.#stopped;
  }

  step(event: ScribeEvent): void {
    // Only a faulty peer sends a stub. Acknowledged, it would stand for bytes that this disk does not have.
    if (event.kind === 'message' && 'batches' in event.message && event.message.batches.some(isStub)) return;
    if (this.#stopped || !this.#events.push(event)) return;
    if (this.#stopped) return;
    this.#timer.want(this.#core.wakeAt);
    this.#grant();
  }

  #grant(): void {
    const { fastPath } = this.#options;
    const leader = this.#core.fastPathLeader;
    const link = leader !== null && this.#space.isClear ? fastPath?.linkTo(leader.key) : null;
    if (leader === null || link == null) return;
    const millis = leader.leaderTimeoutMillis;
    try {
      if (!fastPath!.store.grantFastPath(link, this.#core.grant(leader, this.#unfinished), millis, this.#revoke))
        return;
    } catch (error) {
      if (!isScriptoriumError(error) || !SHORTAGES.includes(error.code)) throw error;
      this.#whyNoFastPath = `the thread of the fast path cannot start: ${error.message}`;
      return;
    }
    this.#whyNoFastPath = null;
    this.#grantedMillis = millis;
    this.#renewLater(millis);
  }

  #renewLater(grantedMillis: number): void {
    this.#cancelRenewal ??= this.#options.clock.setTimer(grantedMillis / RENEWALS_IN_TIMEOUT, () => {
      this.#cancelRenewal = null;
      this.#renew();
      if (this.#grantedMillis !== null) this.#renewLater(this.#grantedMillis);
      this.#options.fastPath!.moved();
    });
  }

  #renew(): void {
    if (this.#grantedMillis !== null) this.#absorb(this.#options.fastPath!.store.renewFastPath(this.#grantedMillis));
  }

  readonly #revoke = (): void => {
    if (this.#grantedMillis === null) return;
    this.#grantedMillis = null;
    this.#absorb(this.#options.fastPath!.store.revokeFastPath());
  };

  #absorb(progress: FastPathProgress | null): void {
    if (progress === null) return; // the journal is closed
    for (const { writeSequence } of progress.writes) this.#unfinished.push({ write: ++this.#written, writeSequence });
    this.#core.absorb(progress, this.#finish(progress.durableWriteSequence), this.#options.clock.now());
    for (const micros of progress.syncsMicros) this.#options.fastPath!.synced(micros);
  }

  /** Reports damaged log entries to the protocol machine (R29), except those truncated or repaired in the meantime. */
  damaged({ from, to }: IndexRange = { from: 0, to: Number.POSITIVE_INFINITY }): void {
    for (const still of this.#store.damage()) {
      if (from <= still.to && still.from <= to) this.step({ kind: 'damaged', from: still.from, to: still.to });
    }
  }

  durable(writeSequence: number, fsyncMicros: number): void {
    this.#repairsDurable(writeSequence);
    this.#renew(); // a fast path has heard of it first
    const write = this.#finish(writeSequence);
    if (write > 0) this.step({ kind: 'durable', write, fsyncMicros });
  }

  /** Forgets the writes up to `writeSequence`. Returns the number of the last of them; 0 if there is none. */
  #finish(writeSequence: number): number {
    const done = this.#unfinished.findLastIndex((one) => one.writeSequence <= writeSequence) + 1;
    return this.#unfinished.splice(0, done).at(-1)?.write ?? 0;
  }

  #repairsDurable(writeSequence: number): void {
    for (
      let next = this.#repairs[0];
      next !== undefined && next.writeSequence <= writeSequence;
      next = this.#repairs[0]
    ) {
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
    this.#revoke();
    this.#cancelRenewal?.();
    this.#events.clear();
    this.#timer.stop();
  }

  #handle(event: ScribeEvent): void {
    this.#revoke();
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
    if (this.#dialledIn !== null && this.#dialledIn !== this.#core.peers.configuration) this.#wantPeers();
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
      this.#unfinished.push({ write: this.#written + 1, writeSequence: this.#store.write(persist) });
    } catch (error) {
      if (isScriptoriumError(error) && SHORTAGES.includes(error.code)) return false;
      throw error;
    }
    this.#written++;
    return true;
  }

  #repair(batch: Batch): void {
    try {
      const writeSequence = this.#store.repair(batch);
      this.#repairs.push({ writeSequence, batch });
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

  /** Connect to all other scribes, once a message to one of them has found no link, and to no former member. */
  #wantPeers(): void {
    this.#dialledIn = this.#core.peers.configuration;
    this.#options.want(new Set(peerAddressesOf(this.#dialledIn, this.#options.start.storageUuid)));
  }
}
