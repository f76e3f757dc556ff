/**
 * Keeps out-of-line values from filling the scribes' disks. A snapshot does not free the space of these values. And
 * once the disks are full, even a command that deletes values cannot be logged. So the leader uses credit-based flow
 * control: it asks each scribe for its free space, which becomes that scribe's "credit". It admits a value only if a
 * quorum of scribes has enough credit left.
 */
import { systemClock } from '../../../base/clock.ts';
import type { BlobHolder } from '../../../net/rpc/blobs.ts';
import { ask } from '../../../net/rpc/peers.ts';

/**
 * While values arrive, a scribe is asked again after this time, because other data may fill its disk too. It is asked
 * sooner if half of its credit is used.
 */
const ASK_MILLIS = 250;
/** For this long, the credits are not looked at again, unless they run low or a scribe answers. */
const TRUSTED_MILLIS = 50;
/** The most disk space that a value needs in addition to its length, due to padding of the value and of blocks. */
const OVERHEAD_BYTES = 12 * 1024;

/**
 * One scribe's credit. `limit` and `renewAt` are compared with `#admittedBytes`, the running total of the bytes of all
 * admitted values.
 */
interface Credit {
  /** The scribe has room until the running total reaches this value. */
  limit: number;
  /** The scribe is asked again when the running total exceeds this value. */
  renewAt: number;
  /** When the scribe was last asked, on the monotonic clock. */
  askedAt: number;
  isAsking: boolean;
  /** The free space in the scribe's last answer; absent before its first answer. */
  spaceBytes?: number;
}

export interface OutOfLineSpaceParts {
  voters(): { readonly scribes: readonly BlobHolder[]; readonly quorum: number };
  /** Bytes that were admitted, and may not be on the disks yet. */
  pendingBytes(): number;
  /** Called when there may be room now for a value that `admit` has refused. */
  changed(): void;
  /** Called when a scribe has too little room. A snapshot may free space, by letting the scribe drop log entries. */
  short(): void;
}

export class OutOfLineSpace {
  readonly #parts: OutOfLineSpaceParts;
  readonly #credits = new WeakMap<BlobHolder, Credit>();
  #admittedBytes = 0;
  /** Values pass without a look at each scribe's credit, up to this running total and this time. */
  #trusted = { bytes: 0, until: 0 };
  #cancelRetry: (() => void) | null = null;

  constructor(parts: OutOfLineSpaceParts) {
    this.#parts = parts;
  }

  /** Takes credit for a value of this length and returns null. If there is too little credit, returns the reason. */
  admit(length: number): string | null {
    const bytes = length + OVERHEAD_BYTES;
    const total = this.#admittedBytes + bytes;
    if ((total <= this.#trusted.bytes && systemClock.now() < this.#trusted.until) || total <= this.#limitFor(bytes)) {
      this.#admittedBytes = total;
      return null;
    }
    this.#cancelRetry ??= systemClock.setTimer(ASK_MILLIS, () => {
      this.#cancelRetry = null;
      this.#parts.changed();
    });
    return `too few scribes have reported room for ${length} more bytes (delete data, or enlarge their disks)`;
  }

  /**
   * Whether the scribes have reported too little room for a value of this length. If `admit` has refused the value and
   * this returns false, the disks are not known to be full: the value is only waiting for new credit.
   */
  isFullFor(length: number): boolean {
    const { scribes, quorum } = this.#parts.voters();
    const mayFit = (scribe: BlobHolder) =>
      (this.#credits.get(scribe)?.spaceBytes ?? Infinity) >= length + OVERHEAD_BYTES;
    return scribes.filter(mayFit).length < quorum;
  }

  /** Asks the scribes for credit in advance, so that the first out-of-line value need not wait. */
  prepare(): void {
    for (const scribe of this.#parts.voters().scribes) this.#renewed(scribe, 0);
  }

  stop(): void {
    this.#cancelRetry?.();
    this.#cancelRetry = () => {};
  }

  /** Returns the running total for which a quorum has room. `bytes` is the space that the next value needs. */
  #limitFor(bytes: number): number {
    const { scribes, quorum } = this.#parts.voters();
    const credits = scribes.map((scribe) => this.#renewed(scribe, bytes));
    const limit = credits.map((credit) => credit.limit).sort((one, other) => other - one)[quorum - 1] ?? 0;
    const renewAt = Math.min(...credits.map((credit) => credit.renewAt));
    this.#trusted = { bytes: Math.min(limit, renewAt), until: systemClock.now() + TRUSTED_MILLIS };
    return limit;
  }

  /**
   * Returns the scribe's current credit, and asks for new credit in the background if that is due. `bytes` is the
   * space that the next value needs.
   */
  #renewed(scribe: BlobHolder, bytes: number): Credit {
    const credit: Credit = this.#credits.get(scribe) ?? { limit: 0, renewAt: 0, askedAt: -Infinity, isAsking: false };
    const now = systemClock.now();
    const admitted = this.#admittedBytes;
    if (credit.isAsking || (now - credit.askedAt < ASK_MILLIS && admitted <= credit.renewAt)) return credit;
    this.#credits.set(scribe, Object.assign(credit, { askedAt: now, renewAt: Infinity, isAsking: true }));
    // The scribe's free space is counted from the bytes that are already stored. Pending bytes may still need room.
    const stored = admitted - this.#parts.pendingBytes();
    void ask(scribe, { kind: 'askSpace', bytes }, 'space')
      .then((space) => {
        this.#trusted.until = 0;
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
