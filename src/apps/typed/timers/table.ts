/** The timers of a typed state machine. They are part of its state: only log entries change them. */
import { ByteReader, ByteWriter } from '../../../service.ts';
import { FIRED, HEAD, TIMER } from './format.ts';
import { type QueuedTimer, type Timer, TimerQueue } from './queue.ts';
import type { TimerFigures } from './status.ts';

/** All that an entry fires shares the time limit of one command. */
export const MAX_FIRED_PER_ENTRY = 100;
const MAX_DELAY_MILLIS = 100 * 366 * 24 * 3_600_000;
const MAX_ID_LENGTH = 1024;
const MAX_MESSAGE_LENGTH = 500;
const PIECE_BYTES = 256 * 1024;

export class TimerTable {
  readonly #queue = new TimerQueue();
  readonly #byId = new Map<string, QueuedTimer>();
  #set = 0;
  #failed = 0;
  /** So many of the next timers fire one to an entry, because an entry that fired several had to be skipped. */
  #suspects = 0;
  /** Not part of the state: versions of Node.js word their errors differently. */
  #lastFailure: string | null = null;
  /** Of the hashes of all pending timers. */
  #sum = 0;
  /**
   * What the running command has set, or cancelled (null), by id or else by sequence. Only `commit` touches the queue, which
   * a stack that overflows within the command could leave half sorted.
   */
  readonly #changes = new Map<string | number, QueuedTimer | null>();
  #setByCommand = 0;

  get failed(): number {
    return this.#failed;
  }

  get figures(): TimerFigures {
    const nextMillis = this.#queue.first?.dueMillis ?? null;
    return { pending: this.#queue.size, nextMillis, failed: this.#failed, lastFailure: this.#lastFailure };
  }

  /** Replaces a pending timer with the same id. A delay below 0 counts as 0, so that `deadline - now` is always right. */
  after(nowMillis: number, millis: number, command: string, input: Uint8Array, id?: string): void {
    if (typeof millis !== 'number' || !(Math.abs(millis) <= MAX_DELAY_MILLIS))
      throw new RangeError(`the delay of a timer is ${String(millis)}; give milliseconds, for up to 100 years`);
    if (id !== undefined) this.cancel(id);
    const dueMillis = nowMillis + Math.max(0, Math.ceil(millis));
    const sequence = this.#set + this.#setByCommand++;
    this.#changes.set(id ?? sequence, queued({ id: id ?? null, dueMillis, sequence, command, input }));
  }

  /** Returns whether such a timer was pending. */
  cancel(id: string): boolean {
    if (typeof id !== 'string' || id.length > MAX_ID_LENGTH)
      throw new TypeError(`the id of a timer must be a string of up to ${MAX_ID_LENGTH} characters`);
    const wasPending = this.#changes.has(id) ? this.#changes.get(id) !== null : this.#byId.has(id);
    if (wasPending) this.#changes.set(id, null);
    return wasPending;
  }

  /** Every command ends with this or `rollBack`. */
  commit(): void {
    if (this.#changes.size === 0) return;
    for (const [key, timer] of this.#changes) {
      const replaced = typeof key === 'string' ? this.#byId.get(key) : undefined;
      if (replaced !== undefined) this.#remove(replaced);
      if (timer !== null) this.#add(timer);
    }
    this.#set += this.#setByCommand;
    this.rollBack();
  }

  rollBack(): void {
    this.#changes.clear();
    this.#setByCommand = 0;
  }

  /**
   * Called before the commands of an entry. `run` runs a timer's command, and throws what that throws; the timer is gone
   * either way. Timers that are set meanwhile wait for the next entry, so a chain without delays keeps nobody waiting.
   */
  fireDue(nowMillis: number, run: (timer: Timer) => void, failed: (timer: Timer, error: unknown) => void): void {
    const setBefore = this.#set;
    for (let left = this.#suspects > 0 ? 1 : MAX_FIRED_PER_ENTRY; left > 0; left--) {
      const timer = this.#queue.first;
      if (timer === undefined || timer.dueMillis > nowMillis || timer.sequence >= setBefore) return;
      this.#remove(timer);
      if (this.#suspects > 0) this.#suspects--;
      try {
        run(timer);
        this.commit();
      } catch (error) {
        this.rollBack();
        this.#failed++;
        const why = error instanceof Error ? error.message : 'it threw something that is no Error';
        this.#lastFailure = `${timer.command}: ${why}`.slice(0, MAX_MESSAGE_LENGTH);
        failed(timer, error);
      }
    }
  }

  /** In the order in which they fire. */
  pending(): readonly Timer[] {
    return this.#queue.sorted();
  }

  /**
   * Called for an entry that has ended the state machine, and was skipped. If a timer did that, it would do it again in every
   * later entry. So the due ones now fire one by one, and one whose entry is skipped too has failed.
   */
  skipped(nowMillis: number, failed: (timer: Timer, error: unknown) => void): void {
    if (this.#suspects > 0) this.fireDue(nowMillis, giveUp, failed);
    else this.#suspects = Math.min(MAX_FIRED_PER_ENTRY, this.#queue.countDue(nowMillis));
  }

  /** The result of a `FIRE_TIMERS` command. */
  fired(nowMillis: number): Uint8Array {
    return FIRED.encode({ nowMillis, nextMillis: this.#queue.first?.dueMillis ?? null });
  }

  /** 8 characters. */
  digest(): string {
    return ([this.#set, this.#failed, this.#suspects].reduce(mix, this.#sum) >>> 0).toString(16).padStart(8, '0');
  }

  *snapshot(): Generator<Uint8Array, void> {
    yield HEAD.encode({ set: this.#set, failed: this.#failed, pending: this.#queue.size, suspects: this.#suspects });
    let writer = new ByteWriter(1024);
    for (const timer of this.#queue.sorted()) {
      TIMER.write(writer, timer);
      if (writer.length < PIECE_BYTES) continue;
      yield writer.written();
      writer = new ByteWriter(1024);
    }
    if (writer.length > 0) yield writer.written();
  }

  /** Takes from `pieces` only those that `snapshot` has yielded. */
  restore(pieces: Iterator<Uint8Array>): void {
    const next = (): Uint8Array => {
      const { done, value } = pieces.next();
      if (done === true) throw new Error('the snapshot ends within its timers');
      return value;
    };
    const { set, failed, pending, suspects } = HEAD.decode(next());
    [this.#set, this.#failed, this.#suspects] = [set, failed, suspects];
    while (this.#queue.size < pending)
      for (const reader = new ByteReader(next()); !reader.isAtEnd; ) this.#add(queued(TIMER.read(reader)));
  }

  #add(timer: QueuedTimer): void {
    this.#queue.add(timer);
    if (timer.id !== null) this.#byId.set(timer.id, timer);
    this.#sum = (this.#sum + hashOf(timer)) | 0;
  }

  #remove(timer: QueuedTimer): void {
    this.#queue.remove(timer);
    if (timer.id !== null) this.#byId.delete(timer.id);
    this.#sum = (this.#sum - hashOf(timer)) | 0;
  }
}

function giveUp(): never {
  throw new Error('it ended the state machine, and an operator had it skipped');
}

/** Copies the input, which may be a view of a large or reused buffer. */
const queued = ({ id, dueMillis, sequence, command, input }: Timer): QueuedTimer => ({
  id,
  dueMillis,
  sequence,
  command,
  input: new Uint8Array(input),
  position: 0,
});

/** A step of FNV-1a, with the high bits folded back in because hashes are added up. */
function mix(hash: number, value: number): number {
  const product = Math.imul(hash ^ value, 0x0100_0193);
  return product ^ (product >>> 15);
}

function hashOf({ id, dueMillis, sequence, command, input }: Timer): number {
  let hash = mix(mix(mix(0x811c_9dc5, dueMillis), dueMillis / 2 ** 32), sequence);
  for (const text of [command, id ?? '']) {
    hash = mix(hash, text.length);
    for (let at = 0; at < text.length; at++) hash = mix(hash, text.charCodeAt(at));
  }
  for (const byte of input) hash = mix(hash, byte);
  return hash;
}
