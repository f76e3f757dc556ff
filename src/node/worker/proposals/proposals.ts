/**
 * Tracks a leader's proposals from arrival to result. Every proposal gets exactly one result. A proposal is reported as
 * *not executed* only if it was never appended, or if another entry was committed in its place.
 */
import type { Clock } from '../../../base/clock.ts';
import { type ErrorCode, ScriptoriumError } from '../../../base/errors.ts';
import { type Batch, type BulkKind, type DataBlobRange, type Index, lastIndex } from '../../../core/types.ts';
import {
  BATCH_HEADROOM_BYTES,
  type BatchPlace,
  BULK_HEADROOM_BYTES,
  encodeBatchInPlace,
  encodeBulkInPlace,
} from '../../../wire/batch/batch.ts';
import type { OutOfLineValue } from '../../../wire/batch/bulk.ts';
import { EntryWriter, PLACE_BYTES } from '../../../wire/batch/entries.ts';
import { blocksIn, pieceIn, sizeOf, toggleSalt } from '../../../wire/blob.ts';
import { emptyResults, splitResults } from '../../../wire/results.ts';
import type { BatchBuffer, BatchMemory } from './batch-memory.ts';
import { BatchSize, type BatchSizes } from './batch-size.ts';
import { type DataBlobLimits, OpenDataBlob } from './open-data-blob.ts';

/** With so many batches on their way, the next one leaves only when it has the usual size, or when one of them is committed. */
const MAX_SMALL_BATCHES = 8;

/** Synthetic load may take this part of the queue. The rest is kept for commands. */
const SYNTHETIC_SHARE = 1 / 2;

/** Commands share a batch until their out-of-line values have so many bytes. The first command waits for the values of all. */
const ENOUGH_OUT_OF_LINE_BYTES = 1024 * 1024;

export type Settlement =
  /** The proposal was applied. `results` are the results of its entries, encoded as in wire/results.ts. */
  | { readonly kind: 'applied'; readonly firstIndex: Index; readonly results: Uint8Array }
  | { readonly kind: 'failed'; readonly error: ScriptoriumError };

export interface Proposal {
  readonly count: number;
  /** Size of the encoded entries, in bytes. */
  readonly bytes: number;
  /** True if a leader is to append the entries even if its memory is full. */
  readonly evenIfFull: boolean;
  /** True if no state machine is to see the entries. */
  readonly isSynthetic?: boolean;
  /** The out-of-line value of its one entry. Its memory is lent like that of the entry. */
  readonly outOfLineValue?: OutOfLineValue | undefined;
  /** True once its caller has given up. */
  readonly isWithdrawn?: boolean;
  /** How long the proposal may wait for a leader, in milliseconds. */
  readonly timeoutMillis: number;
  /** Copies the proposal's entries to `writer`. Called only while `propose` runs: their memory may be reused later. */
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

  fail(proposal: Proposal, error: ScriptoriumError): void {
    this.failed.set(error.code, (this.failed.get(error.code) ?? 0) + 1);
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
  /** Set for the first piece of an out-of-line value: is told where that begins. */
  placed?(place: DataBlobRange): void;
}

interface Forming {
  /** The pieces of out-of-line values that are still to be logged, before the commands. */
  readonly pieces: Bulk[];
  outOfLineBytes: number;
  /** True once its first piece is in the log. */
  isBegun: boolean;
  readonly isSynthetic: boolean;
  readonly writer: EntryWriter;
  readonly buffer: BatchBuffer | undefined;
  readonly proposals: Proposal[];
  readonly since: number;
}

interface InFlight {
  readonly batch: Batch;
  readonly buffer: BatchBuffer | undefined;
  readonly proposals: readonly Proposal[];
  readonly encodedAt: number;
  committedAt: number;
}

export class Proposals {
  /** Those of the service that takes the out-of-line values. */
  dataBlobLimits: DataBlobLimits = { dataBlobBytes: 0, dataBlobMillis: 0 };
  readonly #dataBlob = new OpenDataBlob();
  readonly #limits: ProposalLimits;
  readonly #outcomes: Outcomes;
  readonly #size: BatchSize;
  readonly #memory: BatchMemory | undefined;
  /** Commands come before all synthetic load, so that a benchmark holds them up as little as it can. */
  #forming: Forming[] = [];
  #queuedBytes = 0;
  /** Size of the newest proposal. */
  #lastBytes = 0;
  /** Size of the last batch. The buffer of the next batch starts with this size, so that it seldom has to grow. */
  #typicalBytes = 0;
  /** Batches that this worker has appended, but that are not known to be committed yet, sorted by log index. */
  #uncommitted: InFlight[] = [];
  /** Batches that were truncated from this worker's log. Another leader may still commit them. */
  #displaced: InFlight[] = [];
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

  /** Size of all that waits, or is not committed yet. */
  get pendingBytes(): number {
    return this.#queuedBytes + bytesOf(this.#uncommitted);
  }

  /** When the open data blob is due to be closed; infinite while it cannot be. */
  get dataBlobClosesAt(): number {
    return this.#forming[0]?.isBegun === true ? Number.POSITIVE_INFINITY : this.#dataBlob.closesAt;
  }

  /** True if a command could leave at once, were it not for synthetic load. */
  get hasSpaceForCommand(): boolean {
    if (this.#forming[0]?.isSynthetic === false) return false;
    const { maxBatchesInFlight: max } = this.#limits;
    return this.uncommitted < max || this.#uncommitted.filter(({ batch }) => batch.kind === 'command').length < max;
  }

  /** How much the oldest waiting batch holds. It is full if another proposal like its last one would not fit. */
  get waiting(): 'none' | 'some' | 'full' {
    const first = this.#forming[0];
    if (first === undefined) return 'none';
    if (first.isBegun || first.outOfLineBytes >= ENOUGH_OUT_OF_LINE_BYTES / 2) return 'full';
    return this.#forming.length > 1 || first.writer.byteLength + this.#lastBytes > this.#size.limitBytes
      ? 'full'
      : 'some';
  }

  /**
   * True if the oldest waiting batch is not worth a write to the disk yet, because the scribes have enough to do. It then
   * waits for more proposals, or for the commit of the batches before it (decision 0058).
   */
  get isHeldBack(): boolean {
    if (this.waiting !== 'some') return false;
    if (this.#size.isFullyGrown) return this.uncommitted > 0;
    return this.uncommitted >= MAX_SMALL_BATCHES && this.#queuedBytes < this.#limits.baseBatchBytes;
  }

  add(proposal: Proposal, clock: Pick<Clock, 'now'>): void {
    const { outOfLineValue, isSynthetic = false } = proposal;
    const bytes = proposal.bytes + (outOfLineValue === undefined ? 0 : PLACE_BYTES);
    const bound = this.#limits.maxQueuedBytes * (isSynthetic ? SYNTHETIC_SHARE : 1);
    if (this.#queuedBytes + bytes + (outOfLineValue?.length ?? 0) > bound) {
      const queued = `${this.#queuedBytes} bytes are queued, the bound is ${bound}; slow down and retry`;
      this.#outcomes.fail(proposal, new ScriptoriumError('OVERLOADED', queued));
      return;
    }
    let end = this.#forming.length;
    while (!isSynthetic && end > 0 && (this.#forming[end - 1] as Forming).isSynthetic) end--;
    let forming = end === 0 ? undefined : this.#forming[end - 1];
    const fits = forming?.isSynthetic === isSynthetic && forming.writer.byteLength + bytes <= this.#size.limitBytes;
    if (forming === undefined || !fits || forming.isBegun || forming.outOfLineBytes >= ENOUGH_OUT_OF_LINE_BYTES) {
      const buffer = this.#memory?.forBatch();
      forming = {
        pieces: [],
        outOfLineBytes: 0,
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
    proposal.write(forming.writer);
    if (outOfLineValue !== undefined) this.#addOutOfLineValue(forming, outOfLineValue, forming.writer.addPlace(offset));
    forming.proposals.push(proposal);
    this.#queuedBytes += bytes;
    this.#lastBytes = bytes;
  }

  #addOutOfLineValue(
    forming: Forming,
    { length, pieces }: OutOfLineValue,
    fillIn: (place: DataBlobRange) => void,
  ): void {
    const copies = pieces.map((piece) => this.#copy(piece));
    copies[0]!.placed = (place) => fillIn({ ...place, length });
    forming.pieces.push(...copies);
    forming.outOfLineBytes += sizeOf(pieces);
    this.#queuedBytes += sizeOf(pieces);
  }

  #copy(bytes: Uint8Array): Bulk {
    const buffer = this.#memory?.forBatch();
    const end = BULK_HEADROOM_BYTES + bytes.length;
    const content = (buffer?.allocate ?? Buffer.allocUnsafe)(end).subarray(BULK_HEADROOM_BYTES, end);
    content.set(bytes);
    return { content, buffer };
  }

  /** The batch that closes the open data blob. The caller must append it, as it must that of `sealPlan`. */
  sealDataBlob(at: BatchPlace, now: number): Batch {
    this.#dataBlob.close();
    return this.#sealBulk(
      'outOfLineValue',
      at,
      { dataBlob: 0, offset: 0, length: 0 },
      this.#copy(new Uint8Array(0)),
      now,
    );
  }

  sealPlan(dataBlob: number, plan: Uint8Array, settle: Proposal['settle'], at: BatchPlace, now: number): Batch {
    const proposal = { count: 1, bytes: 0, evenIfFull: true, timeoutMillis: 0, write() {}, settle };
    return this.#sealBulk('plan', at, { dataBlob, offset: 0, length: plan.length }, this.#copy(plan), now, [proposal]);
  }

  #sealPiece(forming: Forming, at: BatchPlace, now: number): Batch {
    if (!forming.isBegun) this.#dataBlob.begin(at.firstIndex, now, this.dataBlobLimits);
    forming.isBegun = true;
    const bulk = forming.pieces.shift()!;
    const { data, sums } = pieceIn(bulk.content);
    const place = this.#dataBlob.take(data.length);
    toggleSalt(sums, place.dataBlob, blocksIn(place.offset));
    bulk.placed?.(place);
    this.#queuedBytes -= bulk.content.length;
    return this.#sealBulk('outOfLineValue', at, place, bulk, now);
  }

  #sealBulk(
    kind: BulkKind,
    at: BatchPlace,
    place: DataBlobRange,
    { content, buffer }: Bulk,
    now: number,
    proposals: readonly Proposal[] = [],
  ): Batch {
    const batch = encodeBulkInPlace(kind, at, place, content);
    this.#uncommitted.push({ batch, buffer, proposals, encodedAt: now, committedAt: now });
    return batch;
  }

  /** This worker has ceased to lead. The next leader's first entry closes the data blob, so no later command may name it. */
  resign(error: () => ScriptoriumError): void {
    this.#dataBlob.close();
    if (this.#forming[0]?.isBegun === true) this.refuseForming(error);
  }

  /** Complete the oldest batch of queued proposals and give it its log index. The caller must then append the batch. */
  seal(term: number, firstIndex: Index, timestampMillis: number, now: number): { batch: Batch; queuedSince: number } {
    const first = this.#forming[0] as Forming;
    if (first.pieces.length > 0)
      return { batch: this.#sealPiece(first, { term, firstIndex, timestampMillis }, now), queuedSince: first.since };
    const { isSynthetic, writer, buffer, proposals, since } = this.#forming.shift() as Forming;
    this.#typicalBytes = Math.min(writer.byteLength, this.#size.limitBytes);
    this.#queuedBytes -= writer.byteLength;
    const batch = encodeBatchInPlace(writer, {
      kind: isSynthetic ? 'synthetic' : 'command',
      term,
      firstIndex,
      timestampMillis,
    });
    this.#uncommitted.push({ batch, buffer, proposals, encodedAt: now, committedAt: now });
    this.#size.loaded(this.#queuedBytes + bytesOf(this.#uncommitted) + bytesOf(this.#committed));
    return { batch, queuedSince: since };
  }

  /** A later leader may still commit the truncated batches, so their proposals wait until the outcome is known. */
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
      // A later proposal can still be committed, unless its term is lower: terms never decrease along a log.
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
    own.committedAt = now;
    this.#committed.push(own);
    return own.encodedAt;
  }

  /** True if `batch` is committed, and proposals wait for its results. */
  awaits(batch: Batch): boolean {
    if (batch.place !== undefined) return false;
    for (const entry of this.#committed)
      if (entry.batch.firstIndex >= batch.firstIndex) return isSame(entry.batch, batch);
    return false;
  }

  /** Hands out the results. Returns the time at which the batch was committed, or null if another worker created it. */
  applied(batch: Batch, answered: Uint8Array | null): number | null {
    const entry = this.#committed[0];
    if (entry === undefined || !isSame(entry.batch, batch)) return null;
    const results = batch.kind === 'command' ? answered : emptyResults(batch.count);
    if (results === null) return null;
    this.#committed.shift();
    entry.buffer?.applied(lastIndex(batch));
    if (entry.proposals.length === 0) return entry.committedAt;
    if (batch.place === undefined) this.#size.applied(batch.bytes.length, results.length);
    let firstIndex = batch.firstIndex;
    const parts = entry.proposals.length === 1 ? [results] : splitResults(results, entry.proposals);
    this.#outcomes.applied += parts.length;
    for (let position = 0; position < parts.length; position += 1) {
      const proposal = entry.proposals[position] as Proposal;
      proposal.settle({ kind: 'applied', firstIndex, results: parts[position] as Uint8Array });
      firstIndex += proposal.count;
    }
    return entry.committedAt;
  }

  /** Refuse all proposals that are not in the log yet. They are reported as not executed. */
  refuseForming(error: () => ScriptoriumError): void {
    const forming = this.#forming;
    this.#forming = []; // clear the list first: a refused caller may propose again at once
    this.#queuedBytes = 0;
    for (const { proposals } of forming) this.#outcomes.failAll(proposals, error());
  }

  /** Keeps what was given up during an election out of the log. Its bytes lie among those of others, who propose again. */
  dropWithdrawn(error: () => ScriptoriumError): void {
    if (this.#forming.some(({ proposals }) => proposals.some((one) => one.isWithdrawn))) this.refuseForming(error);
  }

  /** Fails all proposals, because this worker can commit nothing more. Those in the log may still take effect. */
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

const bytesOf = (all: readonly InFlight[]): number => all.reduce((bytes, { batch }) => bytes + batch.bytes.length, 0);

/** Compares index and term, not objects: a batch that was read back from a scribe is a new object. */
const isSame = (left: Batch, right: Batch): boolean => left.firstIndex === right.firstIndex && left.term === right.term;

const superseded = (index: Index): ScriptoriumError =>
  new ScriptoriumError('SUPERSEDED', `index ${index} was given to another entry by a newer leader; propose again`);
