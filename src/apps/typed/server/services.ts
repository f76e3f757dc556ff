/** The services for the queries and the timers of a typed state machine. */

import { createHash } from 'node:crypto';
import { ScriptoriumError } from '../../../base/errors.ts';
import { randomHex } from '../../../base/random.ts';
import { FULL_SHARE } from '../../../core/limits.ts';
import type { BuiltInContext } from '../../../node/worker/built-in-service.ts';
import type { Caller, Service, WorkerContext } from '../../../node/worker/service.ts';
import { Waiters } from '../../logs/server/waiters.ts';
import { TYPED_QUERY } from '../format/calls.ts';
import { asKey, WATCH_REPLY, WATCH_REQUEST, type WatchRequest } from '../format/watch.ts';
import { FIRE_TIMERS, FIRED } from '../timers/format.ts';
import { type TimersReport, type TimersStatus, timersStatus, updateTimersAlarms } from '../timers/status.ts';

/** Timers often free memory, so they fire when it is full. But they may also fill it, so they stop well before its end. */
const MAX_MEMORY_SHARE = FULL_SHARE + (1 - FULL_SHARE) / 3;
/** Each entry fires a bounded number of timers, so a backlog gets many entries at once. */
const ENTRIES_FOR_BACKLOG = 16;

const FIRE = Uint8Array.of(FIRE_TIMERS);

/** These run commands, migrations or the schemas of all timers, which on the state that serves only the log may do. */
const DRY_RUN_QUERIES: ReadonlySet<unknown> = new Set(
  (['fit', 'probe', 'timerProbes', 'definitionSummary', 'checkDefinitionSummary'] as const).map(
    (name) => TYPED_QUERY[name],
  ),
);
const isForDryRuns = (query: Uint8Array): boolean => DRY_RUN_QUERIES.has(query[0]);
const onlyForDryRuns = (): Error => new ScriptoriumError('BAD_OPTION', 'only the dry run of a deploy asks this query');

/** Answers watched queries. Its report says whether the state may have changed. */
export function queriesService(worker: Pick<WorkerContext, 'barrier' | 'readApplied'>): Service {
  const watched = new WatchedQueries(worker);
  return {
    read(query, caller) {
      if (isForDryRuns(query)) return Promise.reject(onlyForDryRuns());
      if (query[0] === TYPED_QUERY.watch) return watched.read(WATCH_REQUEST.decode(query), caller);
      return null;
    },
    applied(hasChanged) {
      if (hasChanged === true) watched.applied();
    },
    stop: () => watched.stop(),
  };
}

/**
 * Brings the time into a quiet log when a timer is due. The state machine decides what fires, so a deposed leader, or two
 * entries for one timer, do no harm.
 */
export function timersService(worker: BuiltInContext): Service {
  let timers: TimersReport | undefined;
  let hasBacklog = false;
  let failure: string | null = null;
  const fire = async (): Promise<void> => {
    const share = worker.memory()?.share ?? 0;
    const evenIfFull = share >= FULL_SHARE && share < MAX_MEMORY_SHARE;
    const entries = Array.from({ length: hasBacklog && !evenIfFull ? ENTRIES_FOR_BACKLOG : 1 }, () => FIRE);
    const last = (await worker.client.proposeBatch(entries, { evenIfFull })).results.at(-1);
    if (!(last instanceof Uint8Array)) throw last;
    const { nowMillis, nextMillis } = FIRED.decode(last);
    hasBacklog = nextMillis !== null && nextMillis < nowMillis;
    failure = null;
  };
  const currentStats = (): TimersStatus | undefined => {
    if (timers === undefined) return undefined;
    const { mustWait, ...stats } = timers;
    const { nextMillis } = stats;
    const why = mustWait === true ? 'records of named logs wait to be flushed to a data blob' : failure;
    const lateMillis = nextMillis !== null && worker.isLeader() ? Math.max(0, worker.loggedMillis() - nextMillis) : 0;
    return { ...stats, lateMillis, firingError: lateMillis > 0 ? why : null };
  };
  return {
    applied(report: TimersReport | undefined) {
      timers = report;
      // The entry that commits a data blob brings the next report.
      worker.wakeAt(timers?.mustWait === true ? null : (timers?.nextMillis ?? null));
    },
    wake: () =>
      fire().catch((error: Error) => {
        failure = error.message;
        throw error;
      }),
    checkAlarms: () => updateTimersAlarms(worker.alarms, currentStats(), worker.isLeader()),
    status() {
      const stats = currentStats();
      return stats && timersStatus(stats);
    },
  };
}

interface Evaluation {
  readonly hash: string;
  /** Encoded once for all who wait. */
  readonly reply: Uint8Array;
}

const hashOf = (bytes: Uint8Array): string => asKey(createHash('sha256').update(bytes).digest());

class SharedQuery {
  requests = 0;
  /** Shows all commands that were applied before it is read. */
  latest: Promise<Evaluation>;
  readonly #read: () => Promise<Uint8Array>;
  readonly #wake: () => void;
  #hash: string | null = null;
  #isQueued = false;

  constructor(read: () => Promise<Uint8Array>, wake: () => void) {
    this.#read = read;
    this.#wake = wake;
    this.latest = this.#evaluate();
  }

  /** One evaluation runs and at most one waits, so a query that is slower than the commands skips states. */
  invalidate(): void {
    if (this.#isQueued) return;
    this.#isQueued = true;
    const evaluate = (): Promise<Evaluation> => this.#evaluate();
    this.latest = this.latest.then(evaluate, evaluate);
    this.latest.catch(this.#wake);
  }

  async #evaluate(): Promise<Evaluation> {
    this.#isQueued = false;
    const answer = await this.#read();
    const hash = hashOf(answer);
    if (hash !== this.#hash) this.#wake();
    this.#hash = hash;
    return { hash, reply: WATCH_REPLY.encode({ hash, answer }) };
  }
}

/**
 * Long polling: lets requests wait until the answer to their query has changed. However many wait for one query, it is
 * evaluated once after commands were applied, and they wake only if its answer differs. Nothing runs while nothing is applied.
 */
class WatchedQueries {
  readonly #host: Pick<WorkerContext, 'barrier' | 'readApplied'>;
  readonly #waiters = new Waiters();
  /** By the hash of the query. Only those for which a request is open. */
  readonly #queries = new Map<string, SharedQuery>();
  /** Together the answer to ANY_CHANGE. */
  readonly #id = randomHex(16);
  #changes = 0;

  constructor(host: Pick<WorkerContext, 'barrier' | 'readApplied'>) {
    this.#host = host;
  }

  /** Linearizable, so a caller that asks one request after the other never goes back in time, whichever workers answer. */
  async read({ query, knownHash, waitMillis }: WatchRequest, caller: Caller): Promise<Uint8Array> {
    if (isForDryRuns(query)) throw onlyForDryRuns();
    const key = hashOf(query);
    let shared: SharedQuery | undefined;
    try {
      const { hash, reply } = await this.#waiters.until({
        logs: [key],
        millis: waitMillis,
        caller,
        attempt: async () => {
          if (shared === undefined) {
            await this.#host.barrier(caller.timeoutMillis);
            shared = this.#join(key, query);
          }
          return await shared.latest;
        },
        isFinal: ({ hash }) => hash !== knownHash,
      });
      return hash === knownHash ? WATCH_REPLY.encode({ hash, answer: new Uint8Array(0) }) : reply;
    } finally {
      if (shared !== undefined && --shared.requests === 0) this.#queries.delete(key);
    }
  }

  /** Called when commands were applied, or other code has taken over. */
  applied(): void {
    this.#changes++;
    for (const shared of this.#queries.values()) shared.invalidate();
  }

  stop(): void {
    this.#waiters.stop();
  }

  #join(key: string, query: Uint8Array): SharedQuery {
    let shared = this.#queries.get(key);
    if (shared === undefined) {
      const copy = new Uint8Array(query); // it may outlive the request that has brought it
      shared = new SharedQuery(
        copy.length === 0
          ? async () => Buffer.from(`${this.#id} ${this.#changes}`)
          : () => this.#host.readApplied(copy),
        () => this.#waiters.changed(key),
      );
      this.#queries.set(key, shared);
    }
    shared.requests++;
    return shared;
  }
}
