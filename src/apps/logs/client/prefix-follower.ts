/** Follows all logs whose names begin alike. Reads only those that a worker names as changed. */

import type { ScriptoriumError } from '../../../base/errors.ts';
import { FUNCTION, matching, optionsCheck, rule, SIGNAL, TIME } from '../../../base/options.ts';
import { logIdAt, type RecordId } from '../format/epochs.ts';
import { NAMES } from '../format/names.ts';
import { NAME_OR_NOTHING } from '../format/operations.ts';
import { CHANGES, CHANGES_QUERY, LIST_QUERY, type LogRecord, NO_MARK, type Page } from '../format/queries.ts';
import { pageAt } from './follow.ts';
import { type LongPolls, WAIT_MILLIS } from './long-polls.ts';
import { Position, recordIdOf } from './position.ts';

/** What `NamedLogs.follow` yields. */
export interface NamedRecord extends LogRecord, RecordId {}

/** Options of `NamedLogs.follow`. */
export interface PrefixFollowOptions {
  /**
   * Only logs whose names begin with this.
   * @defaultValue `''`
   */
  readonly prefix?: string;
  /** The last record that was handled in each log. Other logs are read from their oldest record. */
  readonly after?: Iterable<RecordId>;
  /**
   * Only records of this time or later by the cluster's clock: a Date, or milliseconds since 1970.
   * @defaultValue any time
   */
  readonly since?: number | Date;
  /**
   * Gets the error if a log was deleted, trimmed or restored under the follower, which then reads all that the log has now.
   * @defaultValue none: the error is thrown
   */
  readonly onGap?: (log: string, error: ScriptoriumError) => void;
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal;
}

/** Logs that are read at a time. A follower holds no more pages than this. */
const READ_AHEAD = 8;

export const checkPrefixFollowOptions = optionsCheck<PrefixFollowOptions>({
  prefix: matching('up to 200 characters of ASCII without spaces', NAME_OR_NOTHING),
  after: rule('an iterable of records', (value) => typeof value === 'object' && Symbol.iterator in Object(value)),
  since: TIME,
  onGap: FUNCTION,
  signal: SIGNAL,
});

export class PrefixFollower {
  readonly #reads: LongPolls;
  readonly #prefix: string;
  readonly #sinceMillis: number;
  readonly #onGap: PrefixFollowOptions['onGap'];
  readonly #positions = new Map<string, Position>();
  /** Logs that may have something new. One that has more than a page goes to the end, so none holds up the others. */
  #due = new Set<string>();

  constructor(reads: LongPolls, { prefix = '', after = [], since = 0, onGap }: PrefixFollowOptions) {
    this.#reads = reads;
    this.#prefix = prefix;
    this.#sinceMillis = Number(since);
    this.#onGap = onGap;
    for (const record of after) {
      const { log, logId, index } = recordIdOf(record);
      if (log.startsWith(prefix)) this.#positions.set(log, new Position(log, index + 1, this.#sinceMillis, logId));
    }
  }

  async *pages(signal: AbortSignal): AsyncGenerator<readonly NamedRecord[], void> {
    for (let mark = NO_MARK; ; ) {
      const waitMillis = this.#due.size === 0 ? WAIT_MILLIS : 0;
      const query = CHANGES_QUERY.encode({ prefix: this.#prefix, mark, waitMillis });
      const changes = CHANGES.decode(await this.#reads.read(query, waitMillis, signal));
      for (const log of changes.logs ?? (await this.#allLogs(signal))) this.#due.add(log);
      // A log that is made after the start must be read from its first record, not from the oldest that is left.
      yield* this.#round(mark === NO_MARK ? 0 : 1, signal);
      mark = changes.mark;
    }
  }

  /** Those that exist, and those that did. */
  async #allLogs(signal: AbortSignal): Promise<readonly string[]> {
    const logs: string[] = [];
    for (;;) {
      const names = NAMES.decode(
        await this.#reads.ask(LIST_QUERY.encode({ prefix: this.#prefix, after: logs.at(-1) ?? '' }), signal),
      );
      if (names.length === 0) return logs.concat([...this.#positions.keys()]);
      logs.push(...names);
    }
  }

  /** Reads one page of each log that is due. `from`: where to begin in a log that was not seen before. */
  async *#round(from: number, signal: AbortSignal): AsyncGenerator<readonly NamedRecord[], void> {
    const logs = [...this.#due];
    this.#due = new Set();
    for (let start = 0; start < logs.length; start += READ_AHEAD) {
      const positions = logs
        .slice(start, start + READ_AHEAD)
        .map((log) => this.#positions.get(log) ?? new Position(log, from, this.#sinceMillis));
      const pages = await Promise.all(positions.map((position) => pageAt(this.#reads, position, signal)));
      for (const [at, position] of positions.entries()) yield this.#take(position, pages[at] as Page);
    }
  }

  #take(position: Position, page: Page): readonly NamedRecord[] {
    const { log } = position;
    const gap = position.gapBefore(page);
    if (gap !== null && this.#onGap !== undefined) {
      this.#onGap(log, gap);
      this.#positions.set(
        log,
        new Position(log, page.firstIndex, this.#sinceMillis, logIdAt(page, page.firstIndex - 1)),
      );
      this.#due.add(log);
      return [];
    }
    position.pass(page);
    if (page.id === 0) this.#positions.delete(log);
    else this.#positions.set(log, position);
    if (page.end < page.nextIndex) this.#due.add(log);
    return page.records.map((record) => ({ log, ...record }));
  }
}
