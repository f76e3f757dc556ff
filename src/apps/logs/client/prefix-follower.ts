/**
 * Implements `NamedLogs.follow`, which follows all logs whose names begin with a prefix. The follower works in rounds.
 * In each round, it asks a worker which logs have changed, and reads one page of each log that may have unread records.
 * If the worker cannot tell what has changed, as in the first round, the follower reads all logs with the prefix.
 */

import type { ScriptoriumError } from '../../../base/errors.ts';
import { FUNCTION, matching, optionsCheck, rule, SIGNAL, TIME } from '../../../base/options.ts';
import { logIdAt, type RecordId } from '../format/epochs.ts';
import { NAMES } from '../format/names.ts';
import { NAME_OR_NOTHING } from '../format/operations.ts';
import { CHANGES, CHANGES_QUERY, LIST_QUERY, type LogRecord, NO_MARK, type Page } from '../format/queries.ts';
import { unpinnedRecord } from './decoder.ts';
import { pageAt } from './follow.ts';
import { type LongPolls, WAIT_MILLIS } from './long-polls.ts';
import { Position, recordIdOf } from './position.ts';

/** What `NamedLogs.follow` yields. */
export interface NamedRecord extends LogRecord, RecordId {}

/** Options of `NamedLogs.follow`. */
export interface PrefixFollowOptions {
  /**
   * Follows only the logs whose names begin with this prefix.
   * @defaultValue `''`
   */
  readonly prefix?: string;
  /** The last record already handled in each log. A log that is not listed here is read from its oldest record. */
  readonly after?: Iterable<RecordId>;
  /**
   * Yields only records from this time on, by the cluster's clock: a Date, or milliseconds since 1970.
   * @defaultValue any time
   */
  readonly since?: number | Date;
  /**
   * Called with the error if a deletion, trim or restore has removed records that the follower needed. The follower
   * then continues with the oldest record that the log has now.
   * @defaultValue none: the error is thrown
   */
  readonly onGap?: (log: string, error: ScriptoriumError) => void;
  /** Ends the iteration, without an error. */
  readonly signal?: AbortSignal;
}

/** Number of logs that are read concurrently. A follower holds no more pages than this. */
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
  /**
   * Logs that may have unread records. Each round reads only one page of each, so that a long log delays no other log.
   */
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

  /** Yields the records of the logs, one page of one log at a time, until `signal` is aborted. */
  async *pages(signal: AbortSignal): AsyncGenerator<readonly NamedRecord[], void> {
    // `mark` is our position in the worker's list of changed logs. Each request asks for the changes since `mark`.
    for (let mark = NO_MARK; ; ) {
      const waitMillis = this.#due.size === 0 ? WAIT_MILLIS : 0;
      const query = CHANGES_QUERY.encode({ prefix: this.#prefix, mark, waitMillis });
      const changes = CHANGES.decode(await this.#reads.read(query, waitMillis, signal));
      for (const log of changes.logs ?? (await this.#allLogs(signal))) this.#due.add(log);
      // Choose where to begin in a log that has no position yet. In the first round that is index 0, which means the
      // oldest record that the log still has. A log that appears later is read from index 1, so that a gap is reported
      // if its first records were trimmed before we read them.
      yield* this.#round(mark === NO_MARK ? 0 : 1, signal);
      mark = changes.mark;
    }
  }

  /** Lists the logs with the prefix. The result also has all logs in `#positions`, so that a deleted one is noticed. */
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

  /** Reads one page of each log in `#due`. `from` is the index at which to begin in a log that was not seen before. */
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

  /** Advances `position` past `page`, and returns the page's records. A gap is passed to `onGap`, or thrown. */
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
    // The id 0 means that the log does not exist.
    if (page.id === 0) this.#positions.delete(log);
    else this.#positions.set(log, position);
    if (page.end < page.nextIndex) this.#due.add(log);
    return page.records.map((record) => ({ log, ...unpinnedRecord(record) }));
  }
}
