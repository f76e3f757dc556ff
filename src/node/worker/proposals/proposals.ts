/**
 * Forms a leader's proposals into batches, and tracks each proposal until it has its result. Only the driver
 * (../driver.ts) uses this class. A batch goes through these stages:
 * 1. Forming: it collects proposals, and has no log index yet. The forming batches together are "the queue".
 * 2. Uncommitted: it was sealed, which means encoded with its index and term, and appended to the log.
 * 3. Committed: it waits for the state machine's results.
 * If an uncommitted batch is truncated from this worker's log, it is called "displaced". A later leader may still
 * commit it.
 *
 * The out-of-line values of a batch's commands form its body, which only the scribes get. A value that is too large for
 * that is split into pieces, and each piece is logged before the commands as one bulk batch. So is every value while
 * the cluster is being upgraded from a release without bodies.
 *
 * Every proposal gets exactly one result. A proposal is reported as *not executed* only if it was never appended, or if
 * another entry was committed in its place.
 */
import type { Clock } from '../../../base/clock.ts';
import { type ErrorCode, ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import { type Batch, type DataBlobRange, type Index, isBulk, lastIndex } from '../../../core/types.ts';
import {
  BATCH_HEADROOM_BYTES,
  type BatchPlace,
  BULK_HEADROOM_BYTES,
  encodeBatchInPlace,
  encodeBulkInPlace,
} from '../../../wire/batch/batch.ts';
import { OUT_OF_LINE_PIECE_BYTES } from '../../../wire/batch/bulk.ts';
import { EntryWriter, PLACE_BYTES } from '../../../wire/batch/entries.ts';
import { encodePieces, pieceIn, toggleSaltOfParts } from '../../../wire/blob.ts';
import { emptyResults, splitResults } from '../../../wire/results.ts';
import type { Answering } from '../built-in-service.ts';
import type { BatchBuffer, BatchMemory } from './batch-memory.ts';
import { BatchSize, type BatchSizes } from './batch-size.ts';
import { BodyWriter } from './body-writer.ts';
import { type DataBlobLimits, OpenDataBlob } from './open-data-blob.ts';

/**
 * Once this many batches are uncommitted, the leader holds back a batch that is smaller than `baseBatchBytes`. That
 * batch waits until it has grown to this size, or until fewer batches are uncommitted.
 */
const MAX_SMALL_BATCHES = 8;

/** Synthetic load may take this fraction of the queue. The rest is reserved for commands. */
const SYNTHETIC_SHARE = 1 / 2;

/**
 * A batch accepts no more commands once the pieces of their out-of-line values total this size. All pieces are logged
 * before the batch, so each additional value delays every command in the batch.
 */
const ENOUGH_OUT_OF_LINE_BYTES = 1024 * 1024;

export type Settlement =
  /** The proposal was applied. `results` are the results of its entries, encoded as in wire/results.ts. */
  | { readonly kind: 'applied'; readonly firstIndex: Index; readonly results: Uint8Array }
  | { readonly kind: 'failed'; readonly error: ScriptoriumError };

/** One or more commands of one caller. They enter the log together, as consecutive entries. */
export interface Proposal {
  /** Number of entries. */
  readonly count: number;
  /** Size of the encoded entries, in bytes. It is an upper bound: `write` may omit the client session's header. */
  readonly bytes: number;
  /** True if the leader appends the entries even when the state machine's memory is full. */
  readonly evenIfFull: boolean;
  /** True for synthetic load, such as a benchmark's entries, which no state machine sees. */
  readonly isSynthetic?: boolean;
  /** Requires a `count` of 1. The value's memory is valid only during the call that submits the proposal. */
  readonly outOfLineValue?: Uint8Array | undefined;
  /** True once its caller has given up. */
  readonly isWithdrawn?: boolean;
  /** How long the proposal may wait for a leader, in milliseconds. */
  readonly timeoutMillis: number;
  /** Copies the entries to `writer`. The entries' memory is valid only during the call that submits the proposal. */
  write(writer: EntryWriter): void;
  settle(settlement: Settlement): void;
}

export interface ProposalLimits extends BatchSizes {
  /** Maximum number of uncommitted batches. At the limit, new proposals wait in a queue. */
  readonly maxBatchesInFlight: number;
  /** Maximum total size of queued proposals, and also of unanswered queries. Calls beyond it fail with OVERLOADED. */
  readonly maxQueuedBytes: number;
}

/** Counts how proposals have ended. */
export class Outcomes {
  applied = 0;
  readonly failed = new Map<ErrorCode, number>();

  countFailure(code: ErrorCode): void {
    this.failed.set(code, (this.failed.get(code) ?? 0) + 1);
  }

  fail(proposal: Proposal, error: ScriptoriumError): void {
    this.countFailure(error.code);
    proposal.settle({ kind: 'failed', error });
  }

  failAll(proposals: readonly Proposal[], error: ScriptoriumError): void {
    for (const proposal of proposals) this.fail(proposal, error);
  }
}

/** The content of a bulk batch, with room for the headers in front of it. */
interface Bulk {
  readonly content: Uint8Array;
  readonly buffer: BatchBuffer | undefined;
  /**
   * Called when the piece gets its place in a data blob, to write that place into the command's entry. Set only on the
   * first piece of an out-of-line value.
   */
  placed?(place: DataBlobRange): void;
}

/** A batch that is still collecting proposals, or waiting to be appended. */
interface Forming {
  /** The pieces of out-of-line values that must still be logged before this batch. */
  readonly pieces: Bulk[];
  outOfLineBytes: number;
  /** The out-of-line values that travel in the batch itself; null if there are none. */
  body: BodyWriter | null;
  /** True once the first of `pieces` is in the log. The batch then accepts no more proposals. */
  isBegun: boolean;
  readonly isSynthetic: boolean;
  readonly writer: EntryWriter;
  readonly buffer: BatchBuffer | undefined;
  readonly proposals: Proposal[];
  /** When the first proposal arrived, on the monotonic clock. */
  readonly since: number;
}

/** A sealed batch whose proposals have no result yet. Times are on the monotonic clock. */
interface InFlight {
  readonly batch: Batch;
  readonly buffer: BatchBuffer | undefined;
  readonly bodyBuffer: BatchBuffer | undefined;
  readonly proposals: readonly Proposal[];
  readonly queuedAt: number;
  readonly encodedAt: number;
  committedAt: number;
}

export class Proposals {
  /** When to close a data blob. The service that accepts out-of-line values sets these limits. */
  dataBlobLimits: DataBlobLimits = { dataBlobBytes: 0, dataBlobMillis: 0 };
  /** Where a value in a body takes its batch's time (see `OutOfLinePolicy`). Null while batches must have no body. */
  bodyTimeOffset: number | null = null;
  /** Called with each applied batch of commands, before its proposals get their results. */
  beforeAnswers: ((batch: Answering) => void) | null = null;
  readonly #dataBlob = new OpenDataBlob();
  readonly #limits: ProposalLimits;
  readonly #outcomes: Outcomes;
  readonly #size: BatchSize;
  readonly #memory: BatchMemory | undefined;
  /**
   * Forming batches, in the order in which they will be appended. Batches of commands go before synthetic load, so that
   * a benchmark hardly delays real commands.
   */
  #forming: Forming[] = [];
  #queuedBytes = 0;
  /** Size of the newest proposal. A batch counts as full if another proposal of this size would not fit into it. */
  #lastBytes = 0;
  /** Size of the last batch. The buffer of the next batch starts with this size, so that it seldom has to grow. */
  #typicalBytes = 0;
  #typicalBodyBytes = 0;
  /** Batches that this worker has appended, but that are not known to be committed yet, sorted by log index. */
  #uncommitted: InFlight[] = [];
  /** Batches that were truncated from this worker's log. Another leader may still commit them. */
  #displaced: InFlight[] = [];
  /** Batches of this worker that are committed but not yet applied, in log order. */
  #committed: InFlight[] = [];

  constructor(limits: ProposalLimits, outcomes = new Outcomes(), memory?: BatchMemory) {
    this.#memory = memory;
    this.#limits = limits;
    this.#outcomes = outcomes;
    this.#size = new BatchSize(limits);
  }

  get uncommitted(): number {
    return this.#uncommitted.length;
  }

  /** Size of all proposals that are queued or uncommitted. */
  get pendingBytes(): number {
    return this.#queuedBytes + bytesOf(this.#uncommitted);
  }

  /**
   * The time at which the open data blob is due to be closed, or Infinity if none is open. The time is also Infinity
   * while logged out-of-line values wait for their commands. A command must not refer to a data blob that is closed.
   */
  get dataBlobClosesAt(): number {
    return this.#forming[0]?.isBegun === true ? Number.POSITIVE_INFINITY : this.#dataBlob.closesAt;
  }

  /**
   * True if a new command could be appended immediately: no command is queued, and fewer than `maxBatchesInFlight`
   * batches of commands are uncommitted. Other batches, such as synthetic ones, do not count.
   */
  get hasSpaceForCommand(): boolean {
    if (this.#forming[0]?.isSynthetic === false) return false;
    const { maxBatchesInFlight: max } = this.#limits;
    return this.uncommitted < max || this.#uncommitted.filter(({ batch }) => batch.kind === 'command').length < max;
  }

  /** How full the oldest forming batch is. `full` means that waiting for more proposals would gain little. */
  get waiting(): 'none' | 'some' | 'full' {
    const first = this.#forming[0];
    if (first === undefined) return 'none';
    if (first.isBegun || first.outOfLineBytes >= ENOUGH_OUT_OF_LINE_BYTES / 2) return 'full';
    return this.#forming.length > 1 || sizeOf(first) + this.#lastBytes > this.#size.limitBytes ? 'full' : 'some';
  }

  /**
   * True if the oldest forming batch should not be appended yet, because it is not full and the scribes are busy with
   * earlier batches. It waits for more proposals, or for the commit of those batches, and so saves a disk write.
   */
  get isHeldBack(): boolean {
    if (this.waiting !== 'some') return false;
    if (this.#size.isFullyGrown) return this.uncommitted > 0;
    return this.uncommitted >= MAX_SMALL_BATCHES && this.#queuedBytes < this.#limits.baseBatchBytes;
  }

  /** Copies the proposal into a forming batch. Fails it with OVERLOADED if the queue is full. */
  add(proposal: Proposal, clock: Pick<Clock, 'now'>): void {
    const { outOfLineValue, isSynthetic = false } = proposal;
    assert(outOfLineValue === undefined || proposal.count === 1, 'an out-of-line value belongs to exactly one entry');
    assert(outOfLineValue === undefined || !isSynthetic, 'synthetic load has no out-of-line value');
    const valueBytes = outOfLineValue?.length ?? 0;
    const bodyBytes = this.bodyTimeOffset !== null && valueBytes <= OUT_OF_LINE_PIECE_BYTES ? valueBytes : 0;
    const bytes = proposal.bytes + (outOfLineValue === undefined ? 0 : PLACE_BYTES) + bodyBytes;
    const bound = this.#limits.maxQueuedBytes * (isSynthetic ? SYNTHETIC_SHARE : 1);
    if (this.#queuedBytes + bytes + valueBytes - bodyBytes > bound) {
      const queued = `${this.#queuedBytes} bytes are queued, and the limit is ${bound}; slow down and retry`;
      this.#outcomes.fail(proposal, new ScriptoriumError('OVERLOADED', queued));
      return;
    }
    let end = this.#forming.length;
    while (!isSynthetic && end > 0 && (this.#forming[end - 1] as Forming).isSynthetic) end--;
    let forming = end === 0 ? undefined : this.#forming[end - 1];
    const fits = forming?.isSynthetic === isSynthetic && sizeOf(forming) + bytes <= this.#size.limitBytes;
    if (forming === undefined || !fits || forming.isBegun || forming.outOfLineBytes >= ENOUGH_OUT_OF_LINE_BYTES) {
      const buffer = this.#memory?.forBatch();
      forming = {
        pieces: [],
        outOfLineBytes: 0,
        body: null,
        isBegun: false,
        isSynthetic,
        writer: new EntryWriter(this.#typicalBytes, BATCH_HEADROOM_BYTES, buffer?.allocate),
        buffer,
        proposals: [],
        since: clock.now(),
      };
      this.#forming.splice(end, 0, forming);
    }
    const offset = forming.writer.byteLength;
    const countBefore = forming.writer.count;
    proposal.write(forming.writer);
    // Results and indexes are later divided among the proposals by their counts.
    assert(forming.writer.count === countBefore + proposal.count, 'a proposal writes as many entries as it declares');
    if (bodyBytes > 0) this.#bodyOf(forming, bodyBytes).add(outOfLineValue!, forming.writer.addPlace(offset));
    else if (outOfLineValue !== undefined) this.#addPieces(forming, outOfLineValue, forming.writer.addPlace(offset));
    forming.proposals.push(proposal);
    this.#queuedBytes += forming.writer.byteLength - offset + bodyBytes; // `seal` subtracts the bytes that were written
    this.#lastBytes = bytes;
  }

  #bodyOf(forming: Forming, valueBytes: number): BodyWriter {
    forming.body ??= new BodyWriter(
      this.#memory?.forBatch(),
      this.bodyTimeOffset!,
      2 * Math.max(this.#typicalBytes, forming.writer.byteLength),
      Math.max(this.#typicalBodyBytes, valueBytes),
    );
    return forming.body;
  }

  #addPieces(forming: Forming, value: Uint8Array, fillIn: (place: DataBlobRange) => void): void {
    const { pieces } = forming;
    const { length } = value;
    const first = pieces.length;
    const allocate = (bytes: number): Uint8Array => pieces[pieces.push(this.#newBulk(bytes)) - 1]!.content;
    for (const piece of encodePieces([value], OUT_OF_LINE_PIECE_BYTES, allocate)) {
      forming.outOfLineBytes += piece.length;
      this.#queuedBytes += piece.length;
    }
    pieces[first]!.placed = (place) => fillIn({ ...place, length });
  }

  #newBulk(bytes: number): Bulk {
    const buffer = this.#memory?.forBatch();
    const end = BULK_HEADROOM_BYTES + bytes;
    return { content: (buffer?.allocate ?? Buffer.allocUnsafe)(end).subarray(BULK_HEADROOM_BYTES, end), buffer };
  }

  /** Returns an empty bulk batch that closes the open data blob. The caller must append it. */
  sealDataBlob(at: BatchPlace, now: number): Batch {
    assert(this.#forming[0]?.isBegun !== true, 'a data blob stays open until the commands that refer to it are logged');
    this.#dataBlob.close();
    return this.#sealBulk(at, { dataBlob: 0, offset: 0, length: 0 }, this.#newBulk(0), now);
  }

  /**
   * Returns a bulk batch with the next piece of an out-of-line value, and gives that piece its place in the data blob.
   */
  #sealPiece(forming: Forming, at: BatchPlace, now: number): Batch {
    assert(!forming.isSynthetic, 'only a batch of commands has pieces of out-of-line values');
    if (!forming.isBegun) this.#dataBlob.begin(at.firstIndex, now, this.dataBlobLimits);
    forming.isBegun = true;
    const bulk = forming.pieces.shift()!;
    const { data, sums } = pieceIn(bulk.content);
    const place = this.#dataBlob.take(data.length);
    toggleSaltOfParts(sums, place);
    bulk.placed?.(place);
    this.#queuedBytes -= bulk.content.length;
    return this.#sealBulk(at, place, bulk, now);
  }

  #sealBulk(at: BatchPlace, place: DataBlobRange, { content, buffer }: Bulk, now: number): Batch {
    const batch = encodeBulkInPlace(at, place, content);
    this.#uncommitted.push({
      batch,
      buffer,
      bodyBuffer: undefined,
      proposals: [],
      queuedAt: now,
      encodedAt: now,
      committedAt: now,
    });
    return batch;
  }

  /**
   * Handles the loss of leadership. The next leader's first entry closes the open data blob, and no later command may
   * refer to that blob. So the oldest forming batch can never be appended if pieces of its out-of-line values are
   * already in the log. In that case, all queued proposals are refused.
   */
  resign(error: () => ScriptoriumError): void {
    this.#dataBlob.close();
    if (this.#forming[0]?.isBegun === true) this.refuseForming(error);
  }

  /**
   * Encodes the oldest forming batch at the given log position, and returns it. If pieces of its out-of-line values are
   * still to be logged, returns a bulk batch with the next piece instead. The caller must append the returned batch.
   */
  seal(term: number, firstIndex: Index, timestampMillis: number, now: number): { batch: Batch; queuedSince: number } {
    const first = this.#forming[0];
    assert(first !== undefined, 'a batch is sealed only if proposals are queued');
    if (first.pieces.length > 0)
      return { batch: this.#sealPiece(first, { term, firstIndex, timestampMillis }, now), queuedSince: first.since };
    assert(first.outOfLineBytes === 0 || first.isBegun, 'out-of-line values are logged before their commands');
    const { isSynthetic, isBegun, writer, body, buffer, proposals, since } = this.#forming.shift() as Forming;
    this.#typicalBytes = Math.min(writer.byteLength, this.#size.limitBytes);
    this.#queuedBytes -= sizeOf(first);
    const at = { kind: isSynthetic ? 'synthetic' : 'command', term, firstIndex, timestampMillis } as const;
    if (body !== null) {
      this.#typicalBodyBytes = Math.min(body.byteLength, this.#size.limitBytes);
      if (!isBegun) this.#dataBlob.begin(firstIndex, now, this.dataBlobLimits);
    }
    const batch = body?.finish(writer, at, this.#dataBlob.take(body.byteLength)) ?? encodeBatchInPlace(writer, at);
    const bodyBuffer = body?.buffer;
    this.#uncommitted.push({ batch, buffer, bodyBuffer, proposals, queuedAt: since, encodedAt: now, committedAt: now });
    this.#size.loaded(this.#queuedBytes + bytesOf(this.#uncommitted) + bytesOf(this.#committed));
    return { batch, queuedSince: since };
  }

  /**
   * Marks the batches from the index `from` on as displaced. Their proposals stay pending, because a later leader may
   * still commit these batches.
   */
  truncated(from: Index): void {
    this.#displaced.push(...this.#uncommitted.filter(({ batch }) => batch.firstIndex >= from));
    this.#uncommitted = this.#uncommitted.filter(({ batch }) => batch.firstIndex < from);
  }

  /**
   * Records that `batch` is committed, and fails all proposals that can no longer be committed because of it. Returns
   * the time at which this worker created the batch, or null if another worker did.
   */
  committed(batch: Batch, now: number): number | null {
    const last = lastIndex(batch);
    let found: InFlight | null = null;
    const decide = (entry: InFlight): boolean => {
      // Keep a pending batch that can still be committed. It must lie after `batch`, and its term must be at least that
      // of `batch`, since terms never decrease along a log.
      if (entry.batch.firstIndex > last && entry.batch.term >= batch.term) return true;
      if (isSame(entry.batch, batch)) found = entry;
      else this.#outcomes.failAll(entry.proposals, superseded(entry.batch.firstIndex));
      return false;
    };
    if ((this.#uncommitted[0]?.batch.firstIndex ?? Number.POSITIVE_INFINITY) <= last) {
      this.#uncommitted = this.#uncommitted.filter(decide);
    }
    if (this.#displaced.length > 0) this.#displaced = this.#displaced.filter(decide);
    if (found === null) return null;
    const own: InFlight = found;
    const previous = this.#committed.at(-1);
    assert(
      previous === undefined || previous.batch.firstIndex < batch.firstIndex,
      'batches are committed in log order',
    );
    own.committedAt = now;
    this.#committed.push(own);
    return own.encodedAt;
  }

  /** True if `batch` is committed, and proposals wait for its results. */
  awaits(batch: Batch): boolean {
    if (isBulk(batch.kind)) return false;
    for (const entry of this.#committed)
      if (entry.batch.firstIndex >= batch.firstIndex) return isSame(entry.batch, batch);
    return false;
  }

  /**
   * Gives the proposals of an applied batch their results. Returns the time at which the batch was committed, or null
   * if another worker created the batch.
   */
  applied(batch: Batch, answered: Uint8Array | null, now: number): number | null {
    const entry = this.#committed[0];
    if (entry === undefined || !isSame(entry.batch, batch)) return null;
    const results = batch.kind === 'command' ? answered : emptyResults(batch.count);
    if (results === null) return null;
    this.#committed.shift();
    entry.buffer?.applied(lastIndex(batch));
    entry.bodyBuffer?.applied(lastIndex(batch));
    if (entry.proposals.length === 0) return entry.committedAt;
    this.#size.applied(batch.bytes.length, results.length);
    let firstIndex = batch.firstIndex;
    const { queuedAt, encodedAt: sentAt, committedAt } = entry;
    const { count } = batch;
    const failedIndexes: Index[] = [];
    const answering = { firstIndex, count, queuedAt, sentAt, committedAt, appliedAt: now, results, failedIndexes };
    if (batch.kind === 'command') this.beforeAnswers?.(answering);
    const parts = entry.proposals.length === 1 ? [answering.results] : splitResults(answering.results, entry.proposals);
    assert(parts.length === entry.proposals.length, 'each proposal of a batch gets its own results');
    for (let position = 0; position < parts.length; position += 1) {
      const proposal = entry.proposals[position] as Proposal;
      if (hasIndexIn(failedIndexes, firstIndex, proposal.count)) this.#outcomes.countFailure('COMMAND_FAILED');
      else this.#outcomes.applied += 1;
      proposal.settle({ kind: 'applied', firstIndex, results: parts[position] as Uint8Array });
      firstIndex += proposal.count;
    }
    return entry.committedAt;
  }

  /** Refuses all proposals that are not in the log yet. They are reported as not executed. */
  refuseForming(error: () => ScriptoriumError): void {
    const forming = this.#forming;
    this.#forming = []; // clear the list first: a refused caller may propose again synchronously
    this.#queuedBytes = 0;
    for (const { proposals } of forming) this.#outcomes.failAll(proposals, error());
  }

  /**
   * Called when this worker becomes the leader. If a caller has given up during the election, its proposal must stay
   * out of the log. But one proposal cannot be cut out of its batch. So in that case all queued proposals are refused,
   * and the callers that are still waiting propose again.
   */
  dropWithdrawn(error: () => ScriptoriumError): void {
    const hasWithdrawn = this.#forming.some(({ proposals }) => proposals.some(({ isWithdrawn }) => isWithdrawn));
    if (hasWithdrawn) this.refuseForming(error);
  }

  /**
   * Fails all uncommitted proposals, because this worker can commit nothing more.
   * @param refused - Makes the error for proposals that are not in the log yet.
   * @param unknown - Makes the error for proposals that were appended, and so may still take effect.
   */
  halt(refused: () => ScriptoriumError, unknown: () => ScriptoriumError): void {
    this.refuseForming(refused);
    for (const { proposals } of [...this.#uncommitted, ...this.#displaced])
      this.#outcomes.failAll(proposals, unknown());
    this.#uncommitted = [];
    this.#displaced = [];
  }

  /** Fails all proposals, because this worker stops. Those that are already in the log may still take effect. */
  abandon(error: () => ScriptoriumError): void {
    this.refuseForming(() => new ScriptoriumError('NOT_LEADER', 'this worker stopped before it appended the command'));
    for (const { proposals } of [...this.#committed, ...this.#uncommitted, ...this.#displaced])
      this.#outcomes.failAll(proposals, error());
    this.#committed = [];
    this.#uncommitted = [];
    this.#displaced = [];
  }
}

function hasIndexIn(indexes: readonly Index[], first: Index, count: number): boolean {
  for (const index of indexes) if (index >= first && index < first + count) return true;
  return false;
}

const sizeOf = ({ writer, body }: Forming): number => writer.byteLength + (body?.byteLength ?? 0);
const bytesOf = (all: readonly InFlight[]): number => all.reduce((bytes, { batch }) => bytes + batch.bytes.length, 0);

/** Compares index and term, not objects: a batch that was read back from a scribe is a new object. */
const isSame = (left: Batch, right: Batch): boolean => left.firstIndex === right.firstIndex && left.term === right.term;

const superseded = (index: Index): ScriptoriumError =>
  new ScriptoriumError('SUPERSEDED', `index ${index} was given to another entry by a newer leader; propose again`);
