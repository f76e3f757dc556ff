/**
 * Holds back the replies of the leader's Redis server until the writes that they depend on are committed.
 *
 * Redis executes a command at once, and only then reports its changes (its "effects") in the replication stream. A
 * reply sent right away could acknowledge or show a write that a failover then loses. So the leader's worker passes all
 * replies and the replication stream through this barrier, which works in rounds:
 *
 * 1. A round takes all replies that have arrived.
 * 2. It asks the server for the byte offset at which the replication stream now ends. Every write that these replies
 * show or acknowledge lies before that offset.
 * 3. It appends the effects up to that offset to the log.
 * 4. It releases the replies when those entries are committed. A round without effects instead confirms that this
 * worker is still the leader, so that reads are never stale.
 */
import type { Clock } from 'scriptorium/service';
import type { Repair } from './exactness/repair.ts';
import { replicationEntries } from './replication/entries.ts';

/** The most rounds that may wait for their commit at a time. Further replies are collected for the next round. */
const MAX_ROUNDS = 2;
/** When more bytes of effects than this are uncommitted, the connections stop reading requests. */
const CROWDED_BYTES = 32 * 1024 * 1024;
/**
 * With more uncommitted bytes of effects than this, the worker abandons the Redis server. CROWDED_BYTES alone is no
 * bound, because one small script can have huge effects. The value exceeds the largest request that Redis accepts.
 */
const MAX_UNCOMMITTED_BYTES = 1280 * 1024 * 1024;
/** Pause before an entry is offered again to a log that had no room. */
const RETRY_MILLIS = 2;
/**
 * The PING that a Redis server sends to its replicas every ten seconds. If it is the only effect of a round, it is not
 * appended to the log.
 */
const HEARTBEAT = Buffer.from('*1\r\n$4\r\nping\r\n');

export interface CommitBarrierOptions {
  readonly clock: Pick<Clock, 'soon' | 'setTimer'>;
  /** The offset in the replication stream at which this leader's effects begin. */
  readonly offset: number;
  /** An entry to append before all effects. */
  readonly firstEntry: Uint8Array;
  /**
   * Asks the server for the offset at which its stream ends now. That offset is never inside a command or a
   * transaction.
   */
  askOffset(): Promise<number>;
  /**
   * For a few Redis commands, replaying the effects does not reproduce the data. A repair makes the server write the
   * affected data again (exactness/repair.ts). The repair's effects are committed in the same round as the command's.
   */
  readonly repair?: Pick<Repair, 'catchUp' | 'see' | 'isDue' | 'run'>;
  /** Appends an entry to the log. Returns false if the log has no room now. */
  append(entry: Uint8Array): boolean;
  /** Appends a state hash to the log. Returns false if the log has no room now. */
  appendStateHash(hashes: Uint8Array): boolean;
  /** Confirms leadership: resolves if no other worker had begun to lead before this call. */
  confirm(): Promise<void>;
  /** Called when the effects up to `offset` are committed. */
  committed(offset: number): void;
  /**
   * Called when `confirm` has failed. It must close all client connections before it returns, because the barrier then
   * releases the held replies, and they must not reach the clients.
   */
  dropped(): void;
  failed(error: unknown): void;
}

/**
 * A request to copy or hash the server's state. The barrier ends a round exactly at that state's offset in the
 * replication stream. The copy or hash therefore corresponds to a known place in the log.
 */
export interface Mark {
  /**
   * Copies or hashes the server's state. Resolves with the offset in the replication stream that this state corresponds
   * to, or with null on failure.
   * @param min The lowest acceptable offset. The effects before it already belong to earlier rounds.
   */
  make(min: number): Promise<Marked | null>;
  /** Called when the effects up to the mark's offset are committed, before any later effect is committed. */
  reached(): void;
}

interface Marked {
  readonly offset: number;
  /**
   * Returns the state hash to log at `offset`, or null if there is nothing to log. The barrier first passes the effects
   * up to `offset` to `repair.see`, so that the hash can leave out the keys that await a repair.
   */
  readonly stateHash?: () => Uint8Array | null;
}

/** An item to append to the log: an entry with effects, or a state hash. */
type Entry = Uint8Array | { readonly hashes: Uint8Array };

interface Round {
  readonly offset: number;
  readonly releases: readonly (() => void)[];
  readonly mark: Mark | null;
  uncommittedEntries: number;
  /**
   * Whether the worker is known to have still been the leader after the replies arrived. A round with entries starts as
   * confirmed, because committing those entries proves leadership.
   */
  isConfirmed: boolean;
}

export class CommitBarrier {
  readonly #options: CommitBarrierOptions;
  /** The callbacks that release replies, collected for the next round. */
  #releases: (() => void)[] = [];
  readonly #marks: Mark[] = [];
  /** The effects that belong to no round yet. They begin at the offset `#cut`, and end at the offset `#received`. */
  #effects: Buffer[] = [];
  #cut: number;
  #received: number;
  #committed: number;
  /** Wakes `#effectsUpTo`, which waits for more of the replication stream. */
  #moreReceived: (() => void) | null = null;
  #isAsking = false;
  #unsent: Entry[];
  #uncommitted: Round[];
  #unreleased: Round[] = [];
  #cancelRetry: (() => void) | null = null;
  #hasEnded = false;

  constructor(options: CommitBarrierOptions) {
    const { offset, firstEntry } = options;
    this.#options = options;
    this.#cut = offset;
    this.#received = offset;
    this.#committed = offset;
    this.#unsent = [firstEntry];
    this.#uncommitted = [{ offset, releases: [], mark: null, uncommittedEntries: 1, isConfirmed: true }];
    this.#send();
  }

  /** The offset up to which effects are committed. */
  get committedOffset(): number {
    return this.#committed;
  }

  get isCrowded(): boolean {
    return this.#received - this.#committed > CROWDED_BYTES;
  }

  /**
   * Calls `release` once everything that the server has executed so far is committed. Callbacks run in the order of
   * these calls, and never run after `end`.
   */
  after(release: () => void): void {
    this.#releases.push(release);
    this.#askSoon();
  }

  mark(mark: Mark): void {
    this.#marks.push(mark);
    this.#askSoon();
  }

  /** Takes the next bytes of the server's replication stream. */
  receive(bytes: Buffer): void {
    if (this.#received - this.#committed > MAX_UNCOMMITTED_BYTES) {
      this.#options.failed(new Error(`Redis has more than ${MAX_UNCOMMITTED_BYTES} bytes of uncommitted effects`));
      return;
    }
    this.#effects.push(bytes);
    this.#received += bytes.length;
    this.#moreReceived?.();
    this.#askSoon();
  }

  /** Notes that the oldest uncommitted entry or state hash of this barrier is now committed. */
  entryCommitted(): void {
    (this.#uncommitted[0] as Round).uncommittedEntries -= 1;
    this.#send();
    this.#settle();
  }

  /** Stops the barrier. Nothing is appended or released from now on. */
  end(): void {
    this.#hasEnded = true;
    this.#cancelRetry?.();
  }

  /** Schedules the next round, if there is work for one and not too many rounds are in flight. */
  #askSoon(): void {
    if (this.#isAsking || this.#hasEnded || this.#uncommitted.length + this.#unreleased.length >= MAX_ROUNDS) return;
    if (this.#releases.length === 0 && this.#received === this.#cut && this.#marks.length === 0) return;
    this.#isAsking = true;
    this.#options.clock.soon(() => void this.#ask().catch(this.#options.failed));
  }

  async #ask(): Promise<void> {
    if (this.#hasEnded) return;
    const releases = this.#releases;
    const mark = this.#marks.shift() ?? null;
    this.#releases = [];
    // A mark gets a separate round without replies. The server may hand out a copy that it began before these replies
    // arrived. The replies may therefore depend on writes beyond `marked.offset`, and must wait for the next round.
    const marked = mark === null ? null : await mark.make(this.#cut);
    if (marked !== null) await this.#begin(marked.offset, [], mark, marked.stateHash);
    await this.#begin(await this.#options.askOffset(), releases, null);
    this.#isAsking = false;
    this.#askSoon();
  }

  /**
   * Starts a round with the effects up to offset `end`. If a repair is due and the round is not for a mark, runs the
   * repair and adds its effects to the round.
   */
  async #begin(
    end: number,
    releases: Round['releases'],
    mark: Mark | null,
    stateHash?: Marked['stateHash'],
  ): Promise<void> {
    const { repair, askOffset } = this.#options;
    let effects = await this.#effectsUpTo(end);
    if (mark === null && repair?.isDue === true && !this.#hasEnded) {
      await repair.run().catch((error: unknown) => (this.#hasEnded ? null : Promise.reject(error)));
      if (this.#hasEnded) return;
      effects = effects.concat(await this.#effectsUpTo(await askOffset()));
    }
    if (this.#hasEnded) return;
    const offset = this.#cut;
    const entries: Entry[] =
      effects.length === 1 && HEARTBEAT.equals(effects[0] as Buffer) ? [] : replicationEntries(effects);
    const hashes = stateHash?.() ?? null;
    if (hashes !== null) entries.push({ hashes });
    const isConfirmed = entries.length > 0 || releases.length === 0;
    const round = { offset, releases, mark, uncommittedEntries: entries.length, isConfirmed };
    this.#uncommitted.push(round);
    for (const entry of entries) this.#unsent.push(entry);
    if (!isConfirmed) this.#confirm(round);
    this.#send();
    this.#settle();
  }

  /** Waits until the replication stream has arrived up to `offset`, and takes the effects up to there. */
  async #effectsUpTo(offset: number): Promise<Buffer[]> {
    if (!(offset >= this.#cut))
      throw new Error(`Redis reports replication offset ${offset}, but its stream has already reached ${this.#cut}`);
    while (this.#received < offset) {
      await new Promise<void>((resolve) => {
        this.#moreReceived = resolve;
      });
    }
    const catchingUp = this.#options.repair?.catchUp();
    if (catchingUp) await catchingUp;
    const effects = this.#take(offset - this.#cut);
    this.#options.repair?.see(effects);
    return effects;
  }

  #take(bytes: number): Buffer[] {
    this.#cut += bytes;
    let whole = 0;
    let left = bytes;
    while (left > 0 && (this.#effects[whole] as Buffer).length <= left)
      left -= (this.#effects[whole++] as Buffer).length;
    const taken = this.#effects.splice(0, whole);
    if (left === 0) return taken;
    const divided = this.#effects[0] as Buffer;
    this.#effects[0] = divided.subarray(left);
    return [...taken, divided.subarray(0, left)];
  }

  #confirm(round: Round): void {
    const confirmed = (): void => {
      round.isConfirmed = true;
      this.#settle();
    };
    this.#options.confirm().then(confirmed, () => {
      if (this.#hasEnded) return;
      this.#options.dropped();
      confirmed();
    });
  }

  #send(): void {
    while (!this.#hasEnded && this.#unsent.length > 0) {
      const entry = this.#unsent[0] as Entry;
      if ('hashes' in entry ? this.#options.appendStateHash(entry.hashes) : this.#options.append(entry))
        this.#unsent.shift();
      else {
        this.#cancelRetry ??= this.#options.clock.setTimer(RETRY_MILLIS, () => {
          this.#cancelRetry = null;
          this.#send();
        });
        return;
      }
    }
  }

  /** Reports the rounds that are now committed, and releases the replies of those that are also confirmed, in order. */
  #settle(): void {
    while (!this.#hasEnded && this.#uncommitted[0]?.uncommittedEntries === 0) {
      const round = this.#uncommitted.shift() as Round;
      this.#committed = round.offset;
      this.#options.committed(round.offset);
      round.mark?.reached();
      this.#unreleased.push(round);
    }
    while (!this.#hasEnded && this.#unreleased[0]?.isConfirmed === true)
      for (const release of (this.#unreleased.shift() as Round).releases) release();
    this.#askSoon();
  }
}
