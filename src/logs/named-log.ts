/** One named log, as its writers and readers see it. */
import { types } from 'node:util';
import { ScriptoriumError } from '../errors.ts';
import { type Cursor, NAME, OPERATION } from './operations.ts';
import {
  decodePage,
  decodeStatus,
  encodeRead,
  encodeStatus,
  type LogRecord,
  type LogStatus,
  type Page,
} from './queries.ts';
import type { Sender } from './sender.ts';
import { nullIfPassing, type TailWatcher } from './tail-watcher.ts';

export interface AppendOptions {
  /** Appends only if the first record gets this index. Else rejects with INDEX_TAKEN and `nextIndex` in the error. */
  readonly at?: number;
  /** The number that `acquire` gave this writer. */
  readonly fence?: number;
  /** A cursor to set in the same step: both take effect, or neither. */
  readonly cursor?: Cursor;
}

export interface ReadOptions {
  /** Index of the first record that is wanted. Default: the oldest one. */
  readonly from?: number;
  /** Only records of this time or later by the cluster's clock: a Date, or milliseconds since 1970. */
  readonly since?: number | Date;
}

/** The way to the cluster that all logs of one client share. */
export interface Access {
  readonly sender: Sender;
  readonly tails: TailWatcher;
  read(query: Uint8Array): Promise<Uint8Array>;
}

/** Where a page of records begins: at the first one that both allow. */
interface Start {
  /** 0: at the oldest record. */
  readonly from: number;
  readonly sinceMillis: number;
}

/** The most records that a query can ask for. */
const MAX_LIMIT = 2 ** 32 - 1;

export class NamedLog {
  readonly name: string;
  readonly #access: Access;

  constructor(name: string, access: Access) {
    this.name = checkName(name);
    this.#access = access;
  }

  /**
   * Appends records, all or none, and resolves with the index of the first one. Together they have almost 1 MiB. They
   * are copied before the call returns. Rejects with INDEX_TAKEN, FENCED, FULL or TOO_LARGE, and like
   * `LogService.propose`.
   */
  async append(records: readonly Uint8Array[], { at, fence = 0, cursor }: AppendOptions = {}): Promise<number> {
    if (!Array.isArray(records) || !records.every(types.isUint8Array))
      throw badOption('records are an array of Uint8Array, such as [Buffer.from(text)]');
    if (at === 0) throw badOption('at is 0; the first index is 1');
    if (cursor !== undefined) checkName(cursor.name);
    const conditions = { at: at ?? 0, fence, cursor: cursor ?? null };
    return await this.#access.sender.ask({ kind: OPERATION.append, log: this.name, ...conditions, records });
  }

  /**
   * Makes the caller the only writer. Resolves with a number that its appends must carry as `fence`. From now on,
   * appends with an older number or with none are refused with FENCED.
   */
  acquire(): Promise<number> {
    return this.#access.sender.ask({ kind: OPERATION.acquire, log: this.name });
  }

  /** Remembers how far a reader has come, under a name. `status` has all cursors. Position 0 removes the cursor. */
  async setCursor(name: string, position: number): Promise<void> {
    const cursor = { name: checkName(name), position };
    await this.#access.sender.ask({ kind: OPERATION.setCursor, log: this.name, cursor });
  }

  /** Drops the records up to and including the index `upTo`, which frees their memory. */
  async trim(upTo: number): Promise<void> {
    await this.#access.sender.ask({ kind: OPERATION.trim, log: this.name, upTo });
  }

  /** Removes the log with its fence and its cursors. If something is appended later, its indexes begin at 1 again. */
  async delete(): Promise<void> {
    await this.#access.sender.ask({ kind: OPERATION.delete, log: this.name });
  }

  /** A log that nobody has written to is like an empty one. */
  async status(): Promise<LogStatus> {
    return decodeStatus(await this.#access.read(encodeStatus(this.name)));
  }

  /**
   * Yields records in order: all that were there when the first answer came, or `limit` of them. Asks for about 1 MiB
   * at a time, and each answer is linearizable. Throws RANGE_GONE if `from` was trimmed, BEYOND_TAIL if it is above the
   * next index, and like `LogService.read`.
   */
  async *read(options: ReadOptions & { readonly limit?: number } = {}): AsyncGenerator<LogRecord, void> {
    let start = startOf(options);
    let { limit: left = MAX_LIMIT } = options;
    if (!Number.isSafeInteger(left) || left < 1 || left > MAX_LIMIT)
      throw badOption(`limit is ${left}; give a number of records`);
    for (let last = Number.POSITIVE_INFINITY; left > 0 && start.from < last; ) {
      const page = inRange(await this.#page(start, left), start);
      for (const record of page.records) yield record;
      left -= page.records.length;
      start = { from: page.end, sinceMillis: 0 };
      last = Math.min(last, page.nextIndex);
    }
  }

  /**
   * Yields records in order, and waits for new ones until `signal` is aborted. A new record is seen within about 10 ms
   * if another one came just before, and within about 260 ms if the log was quiet. Throws like `read`, but outlives a
   * time without a leader.
   */
  async *follow(options: ReadOptions & { readonly signal?: AbortSignal } = {}): AsyncGenerator<LogRecord, void> {
    const isOver = (): boolean => options.signal?.aborted === true;
    let start = startOf(options);
    while (!isOver()) {
      const page = await this.#page(start, MAX_LIMIT).catch(nullIfPassing);
      if (page !== null) {
        for (const record of inRange(page, start).records) {
          if (isOver()) return;
          yield record;
        }
        start = { from: page.end, sinceMillis: start.sinceMillis }; // `since` may be in the future
      }
      if (page === null || page.end === page.nextIndex)
        await this.#access.tails.wait({ log: this.name, nextIndex: start.from }, options.signal);
    }
  }

  async #page(start: Start, limit: number): Promise<Page> {
    return decodePage(await this.#access.read(encodeRead({ log: this.name, ...start, limit })));
  }
}

function startOf({ from = 0, since = 0 }: ReadOptions): Start {
  const start = { from, sinceMillis: Number(since) };
  const isValid =
    Number.isSafeInteger(from) && from >= 0 && Number.isSafeInteger(start.sinceMillis) && start.sinceMillis >= 0;
  if (!isValid)
    throw badOption(
      `from is ${from} and since is ${since}; give an index, and a Date or whole milliseconds since 1970`,
    );
  return start;
}

function inRange(page: Page, { from }: Start): Page {
  const { firstIndex, nextIndex } = page;
  if (from > nextIndex)
    throw new ScriptoriumError('BEYOND_TAIL', `the next record gets index ${nextIndex}, not ${from}`);
  if (from === 0 || from >= firstIndex) return page;
  throw new ScriptoriumError(
    'RANGE_GONE',
    `the log was trimmed; its first record has index ${firstIndex}, not ${from}`,
  );
}

export function checkName(name: string): string {
  if (NAME.test(name)) return name;
  throw badOption(`${JSON.stringify(name)} is no name; give 1 to 200 characters of ASCII without spaces`);
}

const badOption = (message: string): ScriptoriumError => new ScriptoriumError('BAD_OPTION', message);
