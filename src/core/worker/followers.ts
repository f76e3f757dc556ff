/**
 * The leader's side of replication: sends each follower (a scribe or a learner) the entries that it is missing. Appends
 * are pipelined within a bounded window. A link may lose messages, so only a follower's answer counts as progress
 * (R15). A follower that needs entries which the leader no longer has in memory is told to read them from a scribe
 * (R16). This file only tracks what each follower has; leadership.ts decides what is committed.
 *
 * A write waits only for scribes, but each message to a learner wakes threads on both hosts. So while the log is busy, the
 * leader gathers committed batches for `gatherMillis`, and then *releases* them to all learners in one message. The first
 * commit after a pause is released at once. A learner at which somebody waits says so by asking for a read index. It is
 * then *urgent* for a while, and gets each batch and each commit index at once.
 *
 * Appends also carry the number of a *ReadIndex round*, which is one check that this worker still leads. A scribe
 * confirms the leader by repeating that number in its answer (read-index.ts).
 */

import { assert } from '../assert.ts';
import type { WorkerOptions } from '../effects.ts';
import { MAX_SCRIBES } from '../limits.ts';
import { type Append, type AppendReply, type PeerKey, scribeKey } from '../messages.ts';
import { isMember, isNonVoter, membersOf } from '../quorum.ts';
import { URGENT_MILLIS } from '../timing.ts';
import { type Batch, type EntryId, type Index, lastIndex, type ScribeMember, type StorageUuid } from '../types.ts';
import { HeartbeatPace } from './heartbeat-pace.ts';
import type { Admission, ReadIndex } from './read-index.ts';
import type { WorkerState } from './state.ts';

/** Sending one append, even an empty one, costs the leader about as much as sending this many bytes of payload. */
const APPEND_COST_BYTES = 4096;
/** For how long after a removal the leader tries to reach the removed scribe. Its host is often gone for good. */
const FAREWELL_MILLIS = 30_000;

/**
 * What a leader knows about one follower, and what it may send next. There are four modes:
 * - `probe` searches for the last entry that both logs share, one message at a time.
 * - `replicate` streams entries within a bounded window.
 * - `fetch` waits while the follower reads, from a scribe, entries that the leader no longer has in memory (R16).
 * - `relay` lets a learner read the committed entries from a scribe, which saves the leader work. This mode is for
 *   learners beyond the limit `maxFedLearners`. If there are few writes, the leader also sends the entries directly.
 *
 * Invariant: `match < next ≤ the leader's last index + 1`.
 */
class Progress {
  #mode: 'probe' | 'replicate' | 'fetch' | 'relay' = 'probe';
  /** Up to this index, the follower's log is known to equal the leader's. Never decreases within a term (R13). */
  match: Index = 0;
  /** Index of the next entry to send. The entries between `match` and `next` are in flight, or assumed to match. */
  next: Index;
  /** Highest ReadIndex round that the follower has answered in this term (R19). */
  round = 0;
  /** The newest ReadIndex round in which the scribe granted a lease: a promise to elect no other leader (R22). */
  promisedRound = 0;
  /** When the follower last answered (R8). */
  answeredAt: number;
  /** When the last append was sent, and the commit index that it carried. */
  sentAt = Number.NEGATIVE_INFINITY;
  sentCommit: Index = 0;
  /** Until this time, a learner does not wait for releases. */
  urgentUntil = Number.NEGATIVE_INFINITY;
  /** True while the leader waits for this follower to answer, or to read missing log entries from a scribe. */
  waiting = false;
  /** The index up to which the follower was last told to read from a scribe. */
  fetchUpTo: Index = 0;
  /**
   * In `relay` mode: the cost of the appends since the last heartbeat, which is their bytes plus APPEND_COST_BYTES
   * each. The leader sends no append that would take this cost above the option `quietLogBytes`.
   */
  relayCostBytes = 0;
  /** How many times the follower was told to read from a scribe. The count selects a different scribe each time. */
  fetches = 0;
  /**
   * When the follower last made progress or was told to read from a scribe. In `fetch` mode, the order to read is
   * repeated one election timeout after this time.
   */
  movedAt: number;
  /** Appends that the follower has not answered, oldest first: last log index and size in bytes. */
  #inFlight: { lastIndex: Index; bytes: number }[] = [];
  /** The sum of the sizes in `#inFlight`. */
  #inFlightBytes = 0;
  /** Bytes that the follower has acknowledged since it was last probed. */
  #answeredBytes = 0;

  constructor(next: Index, now: number) {
    assert(next > 0, 'log indexes start at 1');
    this.next = next;
    this.answeredAt = now;
    this.movedAt = now;
  }

  get mode(): 'probe' | 'replicate' | 'fetch' | 'relay' {
    return this.#mode;
  }

  /**
   * Returns true if the window has room for another append. The window starts small and grows by the bytes that are
   * acknowledged, as in TCP's slow start. With a large window from the start, a follower that is far behind would get
   * one long burst of appends, and the leader's clients would have to wait during that burst.
   */
  hasSpace({ maxInflightMessages, maxInflightBytes, firstInflightBytes }: WorkerOptions): boolean {
    const windowBytes = Math.min(maxInflightBytes, firstInflightBytes + this.#answeredBytes);
    return this.#inFlight.length < maxInflightMessages && this.#inFlightBytes < windowBytes;
  }

  sent(lastIndex: Index, bytes: number): void {
    assert(lastIndex >= this.next, 'an append with entries moves the next index forward');
    this.#inFlight.push({ lastIndex, bytes });
    this.#inFlightBytes += bytes;
    this.next = lastIndex + 1;
  }

  acknowledged(index: Index, now: number): void {
    if (index > this.match) {
      this.match = index;
      this.movedAt = now;
    }
    if (this.mode === 'fetch' && this.match >= this.fetchUpTo) this.waiting = false;
    this.next = Math.max(this.next, this.match + 1);
    while (this.#inFlight.length > 0 && (this.#inFlight[0] as { lastIndex: Index }).lastIndex <= this.match) {
      const { bytes } = this.#inFlight.shift() as { bytes: number };
      this.#inFlightBytes -= bytes;
      this.#answeredBytes += bytes;
    }
    assert(this.#inFlight.length > 0 || this.#inFlightBytes === 0, 'no bytes are in flight without an append');
  }

  /** Returns to `probe` mode at index `next`, but never at or below `match`. Used after a reconnect or a conflict. */
  restart(next: Index): void {
    this.#mode = 'probe';
    this.waiting = false;
    this.next = Math.max(this.match + 1, next);
    this.#inFlight = [];
    this.#inFlightBytes = 0;
    this.#answeredBytes = 0;
  }

  stream(): void {
    this.#mode = 'replicate';
    this.waiting = false;
  }

  fetch(): void {
    this.#mode = 'fetch';
  }

  relay(): void {
    this.#mode = 'relay';
  }
}

/** Learners do not need the content of bulk batches, so they are sent the stubs. */
const asStubs = (batches: readonly Batch[]): readonly Batch[] => batches.map((batch) => batch.stub ?? batch);

export class Followers {
  readonly #state: WorkerState;
  /** Provides the number of the newest ReadIndex round, which every append carries (R19). */
  readonly #reads: Pick<ReadIndex, 'round'>;
  /** One entry for each learner, and for each member that is not fenced. */
  readonly #progress = new Map<PeerKey, Progress>();
  /** The connected workers that have asked to follow this leader. */
  readonly #learners = new Set<PeerKey>();
  /** Scribes whose disks have lost entries that they acknowledged. They get no entries and count for no quorum. */
  readonly #fenced = new Set<PeerKey>();
  /** The scribes of the active configuration, voters and non-voters. */
  readonly #members = new Map<PeerKey, ScribeMember>();
  /** The `PeerKey` of each member. It is cached, so that counting a quorum need not build or hash a string. */
  readonly #keys = new Map<StorageUuid, PeerKey>();
  #leaving: ScribeMember[] = [];
  /** When the leader gives up on the scribes in `#leaving`. */
  #farewellUntil = 0;
  /**
   * The non-voters that the leader has not admitted yet. To *admit* a scribe is to tell it that it is a member (R26).
   * Each value identifies the latest attempt to admit that scribe.
   */
  readonly #unadmitted = new Map<PeerKey, number>();
  /** Admission requests that `takeAdmissions` has not returned yet. */
  #admissions: Admission[] = [];
  /** The last append that was built. Followers at the same position share this object, so it is encoded once. */
  #shared: Append | null = null;
  /** The commit index at the last release, and the time of that release. */
  #released: Index = 0;
  #releasedAt = Number.NEGATIVE_INFINITY;
  #heartbeatAt: number;
  readonly #pace: HeartbeatPace | null;

  /** @param caughtUp The scribes whose logs are known to end where the leader's log ends. They need no probe. */
  constructor(state: WorkerState, reads: Pick<ReadIndex, 'round'>, caughtUp: ReadonlySet<PeerKey>) {
    this.#state = state;
    this.#reads = reads;
    this.#heartbeatAt = state.now + state.options.heartbeatMillis;
    this.#pace = HeartbeatPace.of(state.options, state.now);
    this.reconfigure();
    for (const [key, progress] of this.#progress) if (caughtUp.has(key)) progress.stream();
  }

  /** Removed scribes that do not know of their removal yet. The leader dials them for a while to tell them (R27). */
  get leaving(): readonly ScribeMember[] {
    return this.#leaving;
  }

  /** Brings the set of followers in line with the active configuration. */
  reconfigure(): void {
    const { configuration, log, now } = this.#state;
    let hasMoved = false;
    for (const member of membersOf(configuration.configuration)) {
      const key = scribeKey(member.storageUuid);
      hasMoved ||= (this.#members.get(key) ?? member).address !== member.address;
      this.#members.set(key, member);
      this.#keys.set(member.storageUuid, key);
      if (this.#progress.has(key) || this.#fenced.has(key)) continue;
      this.#progress.set(key, new Progress(log.tail.index + 1, now));
      this.#awaitAdmission(key);
    }
    // If a member has a new address, admit every non-voter again, because the admission carries the configuration. The
    // new address is also in the log, but a non-voter may need that address to copy the log in the first place.
    if (hasMoved) for (const key of this.#members.keys()) this.#awaitAdmission(key);
    for (const key of this.#unadmitted.keys()) if (!this.#isNonVoter(key)) this.#unadmitted.delete(key);
    for (const [key, member] of this.#members) {
      if (isMember(configuration.configuration, member.storageUuid)) continue;
      this.#members.delete(key);
      this.#keys.delete(member.storageUuid);
      this.#progress.delete(key);
      this.#leaving.push(member);
      this.#farewellUntil = now + FAREWELL_MILLIS;
    }
    // Remember at most MAX_SCRIBES removed scribes, because some may never reconnect to learn of their removal.
    this.#leaving = this.#leaving
      .filter(({ storageUuid }) => !this.#members.has(scribeKey(storageUuid)))
      .slice(-MAX_SCRIBES);
    assert(this.#keys.size === this.#members.size, 'each member has exactly one key');
  }

  /** Tells removed scribes of their removal once it is committed. A scribe that is down is told when it reconnects. */
  tellRemoved(): void {
    if (this.#leaving.length === 0 || this.#state.commit < this.#state.configuration.id.index) return;
    const away = this.#leaving.filter(({ storageUuid }) => !this.#state.linked(scribeKey(storageUuid)));
    if (away.length === this.#leaving.length) return;
    for (const { storageUuid } of this.#leaving) this.tellIfRemoved(scribeKey(storageUuid));
    this.#leaving = away;
    this.#state.changed = true;
  }

  tellIfRemoved(key: PeerKey): void {
    this.#state.tellIfRemoved(key, this.#state.term);
  }

  /**
   * Sends the configuration to a voter that does not know that it is a member, because it cannot read the configuration
   * from its disk (R29). Non-voters are skipped, because `admit` sends them the configuration.
   */
  tellUnsure(key: PeerKey): void {
    if (this.#members.has(key) && !this.#isNonVoter(key)) this.#tellConfiguration(key);
  }

  get heartbeatAt(): number {
    return this.#heartbeatAt;
  }

  /** When the gathered batches are due. Infinite if there are none. */
  get releaseAt(): number {
    const { commit, options } = this.#state;
    const hasGathered = this.#released < commit && this.#learners.size > 0;
    return hasGathered ? this.#releasedAt + options.gatherMillis : Number.POSITIVE_INFINITY;
  }

  /** The last index that every follower is known to hold. */
  get lowestMatch(): Index {
    let lowest = this.#state.log.tail.index;
    for (const { match } of this.#progress.values()) lowest = Math.min(lowest, match);
    return lowest;
  }

  #progressOf(storageUuid: StorageUuid): Progress | undefined {
    const key = this.#keys.get(storageUuid);
    return key === undefined ? undefined : this.#progress.get(key);
  }

  matchOf(storageUuid: StorageUuid): Index {
    return this.#progressOf(storageUuid)?.match ?? 0;
  }

  roundOf(storageUuid: StorageUuid): number {
    return this.#progressOf(storageUuid)?.round ?? 0;
  }

  promisedRoundOf(storageUuid: StorageUuid): number {
    return this.#progressOf(storageUuid)?.promisedRound ?? 0;
  }

  /** True if the scribe has answered within the maximum election timeout (R8). */
  hasAnswered(storageUuid: StorageUuid): boolean {
    const { now, options } = this.#state;
    const answeredAt = this.#progressOf(storageUuid)?.answeredAt ?? Number.NEGATIVE_INFINITY;
    return now - answeredAt < options.electionTimeoutMaxMillis + (this.#pace?.allowanceMillis(now) ?? 0);
  }

  get learners(): ReadonlySet<PeerKey> {
    return this.#learners;
  }

  get hasFenced(): boolean {
    return this.#fenced.size > 0;
  }

  isFenced(storageUuid: StorageUuid): boolean {
    return this.#fenced.has(scribeKey(storageUuid));
  }

  /** The learner that has acknowledged the most, apart from those in `except`. Null if there is none. */
  furthestLearner(except: ReadonlySet<PeerKey>): PeerKey | null {
    let furthest: PeerKey | null = null;
    for (const key of this.#learners) {
      if (except.has(key)) continue;
      if (furthest === null || this.acknowledgedBy(key).index > this.acknowledgedBy(furthest).index) furthest = key;
    }
    return furthest;
  }

  /**
   * Starts replicating to a learner whose log ends at `tail`. To limit its load, the leader sends the log to at most
   * `maxFedLearners` learners. The others read the log from scribes.
   */
  addLearner(key: PeerKey, tail: EntryId): void {
    const { log, now, options } = this.#state;
    const start = log.endsBatch(tail) ? tail : log.hintFor(tail);
    const progress = new Progress(start.index + 1, now);
    if (this.#learners.size === 0) this.#released = this.#state.commit;
    this.#learners.add(key);
    this.#progress.set(key, progress);
    progress.fetches = this.#learners.size; // each new learner reads from a different scribe, to spread the load
    const fed = [...this.#learners].filter((other) => other !== key && !this.#isRelayed(other));
    if (fed.length >= options.maxFedLearners) progress.relay();
    else if (tail.index < log.base.index) progress.fetch();
  }

  /** Takes a learner out of `relay` mode, so that the leader sends it the log directly. */
  feed(learner: PeerKey): void {
    const progress = this.#progress.get(learner);
    if (progress?.mode !== 'relay') return;
    progress.restart(progress.next);
    this.supply(learner, progress);
  }

  /** Sends a learner all that it lacks now, and for a while does so without gathering. A transfer ends within that time. */
  hurry(learner: PeerKey): void {
    const { now, options } = this.#state;
    const progress = this.#progress.get(learner);
    if (progress === undefined || !this.#learners.has(learner)) return;
    const wasGathering = this.#isGathering(learner, progress);
    progress.urgentUntil = now + Math.max(URGENT_MILLIS, options.electionTimeoutMinMillis);
    if (wasGathering) this.#supplyLearner(learner, progress);
  }

  #isGathering(key: PeerKey, progress: Progress): boolean {
    const { now, options } = this.#state;
    return options.gatherMillis > 0 && now >= progress.urgentUntil && this.#learners.has(key);
  }

  #isRelayed(key: PeerKey): boolean {
    return this.#progress.get(key)?.mode === 'relay';
  }

  /** The last entry that a follower is known to hold. The term is 0 if the leader no longer has the entry in memory. */
  acknowledgedBy(key: PeerKey): EntryId {
    const index = this.#progress.get(key)?.match ?? 0;
    return { index, term: this.#state.log.terms.termAt(index) ?? 0 };
  }

  /** Fences a scribe: it gets no more entries and counts toward no quorum for as long as this worker leads (R26). */
  fence(key: PeerKey): void {
    this.#progress.delete(key);
    this.#fenced.add(key);
  }

  /**
   * Starts the admission of a non-voter. A quorum must first confirm that this worker still leads (R26). Otherwise a
   * deposed leader could let a scribe vote twice in one term:
   * 1. A newer leader makes the non-voter a voter, and the scribe votes.
   * 2. The scribe loses its log and its vote, but keeps its storage uuid.
   * 3. The deposed leader still takes the scribe for a non-voter, and admits it.
   * 4. The scribe copies the log, becomes a voter again, and votes a second time.
   */
  #awaitAdmission(key: PeerKey): void {
    if (!this.#isNonVoter(key)) return;
    const number = this.#state.nextRequest();
    this.#unadmitted.set(key, number);
    if (this.#state.linked(key)) this.#admissions.push({ kind: 'admission', nonVoter: key, number });
  }

  #isNonVoter(key: PeerKey): boolean {
    const member = this.#members.get(key);
    return member !== undefined && isNonVoter(this.#state.configuration.configuration, member.storageUuid);
  }

  takeAdmissions(): readonly Admission[] {
    return this.#admissions.splice(0);
  }

  /** Tells a new scribe that it is a member. Call this only after a quorum has confirmed this leader (R26). */
  admit({ nonVoter, number }: Admission): void {
    if (this.#unadmitted.get(nonVoter) !== number) return; // outdated: the scribe has reconnected since
    this.#unadmitted.delete(nonVoter);
    this.#tellConfiguration(nonVoter);
    const progress = this.#progress.get(nonVoter);
    if (progress === undefined) return;
    progress.restart(progress.next); // send again: the new scribe has ignored all earlier appends
    this.supply(nonVoter, progress);
  }

  #tellConfiguration(key: PeerKey): void {
    const { configuration, commit, term } = this.#state;
    const committed = commit >= configuration.id.index;
    this.#state.send(key, { kind: 'configurationNotice', term, configuration, committed });
  }

  linkUp(key: PeerKey): void {
    this.#awaitAdmission(key);
    const progress = this.#progress.get(key);
    if (!this.#isRelayed(key)) progress?.restart(progress.next);
  }

  linkDown(key: PeerKey): void {
    if (!this.#learners.has(key)) {
      this.linkUp(key); // messages in flight are lost; probe again after the reconnect (R15)
      return;
    }
    const next = this.#isRelayed(key) ? undefined : [...this.#learners].find((other) => this.#isRelayed(other));
    this.#learners.delete(key);
    this.#progress.delete(key);
    if (next !== undefined) this.feed(next);
  }

  /** Records a follower's answer. Returns its progress, or null if the answer must be ignored. */
  replyReceived(key: PeerKey, reply: AppendReply): Progress | null {
    assert(reply.term === this.#state.term, 'only answers of the current term count');
    const progress = this.#progress.get(key);
    // Ignore a reply that names a ReadIndex round that has not begun yet. If that number were recorded, the reply would
    // later count as a confirmation of that round, although it was sent before the round's reads began (N20).
    if (progress === undefined || reply.round > this.#reads.round) return null;
    const { log, now } = this.#state;
    progress.answeredAt = now;
    progress.round = Math.max(progress.round, reply.round);
    if (reply.leaseMillis >= this.#state.options.leaseMillis)
      progress.promisedRound = Math.max(progress.promisedRound, reply.round);
    if (reply.conflict !== null) {
      this.#stepBack(progress, reply.conflict);
      return progress;
    }
    const { durable } = reply;
    // An acknowledgement counts only if the leader's log contains the acknowledged entry (R14). That entry must also
    // end a batch, because a correct follower stores only whole batches.
    if (durable.index >= log.base.index && !log.endsBatch(durable)) return progress;
    progress.acknowledged(durable.index, now);
    if (progress.mode === 'probe') progress.stream();
    return progress;
  }

  /**
   * Handles an append that the follower rejected because it does not have the preceding entry. Probes again from the
   * last entry that both logs may share.
   */
  #stepBack(progress: Progress, hint: EntryId): void {
    if (progress.mode === 'fetch' || progress.mode === 'relay' || hint.index >= progress.next) return;
    const { log } = this.#state;
    const common = log.hintFor(hint);
    progress.restart(common.index + 1);
    // True if the logs differ before the oldest entry in the leader's memory: the follower must read from a scribe.
    const isBelow = hint.index < log.base.index || (hint.index === log.base.index && hint.term !== log.base.term);
    if (isBelow && progress.match < log.base.index) progress.fetch();
  }

  supplyAll(): void {
    this.#progress.forEach((progress, key) => void this.supply(key, progress));
  }

  /** Sends a follower whatever its mode and its window allow now. */
  supply(key: PeerKey, progress: Progress): void {
    const { log, commit } = this.#state;
    assert(progress.match < progress.next, 'the next entry to send lies after the matched entries');
    assert(progress.next <= log.tail.index + 1, "the next entry to send is at most one past the leader's log");
    if (!this.#state.linked(key) || this.#unadmitted.has(key)) return;
    if (progress.mode === 'relay') {
      this.#sendIfQuiet(key, progress);
      if (commit > 0) this.#tellToFetch(key, progress, log.terms.idAt(commit));
      return;
    }
    const base = this.#baseFor(key);
    if (progress.mode !== 'fetch' && progress.next - 1 < base.index) progress.fetch();
    else if (progress.mode === 'fetch' && progress.match >= base.index && !progress.waiting) progress.stream();
    if (progress.mode === 'fetch') this.#tellToFetch(key, progress, base);
    else if (progress.mode === 'replicate') this.#stream(key, progress);
    else if (!progress.waiting) {
      progress.waiting = true;
      this.#append(key, progress, [], true);
    }
  }

  /**
   * Returns the entry after which the leader can send its log to this follower. A learner can get all entries in the
   * leader's memory. A scribe needs the content of every batch, so it can get only the entries after the last stub.
   */
  #baseFor(key: PeerKey): EntryId {
    const { log } = this.#state;
    return this.#learners.has(key) ? log.base : log.wholeAfter;
  }

  #stream(key: PeerKey, progress: Progress): void {
    assert(progress.mode === 'replicate', 'entries are streamed only to a follower whose log is known to match');
    const { log, options } = this.#state;
    const end = this.#isGathering(key, progress) ? this.#released : log.tail.index;
    while (progress.next <= end && progress.hasSpace(options)) {
      const whole = log.slice(progress.next, options.maxAppendBytes, end);
      const batches = this.#learners.has(key) ? asStubs(whole) : whole;
      this.#append(key, progress, batches, false);
      let bytes = 0;
      for (const batch of batches) bytes += batch.bytes.length;
      progress.sent(lastIndex(batches[batches.length - 1] as Batch), bytes);
    }
  }

  /**
   * Sends committed batches to a learner in `relay` mode, so that its readers need not wait for the next heartbeat.
   * Once the log grows faster than `quietLogBytes` per heartbeat, the learner must read from the scribes.
   */
  #sendIfQuiet(key: PeerKey, progress: Progress): void {
    const { log, commit, options } = this.#state;
    const sent = progress.next - 1;
    if (progress.relayCostBytes >= options.quietLogBytes || !progress.hasSpace(options)) return;
    // Skip a learner that has acknowledged nothing, since its log may differ from the leader's. Also skip a learner
    // that is still reading from a scribe.
    if (progress.match === 0 || sent >= commit || sent < Math.max(log.base.index, progress.fetchUpTo)) return;
    const batches = asStubs(log.between(sent, commit));
    const bytes = batches.reduce((sum, batch) => sum + batch.bytes.length, 0);
    progress.relayCostBytes += APPEND_COST_BYTES + bytes;
    if (progress.relayCostBytes > options.quietLogBytes) return;
    this.#append(key, progress, batches, false);
    progress.sent(commit, bytes);
  }

  /**
   * Sends a new commit index to the learners, unless it is gathered. Scribes normally get it with the next append.
   * But if `committedBulk` has risen, the scribes are told immediately too.
   */
  tellCommit(): void {
    for (const key of this.#state.scribes) {
      const progress = this.#progress.get(key);
      if (progress?.mode === 'replicate' && progress.sentCommit < this.#state.committedBulk)
        this.#append(key, progress, [], true);
    }
    if (this.#state.now >= this.releaseAt) this.#release();
    else this.#supplyLearners();
  }

  /** Sends the gathered batches if they are due. */
  releaseIfDue(): void {
    if (this.#state.now >= this.releaseAt) this.#release();
  }

  #release(): void {
    this.#released = this.#state.commit;
    this.#releasedAt = this.#state.now;
    this.#supplyLearners();
  }

  #supplyLearners(): void {
    for (const key of this.#learners) {
      const progress = this.#progress.get(key);
      assert(progress !== undefined, 'the leader tracks the progress of every learner');
      this.#supplyLearner(key, progress);
    }
  }

  /** Like `supply`, but also sends a commit index for entries that the learner has already. */
  #supplyLearner(key: PeerKey, progress: Progress): void {
    this.supply(key, progress);
    const commit = this.#isGathering(key, progress) ? this.#released : this.#state.commit;
    if (progress.mode === 'replicate' && progress.sentCommit < commit) this.#append(key, progress, [], false);
  }

  /** Starts a ReadIndex round: asks every scribe to answer immediately (R19). */
  askScribes(): void {
    for (const key of this.#state.scribes) {
      const progress = this.#progress.get(key);
      if (progress !== undefined) this.#append(key, progress, [], true);
    }
  }

  /** Ends the slow heartbeats of an idle leader (heartbeat-pace.ts). */
  noteActivity(): void {
    if (this.#pace === null) return;
    const { now, options } = this.#state;
    this.#pace.noteActivity(now);
    this.#heartbeatAt = Math.min(this.#heartbeatAt, now + options.heartbeatMillis);
  }

  /** True if the whole log is committed, and every connected follower has it. */
  get #isSettled(): boolean {
    const { log, commit } = this.#state;
    for (const [key, { match }] of this.#progress) if (match < commit && this.#state.linked(key)) return false;
    return commit === log.tail.index;
  }

  /** How long the followers must wait for this leader's next message before they suspect the leader (R8). */
  get #leaderTimeoutMillis(): number {
    return this.#state.options.electionTimeoutMinMillis + (this.#pace?.delayMillis ?? 0);
  }

  /** Sends heartbeats if they are due. Also repeats an order to read from a scribe if the follower made no progress. */
  heartbeat(): void {
    const { now, options } = this.#state;
    if (now < this.#heartbeatAt) return;
    if (this.#isSettled) this.#pace?.slowDownIfIdle(now);
    else this.#pace?.noteActivity(now);
    this.#heartbeatAt = now + options.heartbeatMillis + (this.#pace?.delayMillis ?? 0);
    if (this.#leaving.length > 0 && now >= this.#farewellUntil) {
      this.#leaving = [];
      this.#state.changed = true;
    }
    // A heartbeat names the commit index. A learner that lacked the entries up to there would count as lagging.
    if (this.releaseAt < Number.POSITIVE_INFINITY) this.#release();
    for (const [key, progress] of this.#progress) {
      if (progress.mode === 'fetch') progress.waiting &&= now - progress.movedAt < options.electionTimeoutMinMillis;
      if (progress.mode === 'relay') progress.waiting = false;
      progress.relayCostBytes = 0;
      this.supply(key, progress);
      if (progress.mode === 'relay' && progress.waiting) continue; // a message was just sent: no heartbeat is needed
      // Send heartbeats even on a busy link if leases are on: only an answer to a new heartbeat renews a lease (R22).
      if (options.leaseMillis > 0 || now - progress.sentAt >= options.heartbeatMillis / 2)
        this.#append(key, progress, [], progress.mode === 'probe');
    }
  }

  /** Sends one append, which may have no batches. If `echo` is true, the follower is asked to answer immediately. */
  #append(key: PeerKey, progress: Progress, batches: readonly Batch[], echo: boolean): void {
    const { log, term, identity, commit, now, options } = this.#state;
    const { leaseMillis } = options;
    const leaderTimeoutMillis = this.#leaderTimeoutMillis;
    const { round } = this.#reads;
    assert(this.#state.role === 'leader', 'only a leader sends appends');
    const prev = log.terms.idAt(Math.max(progress.next - 1, log.base.index));
    assert(batches.length === 0 || batches[0]?.firstIndex === prev.index + 1, 'the batches of an append follow prev');
    const shared = this.#shared;
    const same =
      shared !== null &&
      shared.prev.index === prev.index &&
      shared.batches.length === batches.length &&
      batches.every((batch, position) => batch === shared.batches[position]) &&
      shared.commit === commit &&
      shared.round === round &&
      shared.leaderTimeoutMillis === leaderTimeoutMillis &&
      shared.echo === echo;
    const message: Append = same
      ? shared
      : {
          kind: 'append',
          term,
          incarnation: identity.incarnation,
          prev,
          batches,
          commit,
          round,
          echo,
          leaseMillis,
          leaderTimeoutMillis,
        };
    this.#shared = message;
    progress.sentAt = now;
    progress.sentCommit = commit;
    this.#state.send(key, message);
  }

  /**
   * Tells a follower to read log entries from a scribe that has the entry `needed` (R16). Successive calls rotate
   * through the scribes.
   *
   * The follower is told to read all committed entries that the scribe has, and not only those up to `needed`. Under
   * steady writes, the leader keeps dropping entries from its memory. A follower that aimed at the oldest entry in
   * memory would find that entry gone whenever it arrived, and would never get back to `replicate` mode.
   */
  #tellToFetch(key: PeerKey, progress: Progress, needed: EntryId): void {
    const { term, identity, configuration, now, log, commit } = this.#state;
    assert(needed.index <= commit, 'a follower is sent to a scribe only for committed entries');
    if (progress.waiting) return;
    const holders = membersOf(configuration.configuration).filter(
      ({ storageUuid }) => scribeKey(storageUuid) !== key && this.matchOf(storageUuid) >= needed.index,
    );
    const source = holders[progress.fetches++ % Math.max(1, holders.length)];
    if (source === undefined) return;
    const reach = Math.min(commit, this.matchOf(source.storageUuid));
    const upTo = reach > needed.index ? log.terms.idAt(reach) : needed;
    progress.waiting = true;
    progress.fetchUpTo = upTo.index;
    progress.movedAt = now;
    const { incarnation } = identity;
    // The follower needs the address of the scribe to read from, which its own log may not contain yet.
    if (progress.match < configuration.id.index) this.#tellConfiguration(key);
    const leaderTimeoutMillis = this.#leaderTimeoutMillis;
    this.#state.send(key, { kind: 'fetch', term, incarnation, source: source.storageUuid, upTo, leaderTimeoutMillis });
  }
}
