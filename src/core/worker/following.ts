/**
 * The learner's side of replication. A learner receives the log from the leader, or reads older entries from a scribe
 * that the leader names. The learner's log may end with entries of an earlier leader that were never committed. So the
 * learner tracks the index up to which its log is known to match the current leader's log (`WorkerState.accepted`).
 * When the leader reports a commit index, the learner commits no further than `accepted` (R17).
 */

import { assert } from '../assert.ts';
import { matchBatches } from '../matching.ts';
import { type Append, type Fetch, type PeerKey, type ReadReply, scribeKey, workerKey } from '../messages.ts';
import type { EntryId, Index, Term } from '../types.ts';
import { CatchUp, type CatchUpResult, type Donor } from './catch-up.ts';
import type { WorkerState } from './state.ts';

export class Following {
  readonly #state: WorkerState;
  /** Term of the newest leader that has sent this worker log entries, or named a scribe to read them from. */
  #term: Term = 0;
  /** Set while this worker reads entries from scribes on the leader's order. */
  #catchUp: CatchUp | null = null;
  /**
   * The term and the peer key of the leader that this worker has asked for the log, joined by a space. Null if the
   * request must be sent, or sent again.
   */
  #followed: string | null = null;
  /** True while this worker delays its reply to the leader, because the state machine is congested (backpressure). */
  #withheld = false;

  constructor(state: WorkerState) {
    this.#state = state;
  }

  get wakeAt(): number {
    return this.#catchUp?.wakeAt ?? Number.POSITIVE_INFINITY;
  }

  /** How many entries this worker is known to be missing. Infinite if its log is empty. */
  get lag(): number {
    const { tail } = this.#state.log;
    if (tail.index === 0) return Number.POSITIVE_INFINITY;
    return Math.max(0, (this.#catchUp?.target.index ?? 0) - tail.index);
  }

  linkUp(from: PeerKey): void {
    this.#askAgain(from);
    this.#conclude(this.#catchUp?.linkUp(from));
  }

  linkDown(from: PeerKey): void {
    this.#askAgain(from);
    this.#conclude(this.#catchUp?.linkDown(from));
  }

  moving(from: PeerKey): void {
    this.#catchUp?.moving(from);
  }

  #askAgain(leader: PeerKey): void {
    if (this.#followed?.endsWith(leader) === true) this.#followed = null;
  }

  /** Asks the leader to send its log. The request is repeated only if the leader, the term or the link changes. */
  follow(): void {
    const { leader, identity, log } = this.#state;
    if (leader === null || leader.identity.incarnation === identity.incarnation) return;
    const key = workerKey(leader.identity.incarnation);
    const following = `${leader.term} ${key}`;
    if (this.#followed === following || !this.#state.linked(key)) return;
    this.#followed = following;
    this.#state.send(key, { kind: 'follow', tail: log.tail });
  }

  /** Stores the batches of an append, and replies. Returns false if the sender is not recognized as the leader. */
  append(from: PeerKey, message: Append): boolean {
    if (!this.#recognise(from, message.term, message.incarnation)) return false;
    const { log, commit, accepted } = this.#state;
    const match = matchBatches(log.terms, message.prev, message.batches);
    if (match.kind === 'conflict') {
      this.#reply(from, match.hint);
      return true;
    }
    if (match.truncateFrom !== null) {
      // Ignore a faulty message. A correct leader never makes this log drop committed entries, entries that match the
      // leader's own log, or only a part of a batch.
      if (match.truncateFrom <= Math.max(commit, accepted)) return true;
      if (!log.endsBatch(log.terms.idAt(match.truncateFrom - 1))) return true;
      this.#state.truncateFrom(match.truncateFrom);
    }
    for (const batch of match.fresh) this.#state.append(batch);
    this.#accept(Math.min(match.through, log.tail.index));
    this.#state.advanceCommit(Math.min(message.commit, this.#state.accepted));
    if (message.echo) this.#answer(from, null);
    else if (message.batches.length > 0) this.#reply(from, null);
    return true;
  }

  /**
   * Starts reading committed entries from the scribe that the leader names (R16). Returns false if the sender is not
   * recognized as the leader.
   */
  fetch(from: PeerKey, message: Fetch): boolean {
    if (!this.#recognise(from, message.term, message.incarnation)) return false;
    const { log } = this.#state;
    // Nothing needs fetching if the log has the entry `upTo`, or has already applied and dropped it.
    if (message.upTo.index < log.base.index || log.terms.holds(message.upTo)) {
      this.#catchUp = null;
      this.#committed(message.upTo.index);
      this.#reply(from, null);
    } else {
      this.#catchUp ??= new CatchUp(this.#state);
      this.#conclude(this.#catchUp.name(message.upTo, this.#donors(message)));
    }
    return true;
  }

  #donors({ source, upTo }: Fetch): readonly Donor[] {
    const named = scribeKey(source);
    const others = this.#state.scribes.filter((key) => key !== named);
    return [named, ...others].map((key) => ({ key, asOf: upTo }));
  }

  receiveRead(from: PeerKey, reply: ReadReply): void {
    this.#conclude(this.#catchUp?.receive(from, reply));
  }

  tick(): void {
    if (this.#state.now >= this.wakeAt) this.#conclude(this.#catchUp?.tick());
  }

  /** Ends the catch-up if `result` says that it is over. After a failure, the leader will name another scribe. */
  #conclude(result: CatchUpResult | undefined): void {
    const catchUp = this.#catchUp;
    if (catchUp === null || result === undefined || result === 'going') return;
    this.#catchUp = null;
    const leader = this.#state.leader;
    if (result !== 'done' || leader === null || leader.term !== this.#term) return;
    this.#committed(catchUp.target.index);
    this.#reply(workerKey(leader.identity.incarnation), null);
  }

  /** Called when the state machine has made progress. Continues a paused catch-up, and sends a delayed reply. */
  applied(): void {
    this.#conclude(this.#catchUp?.resume());
    const leader = this.#state.leader;
    if (!this.#withheld || this.#state.congested || leader === null) return;
    this.#reply(workerKey(leader.identity.incarnation), null);
  }

  /** Stops following the leader. Resets `accepted`, because a new leader may replace the accepted entries (R17). */
  stop(): void {
    this.#catchUp = null;
    this.#followed = null;
    this.#state.accepted = 0;
  }

  forgetLeader(): void {
    this.stop();
    this.#term = 0;
    this.#state.leader = null;
  }

  /**
   * Recognizes the sender as the leader of `term`. Returns false if the sender is not a worker with this incarnation,
   * or if a newer leader is known.
   */
  #recognise(from: PeerKey, term: Term, incarnation: string): boolean {
    assert(this.#state.role !== 'leader', 'a leader steps down before it follows another');
    const peer = this.#state.peers.get(from);
    if (peer?.role !== 'worker' || peer.identity.incarnation !== incarnation || term < this.#term) return false;
    if ((this.#state.leader?.term ?? 0) > term) return false;
    this.#state.hearLeader({ identity: peer.identity, term });
    if (term > this.#term) {
      this.#term = term;
      this.#state.accepted = 0;
      this.#catchUp = null; // stop reading from a scribe: a late answer could replace the new leader's entries (R17)
    }
    return true;
  }

  /** Notes that this log equals the leader's up to `index`. */
  #accept(index: Index): void {
    assert(index <= this.#state.log.tail.index, 'only entries in the log are accepted');
    this.#state.accepted = Math.max(this.#state.accepted, index);
  }

  /**
   * Commits up to `upTo`. Call it when the leader reports that entry as committed, and this log has the same entry. All
   * earlier entries then match too (Raft's Log Matching Property).
   */
  #committed(upTo: Index): void {
    this.#accept(upTo);
    this.#state.advanceCommit(upTo);
  }

  /**
   * Replies to the leader. While the state machine is congested, an acknowledgement is withheld, which soon makes the
   * leader stop sending. A conflict is always reported.
   */
  #reply(to: PeerKey, conflict: EntryId | null): void {
    this.#withheld = this.#state.congested && conflict === null;
    if (!this.#withheld) this.#answer(to, conflict);
  }

  #answer(to: PeerKey, conflict: EntryId | null): void {
    const { log, leader } = this.#state;
    this.#state.send(to, {
      kind: 'appendReply',
      term: this.#term,
      incarnation: leader?.identity.incarnation ?? '',
      durable: log.terms.idAt(Math.max(this.#state.accepted, log.base.index)),
      conflict,
      round: 0,
      leaseMillis: 0,
      fsyncMicros: 0,
    });
  }
}
