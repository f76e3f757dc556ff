/** Tells clients which logs have changed, so that one request can wait for any number of logs. */
import { type Caller, randomHex } from '../../../service.ts';
import { CHANGES, type Changes, type ChangesQuery } from '../format/queries.ts';
import type { LogHost } from './host.ts';
import { RecentChanges } from './recent-changes.ts';
import type { Waiters } from './waiters.ts';

/** A client that falls further behind than this many logs checks all of its logs. */
const MAX_REMEMBERED_LOGS = 2 ** 17;
/** So that an answer has less than 1 MiB. */
const MAX_NAMES = 4096;

/** What those wait for who wait for a prefix. No log has a space in its name. */
const keyOf = (prefix: string): string => `${prefix} `;

export class ChangeNotifier {
  readonly #host: LogHost;
  readonly #waiters: Waiters;
  readonly #id = Number.parseInt(randomHex(6), 16) + 1;
  /** Null until somebody asks. */
  #recent: RecentChanges | null = null;
  /** How many requests wait for a prefix of each length. A change costs one lookup for each length. */
  readonly #lengths = new Map<number, number>();

  constructor(host: LogHost, waiters: Waiters) {
    this.#host = host;
    this.#waiters = waiters;
  }

  /** Resolves with encoded `Changes`. */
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
          // A worker that is cut off must refuse: it would answer for ever that nothing has changed.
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

  /** Whether `changed` has nothing to do. */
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
