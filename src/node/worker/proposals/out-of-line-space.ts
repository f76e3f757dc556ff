/**
 * Credit-based flow control for out-of-line values. No snapshot frees their space. If they filled the disks, the log could not even take the
 * command that deletes some. So a leader admits only as many bytes as a quorum of scribes has said that it has room for.
 */
import { systemClock } from '../../../base/clock.ts';
import type { BlobHolder } from '../../../net/rpc/blobs.ts';
import { ask } from '../../../net/rpc/peers.ts';

/** While out-of-line values come, each scribe is asked after this time, and when half of its credit is used. Others may fill its disk too. */
const ASK_MILLIS = 250;
/** An out-of-line value takes this much more than its length at most: it is filled up, and so are the journal's blocks. */
const OVERHEAD_BYTES = 12 * 1024;

interface Credit {
  /** In terms of `#admittedBytes`. */
  limit: number;
  renewAt: number;
  askedAt: number;
  isAsking: boolean;
  /** The last answer. */
  spaceBytes?: number;
}

export interface OutOfLineSpaceParts {
  voters(): { readonly scribes: readonly BlobHolder[]; readonly quorum: number };
  /** Bytes that were admitted, and may not be on the disks yet. */
  pendingBytes(): number;
  /** There may be room for an out-of-line value that was refused. */
  changed(): void;
  /** A scribe has too little room. A snapshot may make some. */
  short(): void;
}

export class OutOfLineSpace {
  readonly #parts: OutOfLineSpaceParts;
  readonly #credits = new WeakMap<BlobHolder, Credit>();
  #admittedBytes = 0;
  #cancelRetry: (() => void) | null = null;

  constructor(parts: OutOfLineSpaceParts) {
    this.#parts = parts;
  }

  /** Null if an out-of-line value of this length may enter the log now; else why not. */
  admit(length: number): string | null {
    const bytes = length + OVERHEAD_BYTES;
    const { scribes, quorum } = this.#parts.voters();
    const limits = scribes.map((scribe) => this.#renewed(scribe, bytes).limit);
    if (limits.filter((limit) => this.#admittedBytes + bytes <= limit).length >= quorum) {
      this.#admittedBytes += bytes;
      return null;
    }
    this.#cancelRetry ??= systemClock.setTimer(ASK_MILLIS, () => {
      this.#cancelRetry = null;
      this.#parts.changed();
    });
    return `too few scribes have said that they have room for ${length} more bytes (delete data, or enlarge their disks)`;
  }

  /** Whether the scribes have said that this does not fit. Otherwise an out-of-line value only waits for their answers. */
  isFullFor(length: number): boolean {
    const { scribes, quorum } = this.#parts.voters();
    const mayFit = (scribe: BlobHolder) =>
      (this.#credits.get(scribe)?.spaceBytes ?? Infinity) >= length + OVERHEAD_BYTES;
    return scribes.filter(mayFit).length < quorum;
  }

  /** So that the first out-of-line value need not wait. */
  prepare(): void {
    for (const scribe of this.#parts.voters().scribes) this.#renewed(scribe, 0);
  }

  stop(): void {
    this.#cancelRetry?.();
    this.#cancelRetry = () => {};
  }

  #renewed(scribe: BlobHolder, bytes: number): Credit {
    const credit: Credit = this.#credits.get(scribe) ?? { limit: 0, renewAt: 0, askedAt: -Infinity, isAsking: false };
    const now = systemClock.now();
    const admitted = this.#admittedBytes;
    if (credit.isAsking || (now - credit.askedAt < ASK_MILLIS && admitted <= credit.renewAt)) return credit;
    this.#credits.set(scribe, Object.assign(credit, { askedAt: now, renewAt: Infinity, isAsking: true }));
    const stored = admitted - this.#parts.pendingBytes();
    void ask(scribe, { kind: 'askSpace', bytes }, 'space')
      .then((space) => {
        credit.spaceBytes = space.bytes;
        credit.limit = stored + space.bytes;
        if (space.bytes > 0) credit.renewAt = admitted + space.bytes / 2;
        if (space.bytes < bytes) this.#parts.short();
        this.#parts.changed();
      })
      .catch(() => {})
      .finally(() => (credit.isAsking = false));
    return credit;
  }
}
