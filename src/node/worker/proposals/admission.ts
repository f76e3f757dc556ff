/**
 * Backpressure: holds proposals back while a service asks for it, in the order in which they came. They are not in the log
 * yet, so one that waits too long is certainly not executed.
 */
import type { Clock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { EntryWriter } from '../../../wire/batch/entries.ts';
import type { Outcomes, Proposal } from './proposals.ts';

const MAX_HELD_BYTES = 16 * 1024 * 1024;
/** What the copy, the timer and the closures of a held proposal take, as measured on Node.js 20. */
const OVERHEAD_BYTES = 1500;
/** A caller may ask for any time, and stays in memory for it even if its link has ended. */
const MAX_HOLD_MILLIS = 60_000;
/** `Proposal.timeoutMillis` is half of the caller's time. A refusal after this multiple of it still arrives in time. */
const TIMEOUT_FACTOR = 1.6;

export interface AdmissionParts {
  readonly clock: Clock;
  readonly outcomes: Outcomes;
  /** Null if commands of so many bytes may pass now, with an out-of-line value of that length or none; else why not. */
  admit(bytes: number, outOfLineBytes: number): string | null;
  /** Such an out-of-line value is not held: all commands would wait behind it, also those that fit. */
  isFullFor(outOfLineBytes: number): boolean;
  propose(proposal: Proposal): void;
}

interface Held {
  readonly original: Proposal;
  readonly copy: Proposal;
  cancelTimeout(): void;
}

export class Admission {
  readonly #parts: AdmissionParts;
  readonly #held = new Set<Held>();
  #heldBytes = 0;
  /** Why the first of them waits. */
  #why: string | null = null;
  #isResumeDue = false;

  constructor(parts: AdmissionParts) {
    this.#parts = parts;
  }

  get isHolding(): boolean {
    return this.#held.size > 0;
  }

  propose(proposal: Proposal): void {
    if (this.#held.size === 0 && this.#admits(proposal)) this.#parts.propose(proposal);
    else if (this.#cannotFit(proposal)) this.#refuse(proposal);
    else if (
      this.#held.size > 0 &&
      this.#heldBytes + this.#held.size * OVERHEAD_BYTES + bytesOf(proposal) > MAX_HELD_BYTES
    )
      this.#refuse(proposal);
    else this.#hold(proposal);
  }

  /** For a service, which may be in the middle of `admit`, or of a step of the driver. */
  resumeSoon(): void {
    if (this.#held.size === 0 || this.#isResumeDue) return;
    this.#isResumeDue = true;
    this.#parts.clock.soon(() => {
      this.#isResumeDue = false;
      this.resume();
    });
  }

  resume(): void {
    for (const held of this.#held) {
      const isAdmitted = this.#admits(held.copy);
      if (!isAdmitted && !this.#cannotFit(held.copy)) break;
      this.#remove(held);
      if (!isAdmitted) this.#refuse(held.original);
      else if (held.original.isWithdrawn === true) this.#refuse(held.original, 'its caller gave up');
      else this.#parts.propose(held.copy);
    }
  }

  #admits({ bytes, outOfLineValue }: Proposal): boolean {
    this.#why = this.#parts.admit(bytes, outOfLineValue?.length ?? 0);
    return this.#why === null;
  }

  #cannotFit({ outOfLineValue }: Proposal): boolean {
    return outOfLineValue !== undefined && this.#parts.isFullFor(outOfLineValue.length);
  }

  #hold(original: Proposal): void {
    const millis = Math.min(TIMEOUT_FACTOR * original.timeoutMillis, MAX_HOLD_MILLIS);
    const cancelTimeout = this.#parts.clock.setTimer(millis, () => {
      this.resume(); // so that the refusal has the present reason
      if (!this.#held.has(held)) return;
      this.#remove(held);
      this.#refuse(original);
      this.resume();
    });
    const held = { original, copy: copyOf(original), cancelTimeout };
    this.#held.add(held);
    this.#heldBytes += bytesOf(held.copy);
  }

  #remove(held: Held): void {
    held.cancelTimeout();
    this.#held.delete(held);
    this.#heldBytes -= bytesOf(held.copy);
  }

  #refuse(proposal: Proposal, why = this.#why): void {
    this.#parts.outcomes.fail(proposal, new ScriptoriumError('OVERLOADED', `${why}; slow down and retry`));
  }
}

const bytesOf = ({ bytes, outOfLineValue }: Proposal): number => bytes + (outOfLineValue?.length ?? 0);

/** The memory of a proposal's entries is only lent. */
function copyOf(proposal: Proposal): Proposal {
  const writer = new EntryWriter(proposal.bytes);
  proposal.write(writer);
  const { count, section } = writer.take();
  const { outOfLineValue } = proposal;
  return {
    count,
    bytes: section.length,
    evenIfFull: proposal.evenIfFull,
    outOfLineValue: outOfLineValue && {
      length: outOfLineValue.length,
      pieces: outOfLineValue.pieces.map((piece) => Buffer.from(piece)),
    },
    timeoutMillis: 0,
    write: (target) => target.appendSection(section, count),
    settle: (settlement) => proposal.settle(settlement),
  };
}
