/**
 * Lets a leader that lost contact with its commit quorum (R8), for example because a switch was down for a moment, lead
 * again in its old term without an election. The worker probes the scribes, and resumes once a commit quorum has
 * answered without reporting a later term. This is safe for these reasons:
 *
 * - No other worker can be elected in the old term (R1), and each commit still needs a commit quorum (R11).
 * - Every commit quorum overlaps every vote quorum. If a newer leader was elected, one of the answering scribes has
 *   voted for it, and reports the later term.
 *
 * The overlap is not guaranteed if a newer leader has replaced the scribes. So the worker also probes linked scribes
 * outside its configuration, and gives up if any scribe's log has an entry of a later term (R28).
 */

import { assert } from '../assert.ts';
import { type PeerKey, type ProbeReply, scribeKey } from '../messages.ts';
import { isCommitQuorum, isVoter } from '../quorum.ts';
import type { EntryId, StorageUuid, Term } from '../types.ts';
import { isMissing } from './disk-watch.ts';
import type { WorkerState } from './state.ts';

export class Resumption {
  readonly term: Term;
  /**
   * The number of the last ReadIndex round (read-index.ts) before the quorum was lost. The resumed leader continues
   * counting from here, so that a late answer to an old round cannot confirm a newer read.
   */
  readonly round: number;
  /** The learners to send the log to when this worker leads again. */
  readonly learners: Set<PeerKey>;
  readonly #state: WorkerState;
  /** The number that all probes of this resumption carry. */
  readonly #probe: number;
  /** When the scribes are probed next. */
  #probeAt: number;
  /** When each voter last answered a probe. */
  readonly #answeredAt = new Map<PeerKey, number>();
  /** The last entry that each scribe acknowledged to this leader. A scribe that now lacks its entry has lost data. */
  readonly #acknowledged: ReadonlyMap<PeerKey, EntryId>;
  /** True if this worker must not lead again in its old term: a scribe lost data or has an entry of a later term. */
  #isPast = false;

  constructor(
    state: WorkerState,
    round: number,
    learners: ReadonlySet<PeerKey>,
    acknowledged: ReadonlyMap<PeerKey, EntryId>,
  ) {
    assert(state.log.tail.term === state.term, 'the log of a suspended leader ends in its own term');
    this.#state = state;
    this.#acknowledged = acknowledged;
    this.term = state.term;
    this.round = round;
    this.learners = new Set(learners);
    this.#probe = state.nextRequest();
    this.#probeAt = state.now;
    this.tick();
  }

  get wakeAt(): number {
    return this.#probeAt;
  }

  /** True if this worker can only lead again through an election. */
  get isOver(): boolean {
    return this.#isPast || this.#state.term > this.term;
  }

  /** Probes the scribes once per heartbeat interval, because a probe may get lost without notice (R15). */
  tick(): void {
    const { now, options, peers } = this.#state;
    if (now < this.#probeAt) return;
    this.#probeAt = now + options.heartbeatMillis;
    for (const key of peers.keys()) this.#ask(key);
  }

  linkUp(from: PeerKey): void {
    this.#ask(from);
  }

  linkDown(from: PeerKey): void {
    this.#answeredAt.delete(from);
    this.learners.delete(from);
  }

  /**
   * Handles the reply to a probe. Returns true if this worker may now lead again, because a commit quorum of voters has
   * answered recently and no voter has reported a later term (R26, R27).
   */
  receive(from: PeerKey, reply: ProbeReply): boolean {
    const { round, term, tail, configuration: theirs, storage } = reply;
    const { now, options, peers, configuration } = this.#state;
    if (Math.max(tail.term, theirs.id.term) > this.term) this.#isPast = true;
    const peer = peers.get(from);
    if (peer?.role !== 'scribe' || !isVoter(configuration.configuration, peer.storageUuid)) return false;
    this.#state.hearTerm(term);
    if (round !== this.#probe) return false;
    const acknowledged = this.#acknowledged.get(from);
    if (acknowledged !== undefined && isMissing(reply, acknowledged, this.term)) {
      // The scribe has lost data, so it may also have forgotten a newer leader. Only an election is safe now (R26).
      this.#isPast = true;
      const { scribeId, storageUuid } = peer;
      this.#state.reportAnomaly({ kind: 'disk-went-back', scribeId, storageUuid });
    }
    if (storage !== 'not-member') this.#answeredAt.set(from, now);
    const answers = (uuid: StorageUuid): boolean =>
      now - (this.#answeredAt.get(scribeKey(uuid)) ?? Number.NEGATIVE_INFINITY) < options.electionTimeoutMinMillis;
    return !this.isOver && isCommitQuorum(configuration.configuration, answers);
  }

  #ask(key: PeerKey): void {
    if (this.#state.peers.get(key)?.role === 'scribe') this.#state.send(key, { kind: 'probe', round: this.#probe });
  }
}
