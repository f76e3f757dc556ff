/**
 * The service that turns the reports of recorder.ts into log lines and metrics, in the worker's thread. It also tells a
 * traced call where its time was spent.
 *
 * Those times differ between workers, so they cannot be part of a replicated result. The service appends them to the
 * answer after the state machine has hashed and stored the result. They then reach the caller on every route that an
 * answer can take, and no message of the protocol has to know them.
 */
import { systemClock } from '../../../base/clock.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import { writeLine } from '../../../base/log.ts';
import type { Answering, BuiltInService } from '../../../node/worker/built-in-service.ts';
import type { WorkerContext } from '../../../node/worker/service.ts';
import { decodeResults, encodeResults } from '../../../wire/results.ts';
import { OUTCOME, TYPED_QUERY } from '../format/calls.ts';
import {
  FIRST_TIMER_SLOT,
  microsOf,
  SLOTS_PER_NAME,
  type TelemetryReport,
  withStageTimes,
} from '../format/telemetry.ts';
import { CommandMetrics, type HandlerStats } from './command-metrics.ts';
import { FailureLog, INTERVAL_MILLIS } from './failure-log.ts';

/** Larger results get no times, so that tracing cannot push an answer over a size limit. */
const MAX_TIMED_BYTES = 1024 * 1024;

type Worker = Pick<WorkerContext, 'logger' | 'barrier' | 'readApplied'>;

/** Calls with the same command and outcome in one entry, whose batch is not answered yet. */
interface Unanswered {
  readonly index: number;
  readonly stats: HandlerStats;
  readonly count: number;
  readonly hasFailed: boolean;
}

export const telemetryService = (worker: Worker): BuiltInService => new Telemetry(worker);

class Telemetry implements BuiltInService {
  readonly #worker: Worker;
  readonly #metrics = new CommandMetrics();
  readonly #failures: FailureLog;
  /** `TelemetryReport.names` of the last report, and the statistics for each of these names. */
  #names = '';
  #stats: readonly HandlerStats[] = [];
  /** Both lists are in log order. A report covers several batches, which are then answered one by one. */
  readonly #unanswered: Unanswered[] = [];
  readonly #traced: NonNullable<TelemetryReport['traced']> = [];
  #toldDroppedLines = 0;
  #toldDroppedAt = Number.NEGATIVE_INFINITY;

  constructor(worker: Worker) {
    this.#worker = worker;
    this.#failures = new FailureLog(worker.logger);
  }

  applied(report: TelemetryReport | null | undefined): void {
    if (report === null || report === undefined || report.isRead === true) return;
    report.isRead = true;
    const { names, counts, lines, droppedLines = 0, failures, traced } = report;
    if (names !== this.#names) this.#stats = names.split('\n').map((name) => this.#metrics.of(name));
    this.#names = names;
    for (let at = 0; at < counts.length; at += 3) {
      const stats = this.#stats[Math.floor(counts[at + 1]! / SLOTS_PER_NAME)]!;
      const slot = counts[at + 1]! % SLOTS_PER_NAME;
      const count = counts[at + 2]!;
      stats.counts[slot]! += count;
      if (slot < FIRST_TIMER_SLOT)
        this.#unanswered.push({ index: counts[at]!, stats, count, hasFailed: slot === OUTCOME.failed });
    }
    this.#metrics.droppedLines += droppedLines;
    if (traced !== undefined) for (const entry of traced) this.#traced.push(entry);
    if (lines !== undefined)
      for (const { level, fields, message } of lines) writeLine(this.#worker.logger, level, fields, message);
    if (failures !== undefined) for (const failure of failures) this.#failures.add(failure, systemClock.now());
  }

  answering(batch: Answering): void {
    const micros = (batch.appliedAt - batch.queuedAt) * 1000;
    for (const { index, stats, count, hasFailed } of takeUpTo(this.#unanswered, batch)) {
      stats.durations.record(micros, count);
      if (hasFailed) batch.failedIndexes.push(index);
    }
    const traced = takeUpTo(this.#traced, batch);
    if (traced.length === 0 || batch.results.length > MAX_TIMED_BYTES) return;
    const times = {
      queueMicros: microsOf(batch.sentAt - batch.queuedAt),
      replicationMicros: microsOf(batch.committedAt - batch.sentAt),
      machineMicros: microsOf(batch.appliedAt - batch.committedAt),
    };
    const results = decodeResults(batch.results, batch.count);
    for (const { index, handlers } of traced) {
      const result = results[index - batch.firstIndex];
      if (result === undefined || result.failed) continue;
      results[index - batch.firstIndex] = {
        ...result,
        bytes: withStageTimes(result.bytes, { index, handlers, ...times }),
      };
    }
    batch.results = encodeResults(results);
  }

  read(query: Uint8Array, { timeoutMillis }: { timeoutMillis: number }): Promise<Uint8Array> | null {
    return query[0] === TYPED_QUERY.timed ? this.#readTimed(new Uint8Array(query.subarray(1)), timeoutMillis) : null;
  }

  /** Takes the two steps of a linearizable read one by one, in order to time each. */
  async #readTimed(query: Uint8Array, timeoutMillis: number): Promise<Uint8Array> {
    if (query[0] !== TYPED_QUERY.query)
      throw new ScriptoriumError('BAD_OPTION', "only a query of the state machine's own can be timed");
    const beganAt = systemClock.now();
    await this.#worker.barrier(timeoutMillis);
    const confirmedAt = systemClock.now();
    const answer = await this.#worker.readApplied(query);
    if (answer.length > MAX_TIMED_BYTES) return answer;
    return withStageTimes(answer, {
      index: 0,
      queueMicros: 0,
      replicationMicros: microsOf(confirmedAt - beganAt),
      machineMicros: microsOf(systemClock.now() - confirmedAt),
      handlers: [],
    });
  }

  checkAlarms(): void {
    this.#tellSuppressed(systemClock.now());
  }

  stop(): void {
    this.#tellSuppressed(Number.POSITIVE_INFINITY);
  }

  metrics() {
    return this.#metrics.counters();
  }

  histograms() {
    return this.#metrics.histograms();
  }

  #tellSuppressed(now: number): void {
    this.#failures.flush(now);
    const dropped = this.#metrics.droppedLines - this.#toldDroppedLines;
    if (dropped === 0 || now < this.#toldDroppedAt + INTERVAL_MILLIS) return;
    this.#toldDroppedLines += dropped;
    this.#toldDroppedAt = now;
    this.#worker.logger.warn(
      { dropped },
      'lines of context.log were dropped, because commands wrote too many; log less',
    );
  }
}

/** Removes and returns the first items of a list that is in log order, up to the end of `batch`. */
function takeUpTo<Item extends { readonly index: number }>(items: Item[], { firstIndex, count }: Answering): Item[] {
  let length = 0;
  while (length < items.length && items[length]!.index < firstIndex + count) length++;
  return items.splice(0, length);
}
