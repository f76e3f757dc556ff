/**
 * Compresses the results in the table of idempotency keys. Results take most of the table, and the results of one
 * command mostly repeat each other: they have the same property names, and many of the same values. So one result of a
 * command becomes a *template*, and later results are stored as their difference from it.
 *
 * zlib cannot do this job. Its output differs between versions of Node.js, and the stored size decides which keys are
 * evicted or refused, which must be alike on every copy. For the same reason, the algorithm here must never change.
 *
 * A difference is a sequence of instructions, each of which produces the next bytes of the result:
 *   u8 below COPY      the `u8 + 1` bytes that follow
 *   u8 from COPY on    `u8 - COPY + MIN_COPY` bytes of the template, from the offset in the `u16` that follows
 */

import { frozenValue, joinFrozen } from '../../../node/machine/freezing/pieces.ts';
import type { FrozenState } from '../../../node/machine/frozen-state.ts';
import { u32At } from '../../../wire/byte-reader.ts';
import * as codec from '../../../wire/codec.ts';
import { CALL_NAME } from '../format/calls.ts';
import { copyRange } from './pages.ts';

/** Only results of these sizes are compressed. Smaller results gain nothing, and larger results take too long. */
const MIN_BYTES = 16;
const MAX_BYTES = 2048;
/** A command gets a new template after this many results, so that an untypical result does not serve for long. */
const USES_PER_TEMPLATE = 4096;
/** While this many templates are in use, no command gets a new template. They take at most 4 MiB. */
const MAX_TEMPLATES = 2048;
const COPY = 128;
const MIN_COPY = 4;
const MAX_COPY = MIN_COPY + 127;
const MAX_LITERAL = COPY;
const HASH_BITS = 10;
/** The number that a record has in place of a template's number if its value is not compressed. */
export const NO_TEMPLATE = 0;

const { ascii, bytes, flag, list, struct, u32 } = codec;
const TEMPLATES_IN_PIECE = 128;
const PIECE = list(
  u32,
  struct({ number: u32, command: ascii(CALL_NAME), isCurrent: flag, uses: u32, bytes: bytes(u32) }),
  TEMPLATES_IN_PIECE,
);

const SCRATCH = new Uint8Array(2 * MAX_BYTES);

interface Template {
  readonly number: number;
  readonly command: string;
  readonly bytes: Uint8Array;
  /** How many results were compared with this template. */
  uses: number;
  /** How many records need this template. It is dropped with the last of them. */
  records: number;
}

/** The template with which new results of a command are compressed. */
interface Current {
  readonly template: Template;
  /** For the hash of each four bytes in the template, the offset at which they first occur. */
  readonly offsets: Uint16Array;
}

/** A value as a record stores it. */
export interface Stored {
  readonly template: number;
  readonly bytes: Uint8Array;
}

export class Templates {
  /** The templates by their numbers. */
  readonly #all: (Template | undefined)[] = [];
  #count = 0;
  readonly #current = new Map<string, Current>();

  get count(): number {
    return this.#count;
  }

  /** Returns what to store for a result of `command`. The bytes are valid until the next call. Call `hold` next. */
  compress(command: string, result: Uint8Array): Stored {
    const plain = { template: NO_TEMPLATE, bytes: result };
    if (result.length < MIN_BYTES || result.length > MAX_BYTES) return plain;
    let current = this.#current.get(command);
    if ((current === undefined || current.template.uses >= USES_PER_TEMPLATE) && this.#count < MAX_TEMPLATES) {
      let number = NO_TEMPLATE + 1;
      while (this.#all[number] !== undefined) number++;
      current = this.#makeCurrent(this.#add(number, command, result, 0));
    }
    if (current === undefined) return plain;
    if (current.template.uses < USES_PER_TEMPLATE) current.template.uses++;
    const length = writeDifference(result, current);
    return length < result.length ? { template: current.template.number, bytes: SCRATCH.subarray(0, length) } : plain;
  }

  /** Returns the value that `compress` was given. */
  expand({ template, bytes }: Stored): Uint8Array {
    if (template === NO_TEMPLATE) return bytes;
    const source = this.#get(template).bytes;
    let length = 0;
    for (let at = 0; at < bytes.length; ) {
      const code = bytes[at++]!;
      const count = code < COPY ? code + 1 : code - COPY + MIN_COPY;
      if (code < COPY) copyRange(bytes, at, SCRATCH, length, count);
      else copyRange(source, bytes[at]! | (bytes[at + 1]! << 8), SCRATCH, length, count);
      at += code < COPY ? count : 2;
      length += count;
    }
    return SCRATCH.slice(0, length);
  }

  /** Notes that one more record needs this template. */
  hold(number: number): void {
    if (number !== NO_TEMPLATE) this.#get(number).records++;
  }

  release(number: number): void {
    if (number === NO_TEMPLATE) return;
    const template = this.#get(number);
    if (--template.records > 0) return;
    this.#all[number] = undefined;
    this.#count--;
    if (this.#isCurrent(template)) this.#current.delete(template.command);
  }

  /** There are few templates, and their bytes never change. So their other fields are copied at once. */
  freeze(): FrozenState {
    const rows = this.#all
      .filter((template) => template !== undefined)
      .map((template) => {
        const { number, command, uses, bytes } = template;
        return { number, command, isCurrent: this.#isCurrent(template), uses, bytes };
      });
    const pieces: FrozenState[] = [];
    while (rows.length > 0)
      pieces.push(frozenValue('the templates of results', PIECE, rows.splice(0, TEMPLATES_IN_PIECE)));
    return joinFrozen(pieces);
  }

  /** Reads `count` templates. Call `hold` for each restored record afterwards. */
  restore(count: number, next: () => Uint8Array): void {
    while (this.#count < count)
      for (const { number, command, bytes, uses, isCurrent } of PIECE.decode(next())) {
        const template = this.#add(number, command, bytes, uses);
        if (isCurrent) this.#makeCurrent(template);
      }
  }

  #add(number: number, command: string, bytes: Uint8Array, uses: number): Template {
    const template = { number, command, bytes: new Uint8Array(bytes), uses, records: 0 };
    this.#all[number] = template;
    this.#count++;
    return template;
  }

  #makeCurrent(template: Template): Current {
    const offsets = new Uint16Array(1 << HASH_BITS);
    for (let at = template.bytes.length - MIN_COPY; at >= 0; at--) offsets[hashAt(template.bytes, at)] = at;
    const current = { template, offsets };
    this.#current.set(template.command, current);
    return current;
  }

  #isCurrent(template: Template): boolean {
    return this.#current.get(template.command)?.template === template;
  }

  #get(number: number): Template {
    const template = this.#all[number];
    if (template === undefined) throw new Error('the snapshot lacks a template of the table of idempotency keys');
    return template;
  }
}

const hashAt = (bytes: Uint8Array, at: number): number => Math.imul(u32At(bytes, at), 0x9e3779b1) >>> (32 - HASH_BITS);

/** Writes the difference of `result` from a template into SCRATCH, and returns its length. */
function writeDifference(result: Uint8Array, { template, offsets }: Current): number {
  const source = template.bytes;
  let length = 0;
  /** The bytes of the result from here up to `at` are not in the template, and are not written yet. */
  let literal = 0;
  for (let at = 0; at + MIN_COPY <= result.length; ) {
    const from = offsets[hashAt(result, at)]!;
    const most = Math.min(MAX_COPY, result.length - at, source.length - from);
    let count = 0;
    while (count < most && result[at + count] === source[from + count]) count++;
    if (count < MIN_COPY) {
      at++;
      continue;
    }
    length = writeLiteral(result, literal, at, length);
    SCRATCH[length++] = COPY + count - MIN_COPY;
    SCRATCH[length++] = from;
    SCRATCH[length++] = from >>> 8;
    at += count;
    literal = at;
  }
  return writeLiteral(result, literal, result.length, length);
}

/** Writes instructions for the bytes of `result` from `start` to `end` into SCRATCH at `to`. Returns where they end. */
function writeLiteral(result: Uint8Array, start: number, end: number, to: number): number {
  let length = to;
  for (let at = start; at < end; at += MAX_LITERAL) {
    const count = Math.min(MAX_LITERAL, end - at);
    SCRATCH[length++] = count - 1;
    copyRange(result, at, SCRATCH, length, count);
    length += count;
  }
  return length;
}
