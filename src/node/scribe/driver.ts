/**
 * Connects a scribe's protocol core (core/scribe: the Raft logic, without I/O) to the disk, the network and the clock.
 * The driver gives the core one event at a time, and carries out the resulting effects in order: writes, messages, and
 * reads. When the journal reports writes as durable, the driver passes that to the core as another event.
 *
 * While the scribe only follows a leader, the driver lends the leader's link to the fast path: a native thread that
 * stores and acknowledges appends without JavaScript. Such a loan is called a grant. Before each event, the driver
 * revokes the grant and tells the core what the fast path has done. So the driver and the fast path never write to the
 * log at the same time. Reading the log for a peer writes nothing, and takes far longer than a step of the core. So the
 * driver does that work after it has lent the link again, and appends need not wait for a reader.
 *
 * If a write fails, the driver stops permanently, so that the scribe never acknowledges data that may be lost (R30).
 * The exception is a shortage of disk space or file descriptors, after which space-queue.ts retries the write.
 */

import type { NativeLink } from '../../base/addon/addon.ts';
import type { Clock } from '../../base/clock.ts';
import { isScriptoriumError } from '../../base/errors.ts';
import { EventQueue } from '../../base/event-queue.ts';
import type { Wakeups } from '../../base/periodic-task.ts';
import { schedule } from '../../base/scheduler.ts';
import { WakeTimer } from '../../base/wake-timer.ts';
import { assert } from '../../core/assert.ts';
import type {
  FastPathProgress,
  Persist,
  ReadLog,
  ScribeEffects,
  ScribeEvent,
  ScribeOptions,
  ScribeStart,
  Send,
} from '../../core/effects.ts';
import type { Message, PeerKey } from '../../core/messages.ts';
import { ScribeCore } from '../../core/scribe/core.ts';
import { type Batch, type Configuration, isStub, lastIndex } from '../../core/types.ts';
import type { IndexRange, JournalStore, LogStore } from './log-store.ts';
import { SpaceQueue } from './space-queue.ts';

/** Error codes of a write that failed because the disk is full or too many files are open. A later retry may work. */
const SHORTAGES: readonly string[] = ['NO_SPACE', 'RESOURCE_EXHAUSTED'];
/** Error codes of a refused attempt to repair a damaged log batch. A later attempt may work. */
const REFUSED_REPAIR: ReadonlySet<string> = new Set(['BAD_OPTION', 'BAD_BATCH', 'OVERLOADED', ...SHORTAGES]);

/**
 * The driver renews a grant this many times per election timeout of a busy leader. A grant that is not renewed expires
 * after that timeout. Without this expiry, the fast path would keep answering for a scribe whose event loop hangs.
 */
const RENEWALS_IN_TIMEOUT = 3;

interface FastPathOptions {
  readonly store: Pick<JournalStore, 'grantFastPath' | 'renewFastPath' | 'revokeFastPath'>;
  /** Returns the native link to this leader; null if the fast path must not or cannot use that link. */
  linkTo(leader: PeerKey): NativeLink | null;
  /** Called with durations of group commits. Each is reported to only one log. Must not call the driver. */
  synced(micros: number): void;
  /** Called at each periodic renewal of a grant, to signal that the fast path may have appended to the log. */
  moved(): void;
}

export interface ScribeDriverOptions {
  readonly store: LogStore;
  readonly start: ScribeStart;
  readonly timing: ScribeOptions;
  readonly clock: Clock;
  /** Sends a message. Returns false if there is no link to `to`. */
  send(to: PeerKey, message: Message): boolean;
  /** If absent, there is no fast path, and the core handles every message. */
  readonly fastPath?: FastPathOptions;
  /** Called with the newest configuration. Links to its other members must be kept open, to read their logs (R16). */
  want(configuration: Configuration): void;
  /** Called when a write has failed permanently. The driver has already stopped. */
  failed(error: unknown): void;
  /** Called when a good copy of the damaged entries `from` to `to` has become durable. */
  repaired(from: number, to: number): void;
  /** Wakes the log's background jobs at each step of the core, and when `isFollowingNatively` has become false. */
  readonly wakeups?: Wakeups;
}

export class ScribeDriver {
  readonly #options: ScribeDriverOptions;
  readonly #store: LogStore;
  readonly #core: ScribeCore;
  readonly #timer: WakeTimer;
  readonly #space: SpaceQueue<Persist>;
  readonly #events = new EventQueue<ScribeEvent>((event) => this.#handle(event));
  /**
   * The writes that are not durable yet, oldest first. The core counts its writes from 1 (`write`), while the journal
   * has its own numbers (`writeSequence`). This list translates between the two.
   */
  #unfinished: { write: number; writeSequence: number }[] = [];
  /** The good copies of damaged batches that are written but not durable yet, oldest first. */
  #repairs: { writeSequence: number; batch: Batch }[] = [];
  /** The reads of the log, and the replies to readers, that the last step has left for `#serveReaders`. */
  readonly #forReaders: (ReadLog | Send)[] = [];
  /** The core's number of the latest write. Writes of the fast path count too. */
  #written = 0;
  #stopped = false;
  /** How long the current grant lasts without a renewal; null if there is no grant. */
  #grantedMillis: number | null = null;
  #renewedAt = 0;
  /** The length of the grant for which the pending renewal was scheduled. */
  #renewalForMillis = 0;
  #cancelRenewal: (() => void) | null = null;
  #whyNoFastPath: string | null = null;
  /** The configuration that was current at the last call of `#wantPeers`; null before the first call. */
  #dialledIn: Configuration | null = null;

  constructor(options: ScribeDriverOptions) {
    const { store, start, timing, clock } = options;
    this.#options = options;
    this.#store = store;
    this.#space = new SpaceQueue(store, (persist) => this.#persist(persist));
    this.#core = new ScribeCore(start, timing, clock.now(), (index) => store.canTruncateFrom(index));
    this.#timer = new WakeTimer(clock, () => this.step({ kind: 'tick' }));
  }

  /** The core's state, updated with the progress of the fast path. Do not keep the result, because it goes stale. */
  get core(): Omit<ScribeCore, 'step' | 'fastPathLeader' | 'grant' | 'absorb' | 'wakeAt'> {
    this.#renew();
    return this.#core;
  }

  /** The core's configurations. The fast path never changes them, so they are far cheaper to read than `core`. */
  get configurations(): Pick<ScribeCore, 'configuration' | 'peers'> {
    return this.#core;
  }

  /** The core's committed configuration as of the last step or renewal of a grant. Cheaper to read than `core`. */
  get committedConfiguration(): ScribeCore['committedConfiguration'] {
    return this.#core.committedConfiguration;
  }

  /** Brings the sizes in the log store up to date with the appends of the fast path. */
  collectProgress(): void {
    this.#renew();
  }

  /** True while the fast path has the leader's link. */
  get isGranted(): boolean {
    return this.#grantedMillis !== null;
  }

  /** True if the fast path has the leader's link, and the leader was on time at the last renewal of the grant. */
  get isFollowingNatively(): boolean {
    const { following } = this.#core;
    if (following === null || !this.isGranted) return false;
    return this.#renewedAt - following.lastMessageAt < following.leaderTimeoutMillis;
  }

  /**
   * Why the last attempt to start the fast path failed; null if it did not fail. After a failure, the core handles all
   * messages.
   */
  get whyNoFastPath(): string | null {
    return this.#whyNoFastPath;
  }

  get stopped(): boolean {
    return this.#stopped;
  }

  /** Gives an event to the core, and carries out the effects. If called during another step, it queues the event. */
  step(event: ScribeEvent): void {
    // A stub is a batch without its content, which only a faulty peer sends to a scribe. Drop the message, or the
    // scribe would acknowledge bytes that it does not have.
    if (event.kind === 'message' && 'batches' in event.message && event.message.batches.some(isStub)) return;
    if (this.#stopped || !this.#events.push(event)) return;
    if (this.#stopped) return;
    this.#options.wakeups?.wake();
    this.#timer.want(this.#core.wakeAt);
    this.#grant();
    this.#serveReaders();
  }

  /** True if the journal has refused the last append, or if records wait for disk space. */
  get isRefusing(): boolean {
    return !this.#space.isClear;
  }

  /** Lends the leader's link to the fast path, if the core allows that and the disk has room. */
  #grant(): void {
    assert(!this.#stopped, 'a stopped scribe does not start the fast path');
    assert(this.#grantedMillis === null, 'the fast path has at most one grant');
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
    const { clock, timing } = this.#options;
    // The longer timeout of an idle leader needs no greater margin than the usual timeout.
    const marginMillis = Math.min(grantedMillis, timing.electionTimeoutMinMillis) * (1 - 1 / RENEWALS_IN_TIMEOUT);
    // A renewal stays pending across grants. But that of an idle leader's grant would come too late for a shorter grant.
    if (this.#cancelRenewal !== null && grantedMillis >= this.#renewalForMillis) return;
    this.#cancelRenewal?.();
    this.#renewalForMillis = grantedMillis;
    this.#cancelRenewal = schedule(clock, Math.round(grantedMillis - marginMillis), () => {
      this.#cancelRenewal = null;
      // An idle leader announces a longer timeout, and its grant then needs fewer renewals.
      this.#grantedMillis &&= this.#core.following?.leaderTimeoutMillis ?? this.#grantedMillis;
      this.#renewedAt = clock.now();
      this.#renew();
      if (this.#grantedMillis !== null) this.#renewLater(this.#grantedMillis);
      this.#options.fastPath!.moved();
      if (!this.isFollowingNatively) this.#options.wakeups?.wake();
    });
  }

  /** Extends the grant, if there is one, and collects the progress of the fast path. */
  #renew(): void {
    if (this.#grantedMillis !== null) this.#absorb(this.#options.fastPath!.store.renewFastPath(this.#grantedMillis));
  }

  /** Takes the link back from the fast path, and collects its last progress. Also called if the fast path gives up. */
  readonly #revoke = (): void => {
    if (this.#grantedMillis === null) return;
    this.#grantedMillis = null;
    this.#absorb(this.#options.fastPath!.store.revokeFastPath());
  };

  /** Updates the driver and the core with the writes that the fast path has made since the last call. */
  #absorb(progress: FastPathProgress | null): void {
    if (progress === null) return; // the journal is closed
    for (const { writeSequence } of progress.writes) this.#unfinished.push({ write: ++this.#written, writeSequence });
    this.#core.absorb(progress, this.#finish(progress.durableWriteSequence), this.#options.clock.now());
    for (const micros of progress.syncsMicros) this.#options.fastPath!.synced(micros);
  }

  /**
   * Reports damaged entries to the core, so that the core fetches good copies (R29). The store knows which ranges are
   * damaged. If `from` and `to` are given, only the ranges that overlap those indexes are reported.
   */
  damaged({ from, to }: IndexRange = { from: 0, to: Number.POSITIVE_INFINITY }): void {
    for (const still of this.#store.damage()) {
      if (from <= still.to && still.from <= to) this.step({ kind: 'damaged', from: still.from, to: still.to });
    }
  }

  /** Call this when the journal's records up to `writeSequence` are durable. The last fsync took `fsyncMicros`. */
  durable(writeSequence: number, fsyncMicros: number): void {
    this.#repairsDurable(writeSequence);
    if (this.#unfinished.length === 0) return; // the records belong to other logs, or to the fast path
    this.#renew(); // the fast path may already have acknowledged these records, and the core must know that first
    const write = this.#finish(writeSequence);
    if (write > 0) this.step({ kind: 'durable', write, fsyncMicros });
  }

  /**
   * Removes the writes up to `writeSequence` from `#unfinished`. Returns the core's number of the last removed write,
   * or 0 if none was removed.
   */
  #finish(writeSequence: number): number {
    const unfinished = this.#unfinished;
    assert(
      unfinished.length === 0 || unfinished[0]!.write + unfinished.length - 1 === this.#written,
      'the unfinished writes are the latest writes, without a gap',
    );
    const done = unfinished.findLastIndex((write) => write.writeSequence <= writeSequence) + 1;
    return unfinished.splice(0, done).at(-1)?.write ?? 0;
  }

  /** Tells the core of each repair whose good copy is now durable, that is, written at or before `writeSequence`. */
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
      this.damaged(range); // the new copy may already be damaged too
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
    this.#serveReaders(); // the effects of one step come before those of the next
    this.#revoke();
    let allowed: ScribeEvent | null;
    try {
      allowed = this.#space.allow(event);
    } catch (error) {
      this.#giveUp(error);
      return;
    }
    assert(this.#grantedMillis === null, 'the core takes a step only while the fast path is stopped');
    if (allowed !== null) this.#perform(this.#core.step(allowed, this.#options.clock.now()));
  }

  #perform({ persists, sends, reads, repairs }: ScribeEffects): void {
    try {
      this.#space.write(persists);
      for (const batch of repairs) this.#repair(batch);
    } catch (error) {
      this.#giveUp(error);
      return;
    }
    for (const send of sends) {
      if (send.message.kind === 'readReply' && send.to !== this.#core.fastPathLeader?.key) this.#forReaders.push(send);
      else this.#send(send);
    }
    if (this.#dialledIn !== null && this.#dialledIn !== this.#core.peers.configuration) this.#wantPeers();
    for (const read of reads) this.#forReaders.push(read);
  }

  #send({ to, message }: Send): void {
    if (!this.#options.send(to, message) && to.startsWith('scribe:')) this.#wantPeers();
  }

  #serveReaders(): void {
    if (this.#forReaders.length === 0) return;
    for (const work of this.#forReaders.splice(0)) {
      if ('message' in work) this.#send(work);
      else this.#store.read(work, (batches) => this.step({ kind: 'logRead', token: work.token, batches }));
    }
  }

  /** Stops permanently after a failed write. Otherwise the scribe might acknowledge entries that it has not stored. */
  #giveUp(error: unknown): void {
    this.stop();
    this.#options.failed(error);
  }

  /** Writes one record to the log store. Returns false if the disk is full or too many files are open. */
  #persist(persist: Persist): boolean {
    assert(this.#grantedMillis === null, 'the driver and the fast path never write to the log at the same time');
    try {
      this.#unfinished.push({ write: this.#written + 1, writeSequence: this.#store.write(persist) });
    } catch (error) {
      if (isScriptoriumError(error) && SHORTAGES.includes(error.code)) return false;
      throw error;
    }
    this.#written++;
    return true;
  }

  /** Writes a good copy of a damaged batch. If the journal refuses the copy, the core tries again later. */
  #repair(batch: Batch): void {
    assert(this.#grantedMillis === null, 'a batch is repaired only while the fast path is stopped');
    try {
      const writeSequence = this.#store.repair(batch);
      this.#repairs.push({ writeSequence, batch });
    } catch (error) {
      if (!isScriptoriumError(error) || !REFUSED_REPAIR.has(error.code)) throw error;
      if (this.#isHealed(batch)) this.step({ kind: 'repaired', batch });
    }
  }

  /**
   * True if the journal no longer lists the batch as damaged, although no repair of it is pending. This happens if
   * journal compaction had copied the batch to a newer file before the old file was damaged.
   */
  #isHealed({ firstIndex }: Batch): boolean {
    return (
      !this.#repairs.some(({ batch }) => batch.firstIndex === firstIndex) &&
      !this.#store.damage().some(({ from, to }) => from <= firstIndex && firstIndex <= to)
    );
  }

  /**
   * Asks for links to the other scribes of the current configuration, and to no former members. Scribes rarely talk to
   * each other, so links are opened lazily: this is first called when a message to a scribe finds no link. From then
   * on, it is also called whenever the configuration changes.
   */
  #wantPeers(): void {
    this.#dialledIn = this.#core.peers.configuration;
    this.#options.want(this.#dialledIn);
  }
}
