/**
 * Answers a client's question "which logs with this prefix have changed since I last asked?", so that one request can
 * wait for any number of logs.
 *
 * Each worker numbers the changes that it applies, and keeps these numbers only in memory. Each answer contains a
 * "mark": the id of this notifier and the last change number that the answer covers. The client sends the mark back
 * with its next request. If the mark is too old or from another worker, the answer says that any log may have changed.
 */

import { randomHex } from '../../../base/random.ts';
import type { Caller } from '../../../node/worker/service.ts';
import { CHANGES, type Changes, type ChangesQuery } from '../format/queries.ts';
import type { LogHost } from './host.ts';
import type { Waiters } from './waiters.ts';

/** How many changed logs are remembered. A client that falls further behind must check all of its logs. */
const MAX_REMEMBERED_LOGS = 2 ** 17;
/** Maximum number of names in an answer. It keeps the answer below 1 MiB. */
const MAX_NAMES = 4096;

/** The key in `Waiters` for requests that wait on a prefix. No log's name has a space, so no name equals this key. */
const keyOf = (prefix: string): string => `${prefix} `;

export class ChangeNotifier {
  readonly #host: LogHost;
  readonly #waiters: Waiters;
  /** A random id, never 0, by which this notifier recognizes its own marks. */
  readonly #id = Number.parseInt(randomHex(6), 16) + 1;
  /** Null until the first query, so that changes are not tracked if no client needs them. */
  #recent: RecentChanges | null = null;
  /**
   * Number of waiting requests, by the length of their prefix. When a log changes, only the prefixes of its name that
   * have one of these lengths need to be looked up in `Waiters`.
   */
  readonly #lengths = new Map<number, number>();

  constructor(host: LogHost, waiters: Waiters) {
    this.#host = host;
    this.#waiters = waiters;
  }

  /** Waits up to `query.waitMillis` for a matching log to change, and resolves with encoded `Changes`. */
  async read(query: ChangesQuery, caller: Caller): Promise<Uint8Array> {
    const { prefix, waitMillis } = query;
    let isFirst = true;
    this.#count(prefix.length, 1);
    try {
      const changes = await this.#waiters.until({
        logs: [keyOf(prefix)],
        millis: waitMillis,
        caller,
        attempt: async () => {
          // A worker that is cut off from the cluster would keep answering that nothing has changed. So first wait
          // until this worker has applied all acknowledged writes. On a worker that is cut off, that wait fails.
          if (isFirst) await this.#host.barrier(caller.timeoutMillis);
          isFirst = false;
          return this.#changes(query);
        },
        isFinal: ({ logs }) => logs?.length !== 0,
      });
      return CHANGES.encode(changes);
    } finally {
      this.#count(prefix.length, -1);
    }
  }

  /** True if calls of `changed` can be skipped, because nothing is tracked and no request waits. */
  get isIdle(): boolean {
    return this.#recent === null && this.#lengths.size === 0;
  }

  changed(log: string): void {
    this.#recent?.add(log);
    for (const length of this.#lengths.keys())
      if (length <= log.length) this.#waiters.changed(keyOf(log.slice(0, length)));
  }

  #changes({ prefix, mark }: ChangesQuery): Changes {
    this.#recent ??= new RecentChanges(MAX_REMEMBERED_LOGS);
    const all = mark.notifier === this.#id ? this.#recent.since(mark.sequence) : null;
    const wanted = all?.filter(({ log }) => log.startsWith(prefix)).slice(0, MAX_NAMES);
    const { sequence } = wanted?.[MAX_NAMES - 1] ?? this.#recent;
    return { mark: { notifier: this.#id, sequence }, logs: wanted?.map(({ log }) => log) ?? null };
  }

  #count(length: number, change: number): void {
    const count = (this.#lengths.get(length) ?? 0) + change;
    if (count === 0) this.#lengths.delete(length);
    else this.#lengths.set(length, count);
  }
}

interface Change {
  readonly log: string;
  sequence: number;
  older: Change | null;
  newer: Change | null;
}

/** The most recently changed logs, in order of their last change. A log appears once, however often it changes. */
export class RecentChanges {
  readonly #maxLogs: number;
  readonly #byLog = new Map<string, Change>();
  #oldest: Change | null = null;
  #newest: Change | null = null;
  /** The sequence number of the latest change that was evicted. */
  #forgotten = 0;

  constructor(maxLogs: number) {
    this.#maxLogs = maxLogs;
  }

  /** The number of the latest change. */
  get sequence(): number {
    return this.#newest?.sequence ?? 0;
  }

  add(log: string): void {
    const sequence = this.sequence + 1;
    const known = this.#byLog.get(log);
    if (known !== undefined) this.#unlink(known);
    const change = known ?? { log: copyOf(log), sequence, older: null, newer: null };
    if (known === undefined) this.#byLog.set(change.log, change);
    change.sequence = sequence;
    change.older = this.#newest;
    change.newer = null;
    if (this.#newest === null) this.#oldest = change;
    else this.#newest.newer = change;
    this.#newest = change;
    if (this.#byLog.size > this.#maxLogs) this.#forget(this.#oldest as Change);
  }

  /**
   * Returns the logs that changed after `sequence`, oldest change first. Returns null if some of those changes were
   * evicted, or if `sequence` is above the latest number.
   */
  since(sequence: number): readonly Pick<Change, 'log' | 'sequence'>[] | null {
    if (sequence < this.#forgotten || sequence > this.sequence) return null;
    const changes: Change[] = [];
    for (let change = this.#newest; change !== null && change.sequence > sequence; change = change.older)
      changes.push(change);
    return changes.reverse();
  }

  #forget(change: Change): void {
    this.#forgotten = change.sequence;
    this.#byLog.delete(change.log);
    this.#unlink(change);
  }

  #unlink({ older, newer }: Change): void {
    if (older === null) this.#oldest = newer;
    else older.newer = newer;
    if (newer === null) this.#newest = older;
    else newer.older = older;
  }
}

/**
 * Copies a log's name. The name is a slice of a long string that lists all changed logs (see `applied` in server.ts).
 * Without a copy, V8 would keep that whole string alive for as long as the name is remembered.
 */
const copyOf = (name: string): string => Buffer.from(name, 'latin1').toString('latin1');
