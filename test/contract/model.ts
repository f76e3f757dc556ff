/**
 * The contract of `Log`, as a model and random calls. It knows no implementation, so the same calls and the same
 * expectations apply to a log on one disk and to a replicated log. It uses no timer, so it also runs in the simulator.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Log, LogAppendOptions, LogEntry } from '../../src/storage/log.ts';
import type { Random } from '../../src/tools/stress/random.ts';

const MEBIBYTE = 2 ** 20;
const TOO_LARGE = new Uint8Array(16 * MEBIBYTE + 1);

/** Is thrown if a log does not behave like the model. */
export class Breach extends Error {}

/** Entries are compared by these short texts, so that a failure is readable. */
const textOf = (bytes: Buffer): string =>
  `${bytes.length}:${bytes.toString('hex', 0, 4)}:${bytes.subarray(4).every((byte) => byte === bytes[4])}`;

/** Resolves with the result of a call, or with the code and outcome of its error. */
const outcomeOf = <Result>(call: Promise<Result>): Promise<Result | string> =>
  call.catch(({ code, outcome, message }) => (outcome === 'not-executed' ? code : `${code} ${outcome}: ${message}`));

function expect(call: string, actual: unknown, expected: unknown): void {
  if (!isDeepStrictEqual(actual, expected))
    throw new Breach(`${call} gives ${JSON.stringify(actual)}, and not ${JSON.stringify(expected)}`);
}

async function firstOf(entries: AsyncIterable<LogEntry>, count = Number.POSITIVE_INFINITY): Promise<string[]> {
  const texts: string[] = [];
  for await (const { index, bytes } of entries) if (texts.push(`${index} ${textOf(bytes)}`) >= count) break;
  return texts;
}

export async function* eachIn(batches: AsyncIterable<readonly LogEntry[]>): AsyncGenerator<LogEntry> {
  for await (const batch of batches) {
    expect('a batch is empty', batch.length === 0, false);
    yield* batch;
  }
}

export class Model {
  readonly #random: Random;
  readonly #maxEntryBytes: number;
  /** The text of every entry that was ever appended, at its index minus 1. */
  readonly #entries: string[] = [];
  #firstIndex = 1;
  /** The entries from this index on may still be stored for readers, even if a snapshot covers them. */
  #keptIndex = 1;
  #fence = 0;
  /** A fence that the log had before, or a wrong one. */
  #staleFence = 2 ** 53 - 1;
  #snapshot: { readonly pieces: readonly string[]; readonly byteLength: number } | null = null;
  #lastSerial = 0;

  constructor(random: Random, maxEntryBytes = MEBIBYTE) {
    this.#random = random;
    this.#maxEntryBytes = maxEntryBytes;
  }

  /** Makes `count` random calls or bursts of calls. `log` must have had no other calls than those of this model. */
  async exercise(log: Log, count: number): Promise<void> {
    const often = [this.#burst, this.#burst, this.#burst, this.#read, this.#read, this.#get];
    const steps = [
      ...often,
      ...often,
      this.#follow,
      this.#truncate,
      this.#saveSnapshot,
      this.acquire,
      this.#race,
      this.#guess,
    ];
    for (let step = 0; step < count; step++) await this.#random.pick(steps).call(this, log);
    await this.verify(log);
  }

  /** Compares all that the log holds with the model. */
  async verify(log: Log): Promise<void> {
    const { firstIndex, lastIndex, fence } = await log.status();
    expect('status', [firstIndex, lastIndex, fence], [this.#firstIndex, this.#lastIndex, this.#fence]);
    expect('read', await firstOf(log.read()), this.#range(this.#firstIndex, this.#lastIndex));
    const snapshot = await log.loadSnapshot();
    const pieces: string[] = [];
    for await (const piece of snapshot ?? []) pieces.push(textOf(piece));
    expect(
      'loadSnapshot',
      snapshot && { index: snapshot.index, pieces, byteLength: snapshot.byteLength },
      this.#snapshot && { index: this.#firstIndex - 1, ...this.#snapshot },
    );
  }

  get #lastIndex(): number {
    return this.#entries.length;
  }

  #range(from: number, to: number): string[] {
    return this.#entries.slice(from - 1, to).map((text, offset) => `${from + offset} ${text}`);
  }

  /** Returns bytes that differ from all earlier ones, unless there are fewer than four. */
  #bytes(): Buffer {
    const random = this.#random;
    const most = random.chance(0.005) ? this.#maxEntryBytes : random.chance(0.1) ? 30_000 : 300;
    const bytes = Buffer.alloc(
      random.chance(0.05) ? random.pick([0, most]) : random.integer(0, most),
      ++this.#lastSerial,
    );
    if (bytes.length >= 4) bytes.writeUInt32BE(this.#lastSerial);
    return bytes;
  }

  /** Returns an index that is often at one of the log's ends, or just beyond it. */
  #index(): number {
    const near = (index: number): number => index + this.#random.integer(-2, 3);
    const inside = this.#random.integer(this.#firstIndex, this.#lastIndex + 1);
    return Math.max(1, this.#random.pick([near(this.#firstIndex), near(this.#lastIndex), inside, inside]));
  }

  /** Starts one append or batch, and overwrites its buffers at once. Returns its outcome, and its entries. */
  #append(log: Log, options: LogAppendOptions): { outcome: Promise<number | string>; texts: string[] } {
    const isBatch = this.#random.chance(0.2);
    const batch = Array.from({ length: isBatch ? this.#random.integer(1, 4) : 1 }, () => this.#bytes());
    const texts = batch.map(textOf);
    const outcome = outcomeOf(isBatch ? log.appendBatch(batch, options) : log.append(batch[0]!, options));
    for (const bytes of batch) bytes.fill(0xee);
    return { outcome, texts };
  }

  /** Starts an append that must be refused, and returns it with the code of its error. */
  #mistake(log: Log): [Promise<number>, string] {
    const fence = this.#fence;
    const bytes = Buffer.from('refused');
    return this.#random.pick<() => [Promise<number>, string]>([
      () => [log.append(bytes, { fence, at: this.#lastIndex + 1000 }), 'INDEX_TAKEN'],
      () => [log.append(bytes, { fence, signal: AbortSignal.abort() }), 'DEADLINE_BEFORE_SEND'],
      () => [log.append(bytes, { fence, at: 0 }), 'BAD_OPTION'],
      () => [log.append('text' as never, { fence }), 'BAD_OPTION'],
      () => [log.appendBatch([], { fence }), 'BAD_OPTION'],
      () => [log.append(TOO_LARGE, { fence }), 'TOO_LARGE'],
    ])();
  }

  /** Many appends that are not awaited. One of them may be refused, or come from a writer that was replaced. */
  async #burst(log: Log): Promise<void> {
    const random = this.#random;
    const count = random.chance(0.3) ? 1 : random.integer(2, 60);
    const mistakeAt = random.chance(0.25) ? random.integer(0, count) : count;
    const isChain = mistakeAt === count && random.chance(0.3);
    const outcomes: Promise<number | string>[] = [];
    const expected: (number | string)[] = [];
    for (let position = 0; position < count; position++) {
      if (position === mistakeAt) {
        const [call, code] = this.#mistake(log);
        outcomes.push(outcomeOf(call));
        expected.push(code);
      } else if (position < mistakeAt && random.chance(0.02)) {
        outcomes.push(this.#append(log, { fence: this.#staleFence }).outcome);
        expected.push('FENCED');
      } else {
        const at = this.#lastIndex + 1;
        const { outcome, texts } = this.#append(log, { fence: this.#fence, ...(isChain && { at }) });
        outcomes.push(outcome);
        expected.push(position < mistakeAt ? at : 'EARLIER_FAILED');
        if (position < mistakeAt) this.#entries.push(...texts);
      }
    }
    expect('a burst', await Promise.all(outcomes), expected);
    await log.drained();
    expect('needsDrain', log.needsDrain, false);
  }

  /** Several writers have read the log, and all append at its next index. */
  async #race(log: Log): Promise<void> {
    const at = this.#lastIndex + 1;
    const winner = this.#append(log, { fence: this.#fence, at });
    const lose = () =>
      log.append(Buffer.of(), { fence: this.#fence, at }).catch((error) => [error.code, error.nextIndex]);
    this.#entries.push(...winner.texts);
    const taken = ['INDEX_TAKEN', this.#lastIndex + 1];
    expect('a race', await Promise.all([winner.outcome, lose(), lose()]), [at, taken, taken]);
  }

  /** Writers guess the next index in one tick. Only an append that continues a refused append depends on that append. */
  async #guess(log: Log): Promise<void> {
    const random = this.#random;
    const outcomes: Promise<number | string>[] = [];
    const expected: (number | string)[] = [];
    /** The index that follows from the previous append, if that append is refused. */
    let behindRefused = 0;
    for (let left = random.integer(2, 10); left > 0; left--) {
      const nextIndex = this.#lastIndex + 1;
      const at = Math.max(1, random.pick([behindRefused, nextIndex, nextIndex + random.integer(-2, 3)]));
      const { outcome, texts } = this.#append(log, { fence: this.#fence, at });
      outcomes.push(outcome);
      if (at === behindRefused && at >= nextIndex) expected.push('EARLIER_FAILED');
      else expected.push(at === nextIndex ? at : 'INDEX_TAKEN');
      if (expected.at(-1) === at) this.#entries.push(...texts);
      behindRefused = expected.at(-1) === at ? 0 : at + texts.length;
    }
    expect('guessed indexes', await Promise.all(outcomes), expected);
  }

  async #get(log: Log): Promise<void> {
    const index = this.#index() - this.#random.integer(0, 2);
    const bytes = await log.get(index);
    if (bytes !== null && this.#mayBeKept(index))
      return expect(`get(${index})`, textOf(bytes), this.#entries[index - 1]);
    expect(`get(${index})`, bytes && textOf(bytes), (index >= this.#firstIndex && this.#entries[index - 1]) || null);
  }

  async #read(log: Log): Promise<void> {
    const random = this.#random;
    const reverse = random.chance(0.5);
    const options = {
      reverse,
      ...(random.chance(0.8) && { from: this.#index() }),
      ...(random.chance(0.7) && { limit: random.integer(1, 100) }),
    };
    const { from = reverse ? Number.POSITIVE_INFINITY : this.#firstIndex, limit } = options;
    const found = reverse
      ? this.#range(this.#firstIndex, Math.min(from, this.#lastIndex)).reverse()
      : this.#range(from, this.#lastIndex);
    const outcome = await outcomeOf(firstOf(random.chance(0.5) ? log.read(options) : eachIn(log.readBatches(options))));
    const isServed = reverse ? from > this.#lastIndex : this.#mayBeKept(from) && outcome !== 'RANGE_GONE';
    expect(
      `read(${JSON.stringify(options)})`,
      outcome,
      (isServed ? null : this.#refusalOfRead(from)) ?? found.slice(0, limit),
    );
  }

  #mayBeKept(index: number): boolean {
    return index >= this.#keptIndex && index < this.#firstIndex;
  }

  #refusalOfRead(from: number): string | null {
    if (from < this.#firstIndex) return 'RANGE_GONE';
    return from > this.#lastIndex + 1 ? 'BEYOND_TAIL' : null;
  }

  async #follow(log: Log): Promise<void> {
    const wanted = this.#index();
    const from = this.#mayBeKept(wanted) ? this.#firstIndex : wanted;
    const refusal = this.#refusalOfRead(from);
    const entries = this.#random.chance(0.5) ? log.follow({ from }) : eachIn(log.followBatches({ from }));
    const followed = outcomeOf(firstOf(entries, this.#lastIndex + 2 - from));
    if (refusal !== null) return expect(`follow from ${from}`, await followed, refusal);
    const bytes = this.#bytes();
    this.#entries.push(textOf(bytes));
    await log.append(bytes, { fence: this.#fence });
    expect(`follow from ${from}`, await followed, this.#range(from, this.#lastIndex));
    expect('an aborted follow', await firstOf(log.follow({ signal: AbortSignal.abort() })), []);
  }

  async acquire(log: Log): Promise<void> {
    const fence = await log.acquire();
    expect('a new fence is higher', fence > this.#fence, true);
    this.#staleFence = this.#random.pick([0, this.#fence]);
    this.#fence = fence;
  }

  #someFence(): number {
    return this.#random.chance(0.1) ? this.#staleFence : this.#fence;
  }

  async #truncate(log: Log): Promise<void> {
    const index = this.#index() - 1;
    const fence = this.#someFence();
    let expected: number | string = 0;
    if (fence !== this.#fence) expected = 'FENCED';
    else if (index > this.#lastIndex) expected = 'BEYOND_TAIL';
    else if (index >= this.#firstIndex && (this.#snapshot?.byteLength ?? 0) > 0) expected = 'BAD_OPTION';
    else this.#firstIndex = Math.max(this.#firstIndex, index + 1);
    if (expected === 0) this.#keptIndex = Math.max(this.#keptIndex, index + 1);
    expect(`truncatePrefix(${index})`, await outcomeOf(log.truncatePrefix(index, { fence })), expected);
  }

  async #saveSnapshot(log: Log): Promise<void> {
    const random = this.#random;
    const index = this.#index() - 1;
    const fence = this.#someFence();
    const pieces = Array.from({ length: random.pick([0, 0, 1, 5, 40]) }, () => this.#bytes());
    if (random.chance(0.05)) pieces.push(Buffer.alloc(this.#maxEntryBytes + 5, 7));
    const isBroken = random.chance(0.1);
    function* immutablePieces(): Generator<Buffer> {
      yield* pieces;
      if (isBroken) throw Object.assign(new Error('broken'), { code: 'BROKEN', outcome: 'not-executed' });
    }
    const isOlder = this.#snapshot !== null && index < this.#firstIndex - 1;
    const parts = pieces.flatMap((piece) =>
      piece.length > MEBIBYTE ? [piece.subarray(0, MEBIBYTE), piece.subarray(MEBIBYTE)] : [piece],
    );
    const refusal = fence === this.#fence ? (isOlder ? null : this.#refusalOfRead(index + 1)) : 'FENCED';
    // A snapshot that has two faults may report either.
    if (isBroken && refusal !== null) return;
    const saved = log.saveSnapshot(() => ({ index, pieces: immutablePieces(), immutable: true }), { fence });
    const expected = refusal ?? (isBroken && !isOlder ? 'BROKEN' : undefined);
    expect(`saveSnapshot at ${index}`, await outcomeOf(saved), expected);
    if (expected === undefined && !isOlder) {
      this.#snapshot = { pieces: parts.map(textOf), byteLength: parts.reduce((sum, { length }) => sum + length, 0) };
      this.#firstIndex = index + 1;
    }
    await this.verify(log);
  }
}
