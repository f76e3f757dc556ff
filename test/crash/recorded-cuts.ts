/**
 * Builds the disk images that a power cut could leave, from a recording made by recording-disk.ts. Flushed writes
 * always survive. Later writes are split into pieces of the disk's atomic size, and any subset of the pieces may
 * survive.
 */
import { closeSync, ftruncateSync, openSync, readFileSync, writeSync } from 'node:fs';

/** Each record of a recording has this header (u32 kind, u32 length, u64 offset). Writes and marks add their bytes. */
export const RECORD_HEADER_BYTES = 16;
export const KIND = { write: 1, zeros: 2, flush: 3, mark: 4 } as const;

/** The writer appends this many entries one at a time at first, to measure the cost of a single durable write. */
export const LONE_ENTRIES = 20;
export const SMALL_BYTES = 100;

const PAGE_BYTES = 4096;

interface Noted {
  readonly kind: number;
  readonly offset: number;
  readonly length: number;
  /** Null for zeros and for a flush. */
  readonly bytes: Buffer | null;
}

/** Decides whether the next unflushed piece survives the power cut. */
export type Survives = () => boolean;

export class Recording {
  readonly #notes: readonly Noted[];
  readonly #pieceBytes: number;
  /** The durable content by page number. A missing page is all zeros. */
  readonly #flushed = new Map<number, Buffer>();
  #pending: Noted[] = [];
  #done = 0;

  /** `pieceBytes` is the size that the disk writes atomically. */
  constructor(path: string, pieceBytes: number) {
    this.#notes = readNotes(path);
    this.#pieceBytes = pieceBytes;
  }

  get length(): number {
    return this.#notes.length;
  }

  /** The marks, each with the number of notes up to it. */
  marks(): { readonly after: number; readonly text: string }[] {
    return this.#notes.flatMap(({ kind, bytes }, at) =>
      kind === KIND.mark ? [{ after: at + 1, text: String(bytes) }] : [],
    );
  }

  /** Returns the flushes and bytes that one durable write costs: the median over the entries appended one at a time. */
  cost(): { readonly flushes: number; readonly bytes: number } {
    const marks = this.marks().slice(0, LONE_ENTRIES);
    const costs = marks.slice(1).map(({ after }, at) => {
      const between = this.#notes.slice((marks[at] as { after: number }).after, after);
      return {
        flushes: between.filter(({ kind }) => kind === KIND.flush).length,
        bytes: between.reduce((sum, { kind, length }) => sum + (kind === KIND.mark ? 0 : length), 0),
      };
    });
    costs.sort((one, other) => one.bytes - other.bytes);
    return costs[Math.floor(costs.length / 2)] as (typeof costs)[number];
  }

  /** Writes to `path` the image of a power cut after `after` notes. `after` must not decrease between calls. */
  cut(after: number, diskBytes: number, survives: Survives, path: string): void {
    for (; this.#done < after; this.#done += 1) this.#step(this.#notes[this.#done] as Noted);
    const file = openSync(path, 'w');
    ftruncateSync(file, diskBytes);
    for (const [page, bytes] of this.#flushed) writeSync(file, bytes, 0, PAGE_BYTES, page * PAGE_BYTES);
    for (const { offset, length, bytes } of this.#pending) {
      for (let at = 0; at < length; at += this.#pieceBytes) {
        const count = Math.min(this.#pieceBytes, length - at);
        if (survives()) writeSync(file, bytes?.subarray(at, at + count) ?? Buffer.alloc(count), 0, count, offset + at);
      }
    }
    closeSync(file);
  }

  #step(noted: Noted): void {
    if (noted.kind === KIND.write || noted.kind === KIND.zeros) this.#pending.push(noted);
    if (noted.kind !== KIND.flush) return;
    for (const write of this.#pending) this.#flush(write);
    this.#pending = [];
  }

  #flush({ offset, length, bytes }: Noted): void {
    for (let at = 0; at < length; ) {
      const number = Math.floor((offset + at) / PAGE_BYTES);
      const from = (offset + at) % PAGE_BYTES;
      const count = Math.min(PAGE_BYTES - from, length - at);
      if (bytes === null && count === PAGE_BYTES) {
        this.#flushed.delete(number);
      } else {
        const page = this.#flushed.get(number) ?? Buffer.alloc(PAGE_BYTES);
        if (bytes === null) page.fill(0, from, from + count);
        else bytes.copy(page, from, at, at + count);
        this.#flushed.set(number, page);
      }
      at += count;
    }
  }
}

function readNotes(path: string): Noted[] {
  const record = readFileSync(path);
  const notes: Noted[] = [];
  for (let at = 0; at < record.length; ) {
    const kind = record.readUInt32LE(at);
    const length = record.readUInt32LE(at + 4);
    const offset = Number(record.readBigUInt64LE(at + 8));
    at += RECORD_HEADER_BYTES;
    const has = kind === KIND.write || kind === KIND.mark;
    notes.push({ kind, offset, length, bytes: has ? record.subarray(at, at + length) : null });
    if (has) at += length;
  }
  return notes;
}
