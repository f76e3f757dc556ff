/**
 * How an object lies in a journal. Each object has a log of its own, so that objects are written side by side and dropped
 * one by one; an emptied log is used again. Its entries are the blocks, the pages of the checksum table, and labels. The
 * last label counts. A log without a label is an unfinished upload.
 */
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { BatchCursor, encodeBatch } from '../../wire/batch/batch.ts';
import { BatchStage } from '../../wire/batch/batch-stage.ts';
import { encodeEntry } from '../../wire/batch/entries.ts';
import { type Label, manifestOf, OBJECT_LABEL } from '../../wire/objects.ts';
import type { Journal } from '../journal.ts';

/** The first byte of each entry. */
const PART = 0;
const LABEL = 2;
const TERM = 1;

const stage = new BatchStage();

export class ObjectLog {
  readonly sublog: number;
  readonly #journal: Journal;
  readonly #firstIndex: number;
  #nextIndex: number;

  constructor(journal: Journal, sublog: number) {
    const { logStart, tail } = journal.sublog(sublog);
    this.sublog = sublog;
    this.#journal = journal;
    this.#firstIndex = logStart.index + 1;
    this.#nextIndex = tail.index + 1;
  }

  get isEmpty(): boolean {
    return this.#nextIndex === this.#firstIndex;
  }

  /** The numbers of the entries that this disk cannot read now, counted from 0. */
  get damage(): number[] {
    return this.#journal
      .damage()
      .filter(({ sublog }) => sublog === this.sublog)
      .flatMap(({ from, to }) => Array.from({ length: to - from + 1 }, (_, step) => from + step - this.#firstIndex));
  }

  /** Appends a block or a page, and returns its ticket. Throws OVERLOADED, NO_SPACE, JOURNAL_FAILED or CLOSED. */
  appendPart(bytes: Uint8Array): number {
    return this.#append(PART, [bytes]);
  }

  /** Appends a label twice, because a scribe that cannot read it cannot tell its peers which object to send. */
  appendLabel(label: Label): number {
    const bytes = OBJECT_LABEL.encode(label);
    return this.#append(LABEL, [bytes, bytes]);
  }

  /**
   * Replaces a damaged block or page, and returns its ticket. Throws BAD_OPTION if it is not damaged; OVERLOADED,
   * NO_SPACE, JOURNAL_FAILED or CLOSED.
   */
  repairPart(part: number, bytes: Uint8Array): number {
    const place = {
      sublog: this.sublog,
      term: TERM,
      firstIndex: this.#firstIndex + part,
      timestampMillis: 0,
      count: 1,
    };
    const body = encodeEntry(entryOf(PART, bytes));
    return this.#journal.repair(encodeBatch({ ...place, kind: 'command', body }).bytes);
  }

  /**
   * The memory of the result is the caller's, also the header of the batch in front of it. Rejects with RANGE_GONE,
   * BEYOND_TAIL, CORRUPT or IO_ERROR.
   */
  async readPart(part: number): Promise<Uint8Array> {
    return (await this.#read(this.#firstIndex + part)).subarray(1);
  }

  /**
   * Reads the last label that is not damaged. `unfinished`: none was written. `unknown`: it may be among the damaged
   * entries. Rejects with UNSUPPORTED_FORMAT if another version has written here, and with IO_ERROR.
   */
  async readLabel(): Promise<Label | 'unfinished' | 'unknown'> {
    for (let index = this.#nextIndex - 1; index >= this.#firstIndex; index--) {
      const entry = await this.#read(index).catch((error: unknown) => {
        if (!this.damage.includes(index - this.#firstIndex)) throw error;
      });
      if (entry === undefined) continue;
      if (entry[0] !== PART) return understand(entry);
      return index === this.#nextIndex - 1 ? 'unfinished' : 'unknown';
    }
    return 'unknown';
  }

  /** Drops all entries. Throws NO_SPACE, JOURNAL_FAILED or CLOSED. */
  drop(): void {
    if (!this.isEmpty) this.#journal.truncatePrefix(this.sublog, this.#nextIndex - 1, TERM);
  }

  async #read(index: number): Promise<Uint8Array> {
    return new BatchCursor(await this.#journal.read(this.sublog, index, 1)).next() ?? new Uint8Array(0);
  }

  /** A batch for each entry, since the journal finds and repairs damage by batches. */
  #append(kind: number, entries: readonly Uint8Array[]): number {
    stage.clear();
    for (const [step, bytes] of entries.entries()) {
      stage.begin(this.sublog, TERM, this.#nextIndex + step);
      stage.add(entryOf(kind, bytes));
    }
    stage.close();
    const ticket = this.#journal.finishAndAppend(stage.bytes, stage.byteLength);
    this.#nextIndex += entries.length;
    return ticket;
  }
}

const entryOf = (kind: number, bytes: Uint8Array): Uint8Array => Buffer.concat([Uint8Array.of(kind), bytes]);

/** The journal has verified the checksum. So these bytes are what was written, and must not be dropped as unfinished. */
function understand(entry: Uint8Array): Label {
  try {
    if (entry[0] !== LABEL) throw new ScriptoriumError('BAD_FRAME', 'an unknown kind of entry');
    const label = OBJECT_LABEL.decode(entry.subarray(1));
    manifestOf(label.descriptor);
    return label;
  } catch (cause) {
    if (!isScriptoriumError(cause)) throw cause;
    throw new ScriptoriumError('UNSUPPORTED_FORMAT', 'another version has written an object here', { cause });
  }
}
