/** A read-only view of a directory's logs. Another process may keep writing to the directory. */
import { checkArgument } from '../base/options.ts';
import type { JournalView } from './journal-view.ts';
import { LogReader, type LostOptions, readAll, type SublogEntry } from './log-reader.ts';
import { LOG_NUMBER } from './log-snapshots.ts';

/**
 * The result of `DurableLog.openReadOnly`. It shows log 0 of a directory, and `sublog` shows the other logs. All logs
 * are shown as they were at one moment, which moves on only with `refresh`, or while an iteration of `follow` waits.
 *
 * The writer does not know about this reader. So a read fails with RANGE_GONE if the writer has since dropped or moved
 * the entries, and freed their segment file. `refresh` finds the entries that were only moved.
 */
export class ReadOnlyLog extends LogReader {
  readonly #view: JournalView;

  /** @internal */
  constructor(view: JournalView) {
    super(view.logs, 0);
    this.#view = view;
  }

  /**
   * Returns the log with this number.
   * @example const first = await log.sublog(7).get(1);
   * @throws BAD_OPTION.
   */
  sublog(number: number): LogReader {
    checkArgument('number', number, LOG_NUMBER);
    return new LogReader(this.#view.logs, number);
  }

  /**
   * Numbers of all logs in the directory, in ascending order.
   * @example for (const number of log.sublogs()) console.log(log.sublog(number).lastIndex);
   */
  sublogs(): number[] {
    return this.#view.numbers();
  }

  /**
   * Yields the entries of all logs in one pass over the disk, as `DurableLog.readAll` does.
   * @example for await (const { sublog, index } of log.readAll()) console.log(sublog, index);
   * @throws RANGE_GONE, CORRUPT, ENTRIES_LOST, IO_ERROR, BAD_OPTION, CLOSED.
   */
  readAll(options: LostOptions = {}): AsyncGenerator<SublogEntry, void, undefined> {
    return readAll(this.#view.logs, options);
  }

  /**
   * Moves all logs on to the present, so that they have every change that was acknowledged before this call. It reads
   * only what the writer has written since the last call. If the writer has already freed some of that, the directory
   * is opened anew, and iterations that are under way fail with RANGE_GONE.
   * @example
   * await using reader = await DurableLog.openReadOnly({ directory: './orders' });
   * await reader.refresh();
   * @throws CORRUPT, UNCERTAIN_TAIL, IO_ERROR, CLOSED; OVERLOADED as for `openReadOnly`; WRONG_IDENTITY if another log
   * has taken the place of this one, which every later read then throws too.
   */
  refresh(): Promise<void> {
    return this.#view.refresh();
  }

  /**
   * Frees the memory of this view, and ends all iterations of `follow()`. Later reads reject with CLOSED.
   * @example await log.close();
   */
  async close(): Promise<void> {
    this.#view.close();
  }

  /** Calls `close`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
