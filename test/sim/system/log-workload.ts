/**
 * Writes, reads, follows, trims and deletes named logs in a simulated cluster, and checks each answer against a model.
 * A log has one writer, and the bytes of a record follow from its log and index, so the model is a few numbers.
 */
import type { ScriptoriumError } from '../../../src/index.ts';
import type { LogRecord, NamedLog, NamedLogs } from '../../../src/logs.ts';
import type { Random } from '../../../src/tools/stress/random.ts';
import { demand } from '../violation.ts';
import type { Cluster } from './cluster.ts';
import { Process } from './edges/process.ts';
import type { World } from './world.ts';

const RECOVERY_MILLIS = 90_000;
const MAX_RECORD_BYTES = 3000;
/** An append with such a record never goes to a tail. */
const OUT_OF_LINE_BYTES = 20_000;
const KEPT_BYTES = 30_000;
const KEPT_MILLIS = 5000;
/** The bytes that retention by size adds to the length of each record. */
const RECORD_OVERHEAD = 12;
const LOST = 'record-lost';

/** What a writer does besides appending. */
const HABITS = ['keeps', 'quiet', 'trims', 'deletes', 'bySize', 'byAge'] as const;
type Habit = (typeof HABITS)[number];

/** Text that is in every record of one log, which is never trimmed or deleted. */
export const KEPT_FOR_GOOD = 'keeps0-1#';

interface Model {
  readonly name: string;
  readonly hasOutOfLineValues: boolean;
  /** The last index that was sent. */
  sent: number;
  /** The last index that was acknowledged. */
  acknowledged: number;
  /** The last index that may have been trimmed. */
  mayBeGone: number;
  /** The last index that must have been trimmed. */
  gone: number;
  /** For a log that is kept by age: its batches that are too young to be dropped, and when each was first sent. */
  readonly young: { readonly lastIndex: number; readonly sentMillis: number }[];
  deletion: 'none' | 'sent' | 'acknowledged';
}

function recordOf({ name, hasOutOfLineValues }: Model, index: number): Buffer {
  const text = `${name}#${index};`;
  const bulk = hasOutOfLineValues && index % 4 === 0 ? OUT_OF_LINE_BYTES : 0;
  return Buffer.alloc(text.length + bulk + ((index * 7919) % MAX_RECORD_BYTES), text);
}

function check(model: Model, { index, bytes }: LogRecord, expected: number): void {
  demand(index === expected, 'record-out-of-order', () => `${model.name}: ${index} in place of ${expected}`);
  const isRight = index <= model.sent && recordOf(model, index).equals(bytes);
  demand(isRight, 'record-changed', () => `${model.name}#${index} is "${Buffer.from(bytes.subarray(0, 40))}"`);
}

/** The newest record that exceeds the retention by size in a log that ends at `lastIndex`, or 0 if all records fit. */
function lastBeyondSize(model: Model, lastIndex: number): number {
  for (let index = lastIndex, bytes = 0; index > 0; index--) {
    bytes += recordOf(model, index).length + RECORD_OVERHEAD;
    if (bytes > KEPT_BYTES) return index;
  }
  return 0;
}

export class LogWorkload {
  /** Bytes of acknowledged records. */
  written = 0;
  readonly #cluster: Cluster;
  readonly #world: World;
  readonly #models: Model[] = [];
  readonly #resting = new AbortController();
  readonly #writers: Promise<void>[] = [];
  readonly #hasOutOfLineValues: boolean;

  constructor(cluster: Cluster, hasOutOfLineValues = false) {
    this.#hasOutOfLineValues = hasOutOfLineValues;
    this.#cluster = cluster;
    this.#world = cluster.world;
  }

  /** Starts the writers and readers, who go on until `rest`. */
  async write(): Promise<void> {
    const writing = await this.connect('writer', this.#hasOutOfLineValues ? 0.2 : 0.7);
    const reading = await this.connect('reader');
    for (const [position, habit] of HABITS.entries()) {
      const writer = this.#keepWriting(writing, reading, `${habit}${position}`, habit);
      this.#writers.push(writer);
      this.#world.spawn(() => writer);
    }
    this.#world.spawn(() => this.#keepReading(reading));
  }

  async rest(): Promise<void> {
    this.#resting.abort();
    await Promise.all(this.#writers);
  }

  /** @param tailShare - The share of small appends that go to the tails, as those of a client of release 0.4.0 do. */
  async connect(name: string, tailShare = 0): Promise<NamedLogs> {
    const process = new Process(this.#world, name);
    const random = this.#world.random.fork();
    process.load('apps/logs/client/scatter.js').Scatter.prototype.isForTail = (_, bytes) =>
      bytes < OUT_OF_LINE_BYTES && random.chance(tailShare);
    return new (process.load('logs.js').NamedLogs)(await this.#cluster.connect(process));
  }

  /** Waits until so many more bytes are acknowledged. */
  async demandWrites(bytes: number, invariant: string): Promise<void> {
    const before = this.written;
    const isDone = await this.#world.until(RECOVERY_MILLIS, () => this.written >= before + bytes);
    demand(isDone, invariant, () => `${this.written - before} of ${bytes} bytes in ${RECOVERY_MILLIS} ms`);
  }

  /**
   * Checks that no record is lost. It restarts all workers, so that only the scribes have data, and reads every log.
   */
  async check(): Promise<void> {
    await this.rest();
    for (const worker of this.#cluster.workers) this.#cluster.kill(worker);
    this.#cluster.startAll();
    const logs = await this.connect('checker');
    for (const model of this.#models) {
      const log = logs.log(model.name);
      const { firstIndex, lastIndex } = await this.#retry(model, () => log.status());
      const isRight =
        model.deletion === 'acknowledged'
          ? lastIndex === 0
          : lastIndex === model.acknowledged && firstIndex > model.gone && firstIndex <= this.#mayBeGone(model) + 1;
      demand(isRight, LOST, () => `${firstIndex} to ${lastIndex} are left of ${JSON.stringify(model)}`);
      if (lastIndex > 0) await this.#retry(model, () => this.#read(log, model, firstIndex, lastIndex));
    }
  }

  /** After `rest`: retention drops all that it may, also when nothing is written any more. */
  async demandRetention(): Promise<void> {
    const logs = await this.connect('retention');
    for (const model of this.#models.filter(({ name }) => name.startsWith('by'))) {
      const due = model.name.startsWith('byAge') ? model.acknowledged : model.mayBeGone;
      const status = () => this.#retry(model, () => logs.log(model.name).status());
      const isDropped = await this.#world.until(30_000, async () => (await status()).firstIndex > due);
      demand(isDropped, 'retention-not-kept', () => `${model.name} still has record ${due}`);
    }
  }

  /** Deletes all logs. */
  async deleteAll(): Promise<void> {
    const logs = await this.connect('remover');
    for (const model of this.#models) await this.#delete(logs.log(model.name), model);
  }

  async #keepWriting(writing: NamedLogs, reading: NamedLogs, prefix: string, habit: Habit): Promise<void> {
    const random = this.#world.random.fork();
    for (let lifetime = 1; !this.#resting.signal.aborted; lifetime++) {
      // A name is not used again, since a deletion without an answer may still be on its way.
      const name = `${prefix}-${lifetime}`;
      const model: Model = {
        name,
        hasOutOfLineValues: this.#hasOutOfLineValues,
        sent: 0,
        acknowledged: 0,
        mayBeGone: 0,
        gone: 0,
        young: [],
        deletion: 'none',
      };
      const log = writing.log(name);
      this.#models.push(model);
      this.#world.spawn(() => this.#follow(reading.log(name), model));
      if (habit === 'bySize') await this.#retry(model, () => log.setRetention({ maxBytes: KEPT_BYTES }));
      if (habit === 'byAge') await this.#retry(model, () => log.setRetention({ maxAgeMillis: KEPT_MILLIS }));
      while (!this.#resting.signal.aborted && model.deletion === 'none') {
        const count = random.integer(1, 6);
        if (habit === 'bySize') model.mayBeGone = lastBeyondSize(model, model.sent + count);
        if (habit === 'byAge')
          model.young.push({ lastIndex: model.sent + count, sentMillis: this.#world.schedule.now });
        await this.#append(log, model, count);
        if (habit === 'trims' && random.chance(0.1)) await this.#trim(log, model, random);
        if (habit === 'deletes' && random.chance(0.05)) await this.#delete(log, model);
        await this.#world.sleep(random.integer(0, habit === 'quiet' ? 4000 : 500));
      }
    }
  }

  async #append(log: NamedLog, model: Model, count: number): Promise<void> {
    const at = model.sent + 1;
    const records = Array.from({ length: count }, (_, position) => recordOf(model, at + position));
    model.sent += count;
    let attempts = 0;
    await this.#retry(model, async () => {
      attempts += 1;
      await log.appendBatch(records, { at }).catch((error: ScriptoriumError) => {
        if (error.code !== 'INDEX_TAKEN') throw error;
        demand(attempts > 1 && error.nextIndex === at + count, LOST, () => `${model.name} at ${at}: ${error}`);
      });
    });
    model.acknowledged = model.sent;
    for (const { length } of records) this.written += length;
  }

  async #trim(log: NamedLog, model: Model, random: Random): Promise<void> {
    model.mayBeGone = random.integer(model.gone, model.acknowledged + 1);
    await this.#retry(model, () => log.truncatePrefix(model.mayBeGone));
    model.gone = model.mayBeGone;
  }

  async #delete(log: NamedLog, model: Model): Promise<void> {
    model.deletion = 'sent';
    await this.#retry(model, () => log.delete());
    model.deletion = 'acknowledged';
  }

  async #keepReading(logs: NamedLogs): Promise<void> {
    const random = this.#world.random.fork();
    while (!this.#resting.signal.aborted) {
      await this.#world.sleep(random.integer(0, 600));
      const model = random.pick(this.#models.filter(({ deletion }) => deletion === 'none').concat(this.#models[0]!));
      const from = random.integer(1, model.acknowledged + 2);
      await this.#read(logs.log(model.name), model, from, random.integer(1, 60)).catch((error) => this.#passing(error));
    }
  }

  async #read(log: NamedLog, model: Model, from: number, limit: number): Promise<void> {
    const { acknowledged, gone } = model;
    let next = from;
    try {
      for await (const record of log.read({ from, limit })) check(model, record, next++);
    } catch (error) {
      return this.#demandExcuse(model, next, error);
    }
    demand(from > gone, 'trimmed-record-read', () => `${model.name}#${from}`);
    const isWhole = next > Math.min(acknowledged, from + limit - 1) || model.deletion !== 'none';
    demand(isWhole, LOST, () => `${model.name} ends before ${next}, and ${acknowledged} was acknowledged`);
  }

  /** Follows a log. If a trim overtakes the follower, it continues after the trimmed records. */
  async #follow(log: NamedLog, model: Model): Promise<void> {
    const { signal } = this.#resting;
    while (!signal.aborted && model.deletion === 'none') {
      let next = Math.min(this.#mayBeGone(model), model.acknowledged) + 1;
      try {
        for await (const record of log.follow({ from: next, signal })) check(model, record, next++);
      } catch (error) {
        demand((error as ScriptoriumError).code !== 'CORRUPT', LOST, () => `${model.name}#${next}: ${error}`);
        this.#demandExcuse(model, next, error);
      }
      await this.#world.sleep(100);
    }
  }

  #mayBeGone(model: Model): number {
    // The cluster's clock counts whole milliseconds.
    while (model.young.length > 0 && model.young[0]!.sentMillis + KEPT_MILLIS - 1 <= this.#world.schedule.now)
      model.mayBeGone = model.young.shift()!.lastIndex;
    return model.mayBeGone;
  }

  /** A reader may be told that records are gone only if somebody has removed them. Other errors are thrown. */
  #demandExcuse(model: Model, index: number, error: unknown): void {
    const { code } = error as ScriptoriumError;
    if (!['RANGE_GONE', 'BEYOND_TAIL', 'LOG_DELETED'].includes(code)) throw error;
    const isExcused = model.deletion !== 'none' || (code === 'RANGE_GONE' && index <= this.#mayBeGone(model));
    demand(isExcused, LOST, () => `${model.name}#${index}: ${error}`);
  }

  /** Ignores a `ScriptoriumError`, which a fault may cause, and rethrows any other error. */
  #passing(error: unknown): void {
    if ((error as ScriptoriumError).outcome === undefined) throw error;
    this.#world.note(`a call fails: ${error}`);
  }

  async #retry<T>({ name }: Model, call: () => Promise<T>): Promise<T> {
    for (const end = this.#world.schedule.now + RECOVERY_MILLIS; ; await this.#world.sleep(250))
      try {
        return await call();
      } catch (error) {
        this.#passing(error);
        demand(this.#world.schedule.now < end, LOST, () => `${name} for ${RECOVERY_MILLIS} ms: ${error}`);
      }
  }
}
