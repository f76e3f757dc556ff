/**
 * Reads missing log entries from scribes, until this worker's log contains the entry `target`. A candidate does this
 * before it asks for votes. A learner does it when the leader no longer has the entries in memory. A scribe that is
 * read from is called a donor.
 *
 * Each request names the index and term of the entry before the wanted entries, called `prev`. A donor sends entries
 * only if its log contains `prev`. So entries are appended only where they continue this worker's log (R6).
 *
 * A long gap is split into pieces, which are read from several donors in parallel and appended in order. The `prev` of
 * the first piece is the last entry of this worker's log. For a later piece, the worker does not have `prev` yet, and
 * must guess its term. The donor corrects a wrong guess (R18).
 *
 * If a donor fails or sends invalid data, its pieces are read from the other donors.
 */
import { assert } from '../assert.ts';
import { MAX_CATCH_UP_READS } from '../limits.ts';
import type { PeerKey, ReadReply } from '../messages.ts';
import { type Batch, type EntryId, type Index, lastIndex, ORIGIN, sameId, type Term } from '../types.ts';
import type { WorkerState } from './state.ts';

/** Minimum size of a catch-up read in bytes, used for scribes on a very slow link. */
const MIN_READ_BYTES = 16 * 1024;
/**
 * Reads grow in small steps, so that they do not overload a link. In one step:
 * - The byte limit of a read grows by 1/16.
 * - The estimated number of entries per read rises by 1/16 of the amount by which it was too low.
 */
const GROWTH_DIVISOR = 16;
/** After this many wrong guesses of the term of one piece's `prev`, the worker stops reading from that donor. */
const MAX_TRIES = 3;

/** `failed`: no scribe is left that can serve the remaining entries. Entries already read are kept. */
export type CatchUpResult = 'going' | 'done' | 'failed';

/**
 * A scribe to read missing entries from. `asOf` is the last entry to read from it. The scribe refuses if its log lacks
 * `asOf`, which ensures that the entries come from the log that this worker wants (R16).
 */
export interface Donor {
  readonly key: PeerKey;
  readonly asOf: EntryId;
}

/** What this catch-up knows about one donor. */
interface DonorState {
  readonly asOf: EntryId;
  /** The `prev.index` of each read that hit a damaged entry on this scribe: 7 means that entry 8 is damaged (R29). */
  readonly unread: Set<Index>;
}

/** One read of missing entries from a scribe. The answer is kept until this worker's log has all earlier entries. */
interface Piece {
  readonly donor: PeerKey;
  readonly asOf: EntryId;
  readonly maxBytes: number;
  /** The log entry before the requested ones. Its term may be a guess: the scribe rejects a wrong one. */
  prev: EntryId;
  /** Number of the latest request. Answers to earlier requests are ignored. */
  number: number;
  /** When the request was sent or the scribe last sent anything, whichever is later. */
  lastMessageAt: number;
  /** How many guesses of the term of `prev` the donor has rejected. */
  tries: number;
  /** The batches that have arrived, and the donor's commit hint. Null while the request is unanswered. */
  answer: { readonly batches: readonly Batch[]; readonly commit: EntryId } | null;
}

const endOf = (batch: Batch): EntryId => ({ index: lastIndex(batch), term: batch.term });

const bytesOf = (batches: readonly Batch[]): number => batches.reduce((sum, { bytes }) => sum + bytes.length, 0);

/**
 * True if the batches are a valid answer for a piece. They must continue the log after `prev` without gaps, and must
 * not go beyond `asOf`. They must also fit into `maxBytes`, unless there is only one batch.
 */
function isSound({ prev, asOf, maxBytes }: Piece, batches: readonly Batch[]): boolean {
  const first = batches[0];
  if (first === undefined || (batches.length > 1 && bytesOf(batches) > maxBytes)) return false;
  if (first.firstIndex > prev.index + 1 || lastIndex(first) <= prev.index) return false;
  // Scribes send whole batches, so the first may also contain `prev`, the entry before the requested ones.
  if (first.firstIndex <= prev.index && first.term !== prev.term) return false;
  let before = first.firstIndex <= prev.index ? { index: first.firstIndex - 1, term: first.term } : prev;
  for (const batch of batches) {
    if (batch.firstIndex !== before.index + 1 || batch.term < before.term) return false;
    before = endOf(batch);
  }
  return before.index <= asOf.index && before.term <= asOf.term;
}

/**
 * Returns those of a donor's `batches` that come after `tail`, the last entry of this worker's log. Returns null if
 * they do not continue that log (R6). `prev` is the entry after which the batches were requested.
 */
function missingBatches(tail: EntryId, prev: EntryId, batches: readonly Batch[]): readonly Batch[] | null {
  const at = batches.findIndex((batch) => lastIndex(batch) > tail.index);
  const first = batches[at];
  if (first === undefined) return [];
  const before = at === 0 ? prev : endOf(batches[at - 1] as Batch);
  return sameId(before, tail) && first.firstIndex === tail.index + 1 ? batches.slice(at) : null;
}

export class CatchUp {
  readonly #state: WorkerState;
  /** The entry that the log must contain in the end. Its index never decreases. */
  #target: EntryId = ORIGIN;
  /** Scribes to read from, the preferred one first. A scribe that fails is removed. */
  readonly #donors = new Map<PeerKey, DonorState>();
  /** The pieces that were requested from scribes and are not yet appended to this worker's log. Sorted by log index. */
  #pieces: Piece[] = [];
  /** Index of the last entry that this worker has read from a scribe and appended to its log; 0 if there is none. */
  #read: Index = 0;
  /**
   * A low estimate of how many entries a full-size read returns; 0 before the first such read. A read is full-size if
   * it asks for the current maximum of bytes (`#readBytes`), and its answer ends before the donor's `asOf`.
   */
  #entriesPerRead = 0;
  /** The current guess for the term of `prev`, for pieces that begin beyond the end of this worker's log. */
  #term: Term = 0;
  #isRefuted = false;
  /** If a donor has answered that it dropped the wanted entries, the last entry that it dropped. Otherwise null. */
  #gone: EntryId | null = null;

  constructor(state: WorkerState) {
    this.#state = state;
  }

  /** True if a scribe's log contradicts an entry that this worker knows to be committed: data was lost (R31). */
  get isRefuted(): boolean {
    return this.#isRefuted;
  }

  get target(): EntryId {
    return this.#target;
  }

  get wakeAt(): number {
    const timeout = this.#timeout;
    return this.#underWay().reduce(
      (at, { lastMessageAt }) => Math.min(at, lastMessageAt + timeout),
      Number.POSITIVE_INFINITY,
    );
  }

  /** Scribes that have the next entry this log needs but cannot read it from disk (R29). */
  get unreadable(): readonly PeerKey[] {
    const { index } = this.#state.log.tail;
    return [...this.#donors].filter(([, { unread }]) => unread.has(index)).map(([key]) => key);
  }

  /** Starts reading missing entries up to `target` from `donors`. A later call may add donors or raise `target`. */
  name(target: EntryId, donors: readonly Donor[]): CatchUpResult {
    if (target.index > this.#target.index) {
      this.#target = target;
      this.#term = target.term;
    }
    for (const { key, asOf } of donors) this.#donors.set(key, { asOf, unread: new Set() });
    return this.#advance();
  }

  receive(from: PeerKey, reply: ReadReply): CatchUpResult {
    const piece = this.#underWay(from).find(({ number }) => number === reply.request);
    if (piece === undefined) return 'going';
    for (const other of this.#underWay(from)) other.lastMessageAt = this.#state.now; // the scribe is alive: restart timeouts
    if (reply.outcome === 'conflict') this.#onConflict(piece, reply.hint);
    else if (reply.outcome === 'unknown') this.#cannotRead(piece);
    else if (reply.outcome === 'entries' && isSound(piece, reply.batches)) this.#keep(piece, reply);
    else {
      if (reply.outcome === 'gone') this.#gone = reply.hint;
      this.#giveUp(from);
    }
    return this.#advance();
  }

  /** Part of a large reply has arrived, so the donor is alive and its timeouts restart. */
  moving(from: PeerKey): void {
    for (const piece of this.#underWay(from)) piece.lastMessageAt = this.#state.now;
  }

  tick(): CatchUpResult {
    const silentSince = this.#state.now - this.#timeout;
    const silent = this.#underWay().filter(({ lastMessageAt }) => lastMessageAt <= silentSince);
    for (const { donor } of silent) this.#giveUp(donor);
    // Ask for smaller reads after a timeout: the link may be too slow for large ones.
    const less = Math.max(MIN_READ_BYTES, Math.floor(this.#readBytes / 2));
    if (silent.length > 0) this.#state.readBytes = Math.min(this.#readBytes, less);
    return this.#advance();
  }

  linkDown(from: PeerKey): CatchUpResult {
    this.#giveUp(from);
    return this.#advance();
  }

  /** Handles a scribe that has reconnected. The requests on its old link are lost, so they are made again. */
  linkUp(from: PeerKey): CatchUpResult {
    this.#forgetReadsOf(from);
    return this.#advance();
  }

  /** Call this when the state machine has applied entries. That may end a pause in reading (`#isPaused`). */
  resume(): CatchUpResult {
    return this.#advance();
  }

  /** How long a scribe may be silent. Parallel reads may share bandwidth, so the timeout grows with their number. */
  get #timeout(): number {
    return this.#underWay().length * this.#state.options.electionTimeoutMinMillis;
  }

  #cannotRead(piece: Piece): void {
    this.#donors.get(piece.donor)?.unread.add(piece.prev.index);
    this.#drop(piece);
  }

  /**
   * Stores a valid answer. After a full-size read, as defined at `#entriesPerRead`, also updates that estimate and
   * raises the byte limit of later reads.
   */
  #keep(piece: Piece, { batches, commit }: ReadReply): void {
    assert(piece.answer === null, 'a piece is answered only once');
    assert(batches.length > 0, 'an answered piece has entries');
    piece.answer = { batches, commit };
    const { index } = endOf(batches.at(-1) as Batch);
    if (piece.maxBytes < this.#readBytes || index >= piece.asOf.index) return;
    const { maxAppendBytes } = this.#state.options;
    this.#state.readBytes = Math.min(maxAppendBytes, Math.ceil(this.#readBytes * (1 + 1 / GROWTH_DIVISOR)));
    const entries = index - piece.prev.index;
    const before = this.#entriesPerRead;
    this.#entriesPerRead = before === 0 || entries < before ? entries : before + (entries - before) / GROWTH_DIVISOR;
  }

  /** Appends what has arrived, sends further requests, and says whether the catch-up is over. */
  #advance(): CatchUpResult {
    assert(this.#state.role !== 'leader', 'a leader never reads its log from scribes');
    this.#appendArrived();
    const { log } = this.#state;
    if (this.#target.index < log.base.index || log.terms.holds(this.#target)) return 'done';
    if (this.#isPaused) return 'going';
    this.#askForGaps();
    this.#askAhead();
    if (this.#underWay().length > 0) return 'going';
    // No donor can serve the entries. If one has dropped them, the worker needs a snapshot.
    if (this.#gone !== null) this.#state.outdated(this.#gone);
    return 'failed';
  }

  /** True if reading must pause until the state machine has applied some of the committed entries in memory. */
  get #isPaused(): boolean {
    return this.#state.congested && this.#state.applied < this.#state.commit;
  }

  /** Appends the received batches that continue this log. If the log has changed, discards those that no longer fit. */
  #appendArrived(): void {
    const { log } = this.#state;
    for (;;) {
      const [head] = this.#pieces;
      if (head === undefined || head.answer === null || head.prev.index > log.tail.index) return;
      this.#pieces.shift();
      const { batches, commit } = head.answer;
      const fresh = missingBatches(log.tail, head.prev, batches);
      // The donor was asked for the entries right after this log's last entry, but sent a batch that straddles the end
      // of this log. This log ends at a batch boundary, and batches are never split, so that donor is faulty.
      if (fresh === null && sameId(head.prev, log.tail)) this.#giveUp(head.donor);
      if (fresh === null || fresh.length === 0) continue;
      for (const batch of fresh) this.#state.append(batch);
      this.#read = log.tail.index;
      // The donor's log contains all of this worker's log, so the donor's commit hint holds for this log too (R17).
      this.#state.advanceCommitWith(commit);
    }
  }

  /**
   * Requests the entries that no piece covers yet. Such a gap can begin at the end of this worker's log, or at the end
   * of an answered piece. It reaches to the next piece, if there is one. Nothing is requested after an unanswered
   * piece, because only its answer will show where it ends.
   */
  #askForGaps(): void {
    let end: EntryId | null = this.#state.log.tail;
    for (const piece of [...this.#pieces]) {
      if (end !== null && end.index < piece.prev.index) this.#ask(end, piece.prev.index);
      end = piece.answer === null ? null : endOf(piece.answer.batches.at(-1) as Batch);
    }
    if (end !== null) this.#ask(end, Number.POSITIVE_INFINITY);
  }

  /** Requests further pieces in parallel, if one read cannot return everything that is missing. */
  #askAhead(): void {
    const stride = Math.floor(this.#entriesPerRead);
    if (stride === 0 || this.#state.congested) return;
    let last = this.#pieces.at(-1);
    while (last !== undefined && this.#target.index - last.prev.index > stride)
      last = this.#ask({ index: last.prev.index + stride, term: this.#term }, Number.POSITIVE_INFINITY);
  }

  get #readBytes(): number {
    return this.#state.readBytes;
  }

  /**
   * Requests the entries after `prev`. Returns the new piece, or undefined if no read can start now.
   * @param before - The wanted entries end at this index, inclusive. Infinity means no end. The index only serves to
   * choose the request's byte limit, so the answer may end earlier or later.
   */
  #ask(prev: EntryId, before: Index): Piece | undefined {
    const hasSpace = this.#underWay().length < MAX_CATCH_UP_READS && this.#pieces.length < 2 * MAX_CATCH_UP_READS;
    if (!hasSpace) return undefined;
    const donor = this.#leastBusyDonor(prev);
    if (donor === undefined) return undefined;
    assert(prev.index < before, 'a read asks for at least one entry');
    const { asOf } = this.#donors.get(donor) as DonorState;
    const share = Math.min(1, (before - prev.index) / Math.max(1, this.#entriesPerRead));
    const maxBytes = Math.ceil(share * this.#readBytes);
    const piece: Piece = { donor, asOf, maxBytes, prev, number: 0, lastMessageAt: 0, tries: 0, answer: null };
    const at = this.#pieces.findIndex((other) => other.prev.index > prev.index);
    this.#pieces.splice(at < 0 ? this.#pieces.length : at, 0, piece);
    this.#send(piece);
    return piece;
  }

  /**
   * Returns the least busy donor that can give a useful answer to a read after `prev`. That is a donor whose `asOf` has
   * a higher index or a higher term than `prev`. If only the term is higher, the donor has no entries to send, but its
   * answer shows that `prev` conflicts with its log.
   */
  #leastBusyDonor(prev: EntryId): PeerKey | undefined {
    let best: PeerKey | undefined;
    let leastLoad = Number.POSITIVE_INFINITY;
    for (const [key, { asOf, unread }] of this.#donors) {
      const canTell = (asOf.index > prev.index || asOf.term > prev.term) && !unread.has(prev.index);
      const load = this.#underWay(key).length;
      if (canTell && load < leastLoad && this.#state.linked(key)) {
        best = key;
        leastLoad = load;
      }
    }
    return best;
  }

  #send(piece: Piece): void {
    assert(piece.answer === null, 'only an unanswered piece is requested');
    assert(this.#donors.has(piece.donor), 'a donor that has failed is not asked again');
    piece.number = this.#state.nextRequest();
    piece.lastMessageAt = this.#state.now;
    const { donor, number: request, prev, asOf, maxBytes } = piece;
    this.#state.send(donor, { kind: 'read', request, prev, asOf, maxBytes, takesStubs: true });
  }

  /** Handles a donor's answer that its log does not contain `piece.prev`, the entry before the requested entries. */
  #onConflict(piece: Piece, hint: EntryId): void {
    const { tail } = this.#state.log;
    if (piece.prev.index > tail.index) this.#guessAgain(piece, hint);
    else if (sameId(piece.prev, tail)) this.#stepBack(piece, hint);
    else this.#drop(piece); // this log has changed since the read was sent, so the answer is useless
  }

  /** Repeats a read for which the term of `prev` was guessed wrongly, now with the term that the donor suggests. */
  #guessAgain(piece: Piece, hint: EntryId): void {
    this.#term = hint.index === piece.prev.index ? hint.term : this.#target.term;
    piece.prev = { index: piece.prev.index, term: this.#term };
    if (++piece.tries < MAX_TRIES) this.#send(piece);
    else this.#giveUp(piece.donor);
  }

  /**
   * Handles a donor whose log does not contain the last entry of this worker's log. Truncates this worker's log to the
   * last entry that both logs may share.
   */
  #stepBack({ donor, prev }: Piece, hint: EntryId): void {
    const { log, commit, accepted } = this.#state;
    const common = log.hintFor(hint);
    this.#isRefuted ||= hint.index < commit;
    // Never truncate entries that are committed, that are known to match the leader's log (`accepted`), or that this
    // catch-up has appended (`#read`). If the donor contradicts such entries, stop reading from it. Otherwise a faulty
    // scribe could make this worker truncate and read the same entries forever.
    if (common.index >= prev.index || common.index < Math.max(commit, accepted, this.#read)) {
      this.#giveUp(donor);
      return;
    }
    this.#state.truncateFrom(common.index + 1);
    this.#pieces = [];
  }

  #giveUp(key: PeerKey): void {
    this.#donors.delete(key);
    this.#forgetReadsOf(key);
  }

  #forgetReadsOf(key: PeerKey): void {
    this.#pieces = this.#pieces.filter(({ donor, answer }) => donor !== key || answer !== null);
  }

  #drop(piece: Piece): void {
    this.#pieces = this.#pieces.filter((other) => other !== piece);
  }

  /** The pieces that await an answer, from the donor `key` or from any donor. */
  #underWay(key?: PeerKey): readonly Piece[] {
    return this.#pieces.filter(({ donor, answer }) => answer === null && (key === undefined || donor === key));
  }
}
