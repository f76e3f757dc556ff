/** A read-only view of a directory's logs at one moment. Another process may keep writing to the directory. */
import { resolve } from 'node:path';
import { addon, type NativeView } from '../base/addon/addon.ts';
import { checkArgument } from '../base/options.ts';
import { translateErrorsAsync } from './journal-errors.ts';
import { DURABLE_LOG_OWNER, type SublogState } from './journal-types.ts';
import { LastBatch } from './last-batch.ts';
import { LogReader } from './log-reader.ts';
import { LOG_NUMBER, visibleLogs } from './log-snapshots.ts';
import { type LogSource, LogState } from './log-state.ts';

const UNUSED = { logStart: { index: 0, term: 0 }, tail: { index: 0, term: 0 } };

/**
 * The result of `DurableLog.openReadOnly`. It shows log 0 of a directory as it was when the directory was opened, and
 * `sublog` shows the other logs. To see newer entries, open the directory again.
 *
 * The writer does not know about this reader. So a read fails with RANGE_GONE if the writer has since dropped or moved
 * the entries, and freed their segment file.
 */
export class ReadOnlyLog extends LogReader {
  readonly #view: NativeView;
  readonly #source: LogSource;
  readonly #numbers: readonly number[];

  private constructor(view: NativeView, states: ReadonlyMap<number, SublogState>) {
    const source: LogSource = {
      sublog: (sublog) => states.get(sublog) ?? UNUSED,
      read: (sublog, index, maxBytes) => translateErrorsAsync(() => view.read(sublog, index, maxBytes, false)),
      readThrough: (sublog, index, maxBytes) => translateErrorsAsync(() => view.read(sublog, index, maxBytes, true)),
    };
    super(new LogState(source, 0));
    this.#view = view;
    this.#source = source;
    this.#numbers = [...states.keys()];
  }

  /** @internal */
  static async open(directory: string): Promise<ReadOnlyLog> {
    const view = new (addon().NativeView)();
    const { sublogs } = await translateErrorsAsync(() => view.open(resolve(directory), DURABLE_LOG_OWNER));
    return new ReadOnlyLog(view, new Map(sublogs.map((state) => [state.sublog, state])));
  }

  /**
   * Returns the log with this number, as it was when the directory was opened.
   * @example const first = await log.sublog(7).get(1);
   * @throws BAD_OPTION.
   */
  sublog(number: number): LogReader {
    checkArgument('number', number, LOG_NUMBER);
    return new LogReader(new LogState(this.#source, number));
  }

  /**
   * Numbers of all logs in the directory, in ascending order.
   * @example for (const number of log.sublogs()) console.log(log.sublog(number).lastIndex);
   */
  sublogs(): number[] {
    return visibleLogs(this.#numbers);
  }

  /**
   * Frees the memory of this view. Later reads reject with CLOSED.
   * @example await log.close();
   */
  async close(): Promise<void> {
    LastBatch.of(this.#source).close();
    this.#view.close();
  }

  /** Calls `close`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
