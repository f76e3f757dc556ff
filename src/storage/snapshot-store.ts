/**
 * Stores snapshots of the state machine in the journal of a scribe. One upload at a time writes a snapshot: its blocks in
 * order, then its manifest. Until the manifest is durable, the snapshot does not count.
 */
import { createHash, type Hash } from 'node:crypto';
import { isScriptoriumError, ScriptoriumError } from '../errors.ts';
import { BatchStage } from '../wire/batch/batch-stage.ts';
import { encodeSnapshot, type Snapshot } from '../wire/snapshot.ts';
import { DurableWaits } from './durable-waits.ts';
import type { Journal } from './journal.ts';
import { SNAPSHOT_GROUP } from './journal-types.ts';
import { BLOCK, findSnapshots, isDamaged, MANIFEST, readPart, type SnapshotRun } from './snapshot-runs.ts';

interface Upload {
  readonly name: string;
  readonly term: number;
  readonly from: number;
  readonly hash: Hash;
  blocks: number;
  bytes: number;
}

interface HeldRun extends SnapshotRun {
  /** The journal's number for the record of the manifest, or 0 if it was durable when the journal was opened. */
  readonly ticket: number;
}

export class SnapshotStore {
  readonly #journal: Journal;
  readonly #stage = new BatchStage();
  readonly #waits = new DurableWaits();
  #held: HeldRun[];
  /** Index of the last entry of a finished upload. All later entries belong to `#upload`, or to a failed one. */
  #end: number;
  #upload: Upload | null = null;
  #durableTicket = 0;
  /** The manifests that could be read when the journal was opened, even if blocks of the snapshots are damaged. */
  readonly #found: readonly Snapshot[];

  private constructor(journal: Journal, runs: readonly SnapshotRun[], end: number) {
    this.#journal = journal;
    this.#found = runs.map(({ snapshot }) => snapshot);
    this.#held = runs.map((run) => ({ ...run, ticket: 0 }));
    this.#end = end;
    this.damaged();
  }

  /**
   * Finds the complete snapshots in the journal, and drops an upload that was interrupted. Rejects with UNSUPPORTED_FORMAT if
   * another version has written a snapshot, and with the errors of `Journal.read` except for damage.
   */
  static async open(journal: Journal): Promise<SnapshotStore> {
    const { runs, end } = await findSnapshots(journal);
    const store = new SnapshotStore(journal, runs, end);
    store.#discardUpload();
    return store;
  }

  /** The manifests of all snapshots that are complete, durable and not damaged, oldest first. */
  get all(): readonly Snapshot[] {
    return this.#held.filter((run) => this.#isDurable(run)).map(({ snapshot }) => snapshot);
  }

  get newest(): Snapshot | null {
    return this.all.at(-1) ?? null;
  }

  /**
   * What a scribe that starts must know of its snapshots, if its log starts after `logStart`: the newest one, to drop more of
   * the log, or at least the manifest for the present start.
   */
  atStart(logStart: number): Snapshot | null {
    const { newest } = this;
    if (newest !== null && newest.id.index > logStart) return newest;
    return this.#found.find(({ id }) => id.index === logStart) ?? null;
  }

  /**
   * Writes one block of at most SNAPSHOT_BLOCK_BYTES. Copies it before returning. Resolves when it is durable. Block 0 of
   * a new `upload` discards an unfinished one. Rejects with SNAPSHOT_REFUSED if the block is not the next one. If the
   * journal refuses the block (NO_SPACE, OVERLOADED, JOURNAL_FAILED or CLOSED), the upload is discarded.
   */
  async write(upload: string, block: number, bytes: Uint8Array): Promise<void> {
    const current = block === 0 ? this.#begin(upload) : this.#find(upload);
    if (block !== current.blocks) throw refused(`block ${block} came instead of block ${current.blocks}`);
    const ticket = this.#append(current, BLOCK, bytes);
    current.hash.update(bytes);
    current.blocks += 1;
    current.bytes += bytes.length;
    await this.#waits.until(ticket);
  }

  /**
   * Ends an upload. Resolves when the whole snapshot is durable. Rejects with BAD_SNAPSHOT if its blocks are not those
   * that were written, with SNAPSHOT_REFUSED if the scribe has one that is as new, and else like `write`. After any of
   * these errors, the upload is discarded. Rejects with CORRUPT if the snapshot was damaged at once.
   */
  async complete(upload: string, snapshot: Snapshot): Promise<void> {
    const current = snapshot.blocks === 0 ? this.#begin(upload) : this.#find(upload);
    const why = this.#whyNot(current, snapshot);
    if (why !== null) {
      this.#discardUpload();
      throw why;
    }
    const ticket = this.#append(current, MANIFEST, encodeSnapshot(snapshot));
    const { from, term, blocks } = current;
    const run: HeldRun = { from, to: from + blocks, term, snapshot, ticket };
    this.#held.push(run);
    this.#end = run.to;
    this.#upload = null;
    await this.#waits.until(ticket);
    if (!this.#held.includes(run)) throw new ScriptoriumError('CORRUPT', 'the snapshot was damaged on this disk');
  }

  /**
   * Reads a block of the snapshot whose last log entry is `index`. Rejects with RANGE_GONE if there is no such block, and
   * with CORRUPT if it is damaged.
   */
  async read(index: number, block: number): Promise<Uint8Array> {
    const run = this.#ending(index);
    const bytes = run && block < run.snapshot.blocks ? await readPart(this.#journal, run.from + block, BLOCK) : null;
    if (bytes !== null) return bytes;
    throw new ScriptoriumError('RANGE_GONE', `this scribe has no block ${block} of a snapshot up to index ${index}`);
  }

  /**
   * Drops all snapshots older than the one whose last log entry is `index`. Does nothing if there is none. Throws like
   * `Journal.truncatePrefix`.
   */
  keepOnly(index: number): void {
    const run = this.#ending(index);
    if (run === undefined || run.from - 1 === this.#journal.group(SNAPSHOT_GROUP).logStart.index) return;
    // A run begins with the next term after that of the entry before it.
    this.#journal.truncatePrefix(SNAPSHOT_GROUP, run.from - 1, run.term - 1);
    this.#held = this.#held.slice(this.#held.indexOf(run));
  }

  /** The journal's owner must call this with each ticket that the journal reports as durable. */
  durable(ticket: number): void {
    this.#durableTicket = ticket;
    this.#waits.durable(ticket);
  }

  /**
   * The journal's owner must call this when the journal has failed, and when its records wait for disk space. All callers
   * that wait get the error, with the outcome `unknown`.
   */
  fail(error: ScriptoriumError): void {
    this.#waits.fail(new ScriptoriumError(error.code, error.message, { cause: error, outcome: 'unknown' }));
    this.#discardUpload();
  }

  /**
   * The journal's owner must call this when the journal reports damage in SNAPSHOT_GROUP. A damaged snapshot stays on the
   * disk, but is not offered any more, and can be uploaded again.
   */
  damaged(): void {
    this.#held = this.#held.filter((run) => !isDamaged(this.#journal, run));
    const upload = this.#upload;
    if (upload !== null && isDamaged(this.#journal, { from: upload.from, to: Number.POSITIVE_INFINITY })) {
      this.#discardUpload();
    }
  }

  #ending(index: number): HeldRun | undefined {
    return this.#held.find((run) => this.#isDurable(run) && run.snapshot.id.index === index);
  }

  #isDurable({ ticket }: HeldRun): boolean {
    return ticket <= this.#durableTicket;
  }

  #begin(name: string): Upload {
    if (this.#upload?.name === name) return this.#upload;
    this.#discardUpload();
    const { tail } = this.#journal.group(SNAPSHOT_GROUP);
    const place = { term: tail.term + 1, from: tail.index + 1 };
    this.#upload = { name, ...place, hash: createHash('sha256'), blocks: 0, bytes: 0 };
    return this.#upload;
  }

  #find(name: string): Upload {
    if (this.#upload?.name === name) return this.#upload;
    throw refused('this upload has ended, or another one has replaced it');
  }

  /** Checks what was written against the manifest. Returns the reason to refuse the snapshot, or null. */
  #whyNot({ blocks, bytes, hash }: Upload, snapshot: Snapshot): ScriptoriumError | null {
    const newest = this.#held.at(-1)?.snapshot.id.index ?? 0;
    if (snapshot.id.index <= newest) return refused(`this scribe has a snapshot up to index ${newest}`);
    const isWhole = blocks === snapshot.blocks && bytes === snapshot.bytes && hash.digest('hex') === snapshot.digest;
    return isWhole ? null : new ScriptoriumError('BAD_SNAPSHOT', 'the manifest does not describe the uploaded blocks');
  }

  #append({ term, from, blocks }: Upload, kind: number, bytes: Uint8Array): number {
    this.#stage.clear();
    this.#stage.begin(SNAPSHOT_GROUP, term, from + blocks);
    this.#stage.add(Buffer.concat([Uint8Array.of(kind), bytes]));
    this.#stage.close();
    try {
      return this.#journal.finishAndAppend(this.#stage.bytes, this.#stage.byteLength);
    } catch (error) {
      this.#discardUpload();
      throw error;
    }
  }

  /** Drops what an unfinished upload has written. */
  discardUnfinished(): void {
    this.#discardUpload();
  }

  /** Drops the entries of an unfinished upload. If the journal refuses, they stay until `keepOnly` drops them. */
  #discardUpload(): void {
    this.#upload = null;
    try {
      const { tail } = this.#journal.group(SNAPSHOT_GROUP);
      if (tail.index > this.#end) this.#journal.truncateSuffix(SNAPSHOT_GROUP, this.#end + 1);
    } catch (error) {
      if (!isScriptoriumError(error)) throw error;
    }
  }
}

const refused = (why: string): ScriptoriumError => new ScriptoriumError('SNAPSHOT_REFUSED', why);
