/**
 * Decides when replies of the leader's Redis server may go to clients. A round takes all replies that have come, and then asks
 * the server where its stream of effects ends: all that these replies show or acknowledge lies before that offset. They are
 * released when the effects up to there are committed, and the worker is known to have led after they came.
 */
import type { Clock } from '../../base/clock.ts';
import type { Repair } from './exactness/repair.ts';
import { replicationEntries } from './replication/entries.ts';

/** Rounds that wait for their commit at a time. Further replies are collected for the next round. */
const MAX_ROUNDS = 2;
/** When so many bytes of effects are not committed, clients should wait. */
const CROWDED_BYTES = 32 * 1024 * 1024;
/** Small scripts can have huge effects. Beyond this, the server is given up. It is more than the largest request to Redis. */
const MAX_UNCOMMITTED_BYTES = 1280 * 1024 * 1024;
/** Pause before an entry is offered again to a log that had no room. */
const RETRY_MILLIS = 2;
/** A server sends this to its replicas every ten seconds. Alone, it is not worth an entry. */
const HEARTBEAT = Buffer.from('*1\r\n$4\r\nping\r\n');

export interface CommitBarrierOptions {
  readonly clock: Pick<Clock, 'soon' | 'setTimer'>;
  /** The offset at which the stream of effects begins. */
  readonly offset: number;
  /** The entry that comes before all effects. */
  readonly firstEntry: Uint8Array;
  /** Asks the server for the offset at which its stream ends now. That is never inside a command or a transaction. */
  askOffset(): Promise<number>;
  /** Completes effects that are inexact. What it adds is committed with them. */
  readonly repair?: Pick<Repair, 'catchUp' | 'see' | 'isDue' | 'run'>;
  /** Returns false if the log has no room now. */
  append(entry: Uint8Array): boolean;
  /** The same for a state hash. */
  appendStateHash(hashes: Uint8Array): boolean;
  /** Resolves if no other worker had begun to lead before the call. */
  confirm(): Promise<void>;
  /** Called when the effects up to `offset` are committed. */
  committed(offset: number): void;
  /** Called when replies were dropped, because `confirm` has failed. Their connections must be closed at once. */
  dropped(): void;
  failed(error: unknown): void;
}

/** A round that ends where the state was copied or digested. */
export interface Mark {
  /** Resolves with an offset that is not below `min`; with null if it has failed. */
  make(min: number): Promise<Marked | null>;
  /** Called at the moment when the effects up to this offset are committed, and no later ones. */
  reached(): void;
}

interface Marked {
  readonly offset: number;
  /** Gives the hashes for a state hash at the offset. Called when `repair` has seen the effects up to there. */
  readonly stateHash?: () => Uint8Array | null;
}

/** What is to be appended to the log: effects, or a state hash. */
type Entry = Uint8Array | { readonly hashes: Uint8Array };

interface Round {
  readonly offset: number;
  readonly releases: readonly (() => void)[];
  readonly mark: Mark | null;
  uncommittedEntries: number;
  /** Whether the worker is known to have led after the replies came. The commit of an entry shows that too. */
  isConfirmed: boolean;
}

export class CommitBarrier {
  readonly #options: CommitBarrierOptions;
  /** What waits for the next round. */
  #releases: (() => void)[] = [];
  readonly #marks: Mark[] = [];
  /** The effects from the offset `#cut` to `#received`. They belong to no round yet. */
  #effects: Buffer[] = [];
  #cut: number;
  #received: number;
  #committed: number;
  #moreReceived: (() => void) | null = null;
  #isAsking = false;
  #unsent: Entry[];
  #uncommitted: Round[];
  #unreleased: Round[] = [];
  #cancelRetry: (() => void) | null = null;
  #isOver = false;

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

  /** Calls `release` when all that the server has done so far is committed; in the order of the calls, or never. */
  after(release: () => void): void {
    this.#releases.push(release);
    this.#askSoon();
  }

  mark(mark: Mark): void {
    this.#marks.push(mark);
    this.#askSoon();
  }

  /** Takes the next bytes of the stream of effects. */
  receive(bytes: Buffer): void {
    if (this.#received - this.#committed > MAX_UNCOMMITTED_BYTES) {
      this.#options.failed(new Error(`more than ${MAX_UNCOMMITTED_BYTES} bytes of effects are not committed`));
      return;
    }
    this.#effects.push(bytes);
    this.#received += bytes.length;
    this.#moreReceived?.();
    this.#askSoon();
  }

  /** Notes that the oldest entry or state hash that was appended is committed. */
  entryCommitted(): void {
    (this.#uncommitted[0] as Round).uncommittedEntries -= 1;
    this.#send();
    this.#settle();
  }

  /** Nothing is appended or released from now on. */
  end(): void {
    this.#isOver = true;
    this.#cancelRetry?.();
  }

  #askSoon(): void {
    if (this.#isAsking || this.#isOver || this.#uncommitted.length + this.#unreleased.length >= MAX_ROUNDS) return;
    if (this.#releases.length === 0 && this.#received === this.#cut && this.#marks.length === 0) return;
    this.#isAsking = true;
    this.#options.clock.soon(() => void this.#ask().catch(this.#options.failed));
  }

  async #ask(): Promise<void> {
    if (this.#isOver) return;
    const releases = this.#releases;
    const mark = this.#marks.shift() ?? null;
    this.#releases = [];
    // The replies get a round of their own. The server may hand out a copy that it began before they came.
    const marked = mark === null ? null : await mark.make(this.#cut);
    if (marked !== null) await this.#begin(marked.offset, [], mark, marked.stateHash);
    await this.#begin(await this.#options.askOffset(), releases, null);
    this.#isAsking = false;
    this.#askSoon();
  }

  async #begin(
    end: number,
    releases: Round['releases'],
    mark: Mark | null,
    stateHash?: Marked['stateHash'],
  ): Promise<void> {
    const { repair, askOffset } = this.#options;
    let effects = await this.#effectsUpTo(end);
    if (mark === null && repair?.isDue === true && !this.#isOver) {
      await repair.run().catch((error: unknown) => (this.#isOver ? null : Promise.reject(error)));
      if (this.#isOver) return;
      effects = effects.concat(await this.#effectsUpTo(await askOffset()));
    }
    if (this.#isOver) return;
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

  async #effectsUpTo(offset: number): Promise<Buffer[]> {
    if (!(offset >= this.#cut)) throw new Error(`the stream of effects ends at ${offset}, before ${this.#cut}`);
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
      if (this.#isOver) return;
      this.#options.dropped();
      confirmed();
    });
  }

  #send(): void {
    while (!this.#isOver && this.#unsent.length > 0) {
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

  #settle(): void {
    while (!this.#isOver && this.#uncommitted[0]?.uncommittedEntries === 0) {
      const round = this.#uncommitted.shift() as Round;
      this.#committed = round.offset;
      this.#options.committed(round.offset);
      round.mark?.reached();
      this.#unreleased.push(round);
    }
    while (!this.#isOver && this.#unreleased[0]?.isConfirmed === true)
      for (const release of (this.#unreleased.shift() as Round).releases) release();
    this.#askSoon();
  }
}
