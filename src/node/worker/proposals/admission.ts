/**
 * Backpressure on the leader. New commands must wait while disk space is short, or while the `admit` hook of a service
 * says so. `Admission` holds such proposals back, and later passes them on in arrival order. A held proposal is not in
 * the log, so if it times out, it was certainly not executed.
 */
import type { Clock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { assert } from '../../../core/assert.ts';
import { EntryWriter } from '../../../wire/batch/entries.ts';
import type { Outcomes, Proposal } from './proposals.ts';

const MAX_HELD_BYTES = 16 * 1024 * 1024;
/** Memory that each held proposal needs beyond its bytes, for its copy, timer and closures. Measured on Node.js 20. */
const OVERHEAD_BYTES = 1500;
/**
 * The longest time that a proposal is held. The client's deadline is not enough of a limit: a client may set any
 * deadline, and its held proposal stays in memory even after its link has closed.
 */
const MAX_HOLD_MILLIS = 60_000;
/**
 * A client's proposal is held for at most 80% of the time until its deadline, so that a refusal arrives in time. The
 * factor is 1.6 and not 0.8, because the proposal's `timeoutMillis` is only half of that time.
 */
const TIMEOUT_FACTOR = 1.6;

export interface AdmissionParts {
  readonly clock: Clock;
  readonly outcomes: Outcomes;
  /**
   * Returns why a proposal of this size must wait, or null if it may pass. `outOfLineBytes` is 0 if the proposal has no
   * out-of-line value.
   */
  admit(bytes: number, outOfLineBytes: number): string | null;
  /**
   * Whether the disks have no room for an out-of-line value of this size. Such a proposal is refused, because holding
   * it would block all proposals behind it.
   */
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
  /** Why the oldest held proposal has to wait. */
  #why: string | null = null;
  #isResumeDue = false;

  constructor(parts: AdmissionParts) {
    this.#parts = parts;
  }

  get isHolding(): boolean {
    return this.#held.size > 0;
  }

  /** Passes the proposal on, holds it back, or refuses it with OVERLOADED. */
  propose(proposal: Proposal): void {
    const isAdmitted = this.#held.size === 0 && this.#admits(proposal);
    // `#admits` runs the services' `admit` hooks, and one of them may have aborted the call that made this proposal.
    // The proposal's bytes are then gone, so it can be neither passed on nor held.
    if (proposal.isWithdrawn === true) this.#refuse(proposal, 'its caller gave up');
    else if (isAdmitted) this.#parts.propose(proposal);
    else if (this.#cannotFit(proposal)) this.#refuse(proposal);
    else if (
      this.#held.size > 0 &&
      this.#heldBytes + this.#held.size * OVERHEAD_BYTES + bytesOf(proposal) > MAX_HELD_BYTES
    )
      this.#refuse(proposal);
    else this.#hold(proposal);
  }

  /**
   * Schedules a call of `resume`. A service may call this method from its `admit` hook or during a step of the driver,
   * where resuming immediately is unsafe.
   */
  resumeSoon(): void {
    if (this.#held.size === 0 || this.#isResumeDue) return;
    this.#isResumeDue = true;
    this.#parts.clock.soon(() => {
      this.#isResumeDue = false;
      this.resume();
    });
  }

  /** Passes held proposals on in arrival order, until one of them still has to wait. */
  resume(): void {
    for (const held of this.#held) {
      const isAdmitted = this.#admits(held.copy);
      if (!isAdmitted && !this.#cannotFit(held.copy)) break;
      this.#remove(held);
      if (!isAdmitted) this.#refuse(held.original);
      else if (held.original.isWithdrawn === true) this.#refuse(held.original, 'the caller withdrew the proposal');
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
      this.resume(); // try once more, which also brings the reason for a refusal up to date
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
    assert(this.#held.has(held), 'a held proposal is released only once');
    held.cancelTimeout();
    this.#held.delete(held);
    this.#heldBytes -= bytesOf(held.copy);
    assert(this.#held.size > 0 || this.#heldBytes === 0, 'no bytes are counted when no proposal is held');
  }

  #refuse(proposal: Proposal, why = this.#why): void {
    this.#parts.outcomes.fail(proposal, new ScriptoriumError('OVERLOADED', `${why}; slow down and retry`));
  }
}

const bytesOf = ({ bytes, outOfLineValue }: Proposal): number => bytes + (outOfLineValue?.length ?? 0);

/** Copies a proposal with its bytes, because the caller may reuse their memory once `propose` has returned. */
function copyOf(proposal: Proposal): Proposal {
  const writer = new EntryWriter(proposal.bytes);
  proposal.write(writer);
  const { count, section } = writer.take();
  const { outOfLineValue } = proposal;
  return {
    count,
    bytes: section.length,
    evenIfFull: proposal.evenIfFull,
    outOfLineValue: outOfLineValue && Buffer.from(outOfLineValue),
    timeoutMillis: 0,
    write: (target) => target.appendSection(section, count),
    settle: (settlement) => proposal.settle(settlement),
  };
}
