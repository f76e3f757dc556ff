/**
 * Maintains the summary of the named logs in a worker's status: the number of logs, their total size, and the largest
 * and busiest logs.
 *
 * Measuring all logs in one query would block the state machine. So the summary is refreshed once a second, and each
 * refresh measures only some logs:
 * - the logs that the summary shows now, and a sample of the recently changed logs;
 * - a "slice": the next 5,000 logs. Successive slices form a "pass" over all logs, which gives their total size.
 *
 * Refreshing stops after a pass during which no log has changed, and resumes at the next change.
 */

import type { Alarms } from '../../../base/alarms/alarms.ts';
import { FAILING_JOB } from '../../../base/alarms/kinds.ts';
import { type Clock, idleClock } from '../../../base/clock.ts';
import { GROUP_QUERY, LAGGING } from '../format/groups.ts';
import {
  decodeCatalog,
  encodeCatalogQuery,
  type LogSize,
  MAX_MEASURED_LOGS,
  SIZES,
  SIZES_QUERY,
  TOP_LOGS,
} from '../format/queries.ts';
import type { Ask, LogHost } from './host.ts';
import type { LogStats, LogsStatus } from './status.ts';

const REFRESH_MILLIS = 1000;
/** Limits the size of the sample. Each item of the sample lists the names of logs that changed together. */
const MAX_SAMPLES = 32;

/** Fetches further fields of the summary, such as those of consumer groups. It is called at each refresh. */
export type SummaryPart = () => Promise<Partial<LogsStatus>>;

export class LogSummary {
  #status: LogsStatus = { count: 0, bytes: 0, largest: [], busiest: [] };
  readonly #ask: Ask;
  readonly #parts: readonly SummaryPart[];
  readonly #alarms: Alarms;
  readonly #clock: Pick<Clock, 'now' | 'setTimer'>;
  /**
   * A sample of the lists that `applied` has received since the last refresh. It holds every `stride`-th list. When the
   * sample is full, every second list is discarded and `stride` doubles.
   */
  #sample = { lists: [] as string[], stride: 1, seen: 0 };
  /**
   * The current pass.
   * - `after`: the name of the last log that the pass has measured. Empty between passes.
   * - `bytes`: the total size of the logs in its slices so far.
   * - `isOutdated`: whether a log has changed since the pass began.
   */
  readonly #pass = { after: '', bytes: 0, isOutdated: false };
  /** Whether the first pass has finished. Until then, slices are measured without a pause. */
  #hasPassed = false;
  /** The sizes at the previous refresh, from which rates are computed. */
  #measured = { at: 0, sizes: new Map<string, LogSize>() };
  /** Cancels the timer of the next refresh. Null if no refresh is scheduled or running. */
  #cancel: (() => void) | null = null;
  #isStopped = false;

  constructor(
    ask: Ask,
    parts: readonly SummaryPart[],
    alarms: Alarms,
    clock: Pick<Clock, 'now' | 'setTimer'> = idleClock,
  ) {
    this.#ask = ask;
    this.#parts = parts;
    this.#alarms = alarms;
    this.#clock = clock;
    this.#schedule(0);
  }

  get status(): LogsStatus {
    return this.#status;
  }

  /**
   * Notes that logs have changed. `names` holds their names, separated by spaces. This method runs for every write, so
   * the work of splitting `names` is left to the next refresh.
   */
  applied(names: string): void {
    const sample = this.#sample;
    if (sample.seen++ % sample.stride === 0 && sample.lists.push(names) === MAX_SAMPLES) {
      sample.lists = sample.lists.filter((_, position) => position % 2 === 0);
      sample.stride *= 2;
    }
    this.#pass.isOutdated = true;
    if (this.#cancel === null) this.#schedule(REFRESH_MILLIS);
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancel?.();
  }

  #schedule(millis: number): void {
    if (this.#isStopped) return;
    this.#cancel = this.#clock.setTimer(millis, async () => {
      const refreshed = this.#alarms.attempt(FAILING_JOB, 'the worker cannot measure the named logs', () =>
        this.#refresh(),
      );
      const hasFailed = await refreshed.then(
        () => false,
        () => true,
      );
      this.#cancel = null;
      const { after, isOutdated } = this.#pass;
      if (hasFailed || after !== '' || isOutdated || this.#status.busiest.length > 0)
        this.#schedule(after !== '' && !this.#hasPassed && !hasFailed ? 0 : REFRESH_MILLIS);
    });
  }

  async #refresh(): Promise<void> {
    const pass = this.#pass;
    if (pass.after === '') Object.assign(pass, { bytes: 0, isOutdated: false });
    const query = SIZES_QUERY.encode({ after: pass.after, names: this.#takeCandidates() });
    const { count, sliceBytes, last, sizes } = SIZES.decode(await this.#ask(query));
    pass.bytes += sliceBytes;
    pass.after = last;
    this.#hasPassed ||= last === '';
    const stats = this.#statsOf(sizes);
    this.#status = {
      ...this.#status,
      count,
      bytes: last === '' || !this.#hasPassed ? pass.bytes : this.#status.bytes,
      largest: topOf(stats, 'bytes'),
      busiest: topOf(stats, 'recordsPerSecond'),
    };
    for (const part of this.#parts) {
      const fields = await part();
      this.#status = { ...this.#status, ...fields };
    }
  }

  /**
   * Empties the sample, and returns the names of the logs to measure: the logs that the summary shows now, and the logs
   * that occur most often in the sample.
   */
  #takeCandidates(): readonly string[] {
    const counts = new Map<string, number>();
    for (const list of this.#sample.lists)
      for (const name of list.split(' ')) if (name !== '') counts.set(name, (counts.get(name) ?? 0) + 1);
    this.#sample = { lists: [], stride: 1, seen: 0 };
    const shown = [...this.#status.largest, ...this.#status.busiest].map(({ name }) => name);
    const changed = [...counts].sort(([, one], [, other]) => other - one).slice(0, MAX_MEASURED_LOGS - shown.length);
    return [...new Set([...shown, ...changed.map(([name]) => name)])];
  }

  #statsOf(sizes: readonly LogSize[]): readonly LogStats[] {
    const before = this.#measured;
    this.#measured = { at: this.#clock.now(), sizes: new Map(sizes.map((size) => [size.name, size])) };
    const seconds = Math.max(REFRESH_MILLIS, this.#measured.at - before.at) / 1000;
    return [...this.#measured.sizes.values()].map(({ name, id, firstIndex, nextIndex, bytes }) => {
      const earlier = before.sizes.get(name);
      const appended = earlier?.id === id ? nextIndex - earlier.nextIndex : 0;
      return { name, records: nextIndex - firstIndex, bytes, recordsPerSecond: Math.ceil(appended / seconds) };
    });
  }
}

const topOf = (stats: readonly LogStats[], by: 'bytes' | 'recordsPerSecond'): readonly LogStats[] =>
  stats
    .filter((log) => log[by] > 0)
    .sort((one, other) => other[by] - one[by] || (one.name < other.name ? -1 : 1))
    .slice(0, TOP_LOGS);

/** The part of a worker's status that is about consumer groups. */
export const groupSummary =
  (ask: Ask): SummaryPart =>
  async () => {
    const groups = LAGGING.decode(await ask(Uint8Array.of(GROUP_QUERY.lagging)));
    return { groups: groups.count === 0 ? undefined : groups };
  };

/** The part of a worker's status that says how many bytes are in memory, in data blobs and in the archive. */
export async function storageStats(host: Pick<LogHost, 'readApplied' | 'coldTier'>): Promise<Partial<LogsStatus>> {
  const { tailBytes, dataBlobs } = decodeCatalog(await host.readApplied(encodeCatalogQuery()));
  const bytesThrough = (last: number): number =>
    dataBlobs.reduce((sum, { id, bytes }) => sum + (id <= last ? bytes : 0), 0);
  const storage = { tailBytes, dataBlobs: dataBlobs.length, dataBlobBytes: bytesThrough(Number.POSITIVE_INFINITY) };
  const coldBytes = bytesThrough(host.coldTier()?.through ?? 0);
  return { storage: coldBytes === 0 ? storage : { ...storage, coldBytes } };
}
