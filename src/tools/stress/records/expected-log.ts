/**
 * Knows what one named log must contain, and throws WrongAnswer when an answer or a record contradicts that.
 *
 * A list of all records would grow with the run. But a record's content follows from its sequence number
 * (load/values.ts), and sequence numbers rise with the indexes, except where an append has failed. So this class
 * remembers an append only until a reader has found it, and afterwards only the places where the numbers jump.
 *
 * A reader may find an append before its writer has the answer. So both sides check, whichever comes second.
 */
import { sequenceOf, type ValueOptions, Values } from '../../load/values.ts';
import { WrongAnswer } from '../answers.ts';

/**
 * An append with an unknown outcome may take effect at any later time, but cannot be remembered forever. It is taken to
 * have failed once this many later appends of its log have had an unknown outcome too.
 */
const MAX_UNKNOWN_APPENDS = 100_000;
/** Indexes begin at 1. */
const NOT_FOUND = 0;

export class ExpectedLog {
  readonly name: string;
  readonly blockSize: number;
  /** The number of records in each append. An append is known by the sequence number of its first record. */
  readonly batch: number;
  /** The index after the last record that is known to exist, from an acknowledgement or from a reader. */
  end = 1;
  readonly #values: Values;
  readonly #buffers: readonly Buffer[];
  /** For each append without an answer: the index at which a reader has found it, or NOT_FOUND. */
  readonly #inFlight = new Map<number, number>();
  /** The acknowledged appends that no reader has found yet, by their index. */
  readonly #acknowledged = new Map<number, number>();
  readonly #unknown = new Set<number>();
  /** From each of these indexes on, a record's sequence number is its index plus `shift`. */
  readonly #jumps = [{ index: 1, shift: -1 }];
  #nextSequence = 0;
  /** The index after the last append that a reader has found. */
  #foundEnd = 1;

  constructor(name: string, batch: number, values: ValueOptions) {
    this.name = name;
    this.batch = batch;
    this.blockSize = values.blockSize;
    this.#values = new Values(values);
    this.#buffers = Array.from({ length: batch }, () => Buffer.alloc(values.blockSize));
  }

  /** Begins an append. Its `records` are valid until the next call of this method. */
  begin(): { readonly sequence: number; readonly records: readonly Buffer[] } {
    const sequence = this.#nextSequence;
    this.#nextSequence += this.batch;
    this.#inFlight.set(sequence, NOT_FOUND);
    for (let at = 0; at < this.batch; at += 1) this.#values.make(sequence + at, this.#buffers[at]);
    return { sequence, records: this.#buffers };
  }

  acknowledged(sequence: number, index: number): void {
    const foundAt = this.#answered(sequence);
    if (foundAt === index) return;
    if (foundAt !== NOT_FOUND) throw this.#wrong(foundAt, `was acknowledged with the index ${index}`);
    if (index < this.#foundEnd || this.#acknowledged.has(index))
      throw this.#wrong(index, 'is lost: its index was given to another record');
    if ((index - 1) % this.batch !== 0) throw this.#wrong(index, 'was acknowledged in the middle of another append');
    this.#acknowledged.set(index, sequence);
    this.end = Math.max(this.end, index + this.batch);
  }

  failed(sequence: number, outcome: 'unknown' | 'not-executed'): void {
    const foundAt = this.#answered(sequence);
    if (foundAt !== NOT_FOUND && outcome === 'not-executed')
      throw this.#wrong(foundAt, 'exists, although its append was reported as not executed');
    if (foundAt === NOT_FOUND && outcome === 'unknown') this.#unknown.add(sequence);
    if (this.#unknown.size > MAX_UNKNOWN_APPENDS) this.#unknown.delete(this.#unknown.values().next().value!);
  }

  /** Checks a record that a reader has got. Any number of readers may call this, but none may skip an unread record. */
  check(index: number, record: Uint8Array): void {
    if (index > this.#foundEnd) throw this.#wrong(this.#foundEnd, 'was skipped by a read');
    const sequence = sequenceOf(record, this.blockSize);
    if (!this.#values.check(sequence, record)) throw this.#wrong(index, 'has content that nobody has written');
    if (index === this.#foundEnd) this.#found(index, sequence);
    let at = this.#jumps.length - 1;
    while (this.#jumps[at]!.index > index) at -= 1;
    if (sequence !== index + this.#jumps[at]!.shift) throw this.#wrong(index, 'was replaced by another record');
  }

  /** Checks the `end` that a read has reported. `endBefore` is the field `end` from before the read was sent. */
  checkEnd(end: number, endBefore: number): void {
    if (end < endBefore) throw this.#wrong(end, `is lost: the log had reached the index ${endBefore - 1}`);
  }

  /** Forgets the records before `index`, which must not be checked again. */
  forgetBefore(index: number): void {
    while (this.#jumps.length > 1 && this.#jumps[1]!.index <= index) this.#jumps.shift();
  }

  #found(index: number, sequence: number): void {
    const acknowledged = this.#acknowledged.get(index);
    if (acknowledged === sequence) this.#acknowledged.delete(index);
    else if (acknowledged !== undefined) throw this.#wrong(index, 'is lost: another record is in its place');
    else if (this.#inFlight.get(sequence) === NOT_FOUND) this.#inFlight.set(sequence, index);
    else if (!this.#unknown.delete(sequence))
      throw this.#wrong(index, 'must not exist: its append has another index, or was reported as not executed');
    if (sequence - index !== this.#jumps.at(-1)!.shift) this.#jumps.push({ index, shift: sequence - index });
    this.#foundEnd = index + this.batch;
    this.end = Math.max(this.end, this.#foundEnd);
  }

  #answered(sequence: number): number {
    const foundAt = this.#inFlight.get(sequence)!;
    this.#inFlight.delete(sequence);
    return foundAt;
  }

  #wrong(index: number, what: string): WrongAnswer {
    return new WrongAnswer(`record ${index} of the log ${this.name} ${what}`);
  }
}
