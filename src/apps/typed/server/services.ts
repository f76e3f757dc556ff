/**
 * Three services that run in a worker's main thread, beside a typed state machine:
 * - `queriesService` serves clients that watch a query. It replies to such a client when the query's answer changes.
 * - `timersService` makes the leader propose a log entry when a timer is due.
 * - `expiryService` does the same when idempotency keys or kept states are due to be dropped.
 *
 * After applying entries, the state machine sends a report to each service's `applied` hook.
 */

import { createHash } from 'node:crypto';
import { ScriptoriumError } from '../../../base/errors.ts';
import { randomHex } from '../../../base/random.ts';
import { FULL_SHARE } from '../../../core/limits.ts';
import type { BuiltInContext } from '../../../node/worker/built-in-service.ts';
import type { Caller, Service, WorkerContext } from '../../../node/worker/service.ts';
import { Waiters } from '../../logs/server/waiters.ts';
import { TYPED_COMMAND, TYPED_QUERY } from '../format/calls.ts';
import { asKey, WATCH_REPLY, WATCH_REQUEST, type WatchRequest } from '../format/watch.ts';
import { FIRE_TIMERS, FIRED } from '../timers/format.ts';
import { type TimersReport, type TimersStatus, timersStatus, updateTimersAlarms } from '../timers/status.ts';

/**
 * Timers stop firing when this share of the worker's memory is used, about 83%. Commands are already refused at
 * `FULL_SHARE`, 75%. The limit for timers is higher, because firing a timer often frees memory. It is only a little
 * higher, because firing a timer can also use more memory.
 */
const MAX_MEMORY_SHARE = FULL_SHARE + (1 - FULL_SHARE) / 3;
/** One entry fires a limited number of timers. When more are overdue, this many entries are proposed together. */
const ENTRIES_FOR_BACKLOG = 16;

const FIRE = Uint8Array.of(FIRE_TIMERS);
const EXPIRE = Uint8Array.of(TYPED_COMMAND.expire);

/**
 * Queries that only a dry run may send, to its copy of the state. Clients must not send them: these queries run
 * commands, migrations or the schema checks of all timers, and only a log entry may run such code on the live state.
 */
const DRY_RUN_QUERIES: ReadonlySet<unknown> = new Set(
  (['fit', 'probe', 'timerProbes', 'definitionSummary', 'checkDefinitionSummary'] as const).map(
    (name) => TYPED_QUERY[name],
  ),
);
const isForDryRuns = (query: Uint8Array): boolean => DRY_RUN_QUERIES.has(query[0]);
const onlyForDryRuns = (): Error =>
  new ScriptoriumError('BAD_OPTION', 'only the dry run of a deploy may send this query');

/**
 * Answers watched queries, and refuses queries that are reserved for dry runs. The state machine's report to this
 * service is a boolean: whether the state may have changed.
 */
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
 * Proposes a `FIRE_TIMERS` command when a timer is due. The state machine learns the time only from log entries, so
 * without this command no timer would fire in an idle cluster. The state machine decides which timers fire, so a
 * duplicate command, or one from a deposed leader, does no harm.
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
      // With `mustWait`, no timer may fire until records of named logs have been flushed to a data blob. No wake-up is
      // needed then: the flush ends with a log entry, and applying that entry calls this hook again.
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

/**
 * Proposes the command `expire`, which ages the idempotency keys while no keyed calls come (../runtime/keys.ts), and drops
 * the kept states whose time is over (../rollback/kept-states.ts). The state machine's report to this service is the time
 * at which the command is due, on the log's clock, or null.
 */
export function expiryService(worker: Pick<WorkerContext, 'client' | 'wakeAt'>): Service {
  return {
    applied: (dueMillis: number | null | undefined) => worker.wakeAt(dueMillis ?? null),
    async wake() {
      await worker.client.propose(EXPIRE, { evenIfFull: true });
    },
  };
}

interface Evaluation {
  readonly hash: string;
  /** The `WATCH_REPLY`, encoded once for all waiting requests. */
  readonly reply: Uint8Array;
}

const hashOf = (bytes: Uint8Array): string => asKey(createHash('sha256').update(bytes).digest());

/** One watched query, which is evaluated once for all requests that wait on it. */
class SharedQuery {
  /** How many open requests wait on this query. */
  requests = 0;
  /**
   * The newest evaluation, which may still be running or queued. Its result reflects all commands that were applied
   * before the caller read this field.
   */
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

  /** Schedules a new evaluation. At most one is running and one is queued, so a slow query skips some states. */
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
 * Holds each watch request until the answer to its query has changed (long polling). After commands are applied, each
 * query is evaluated only once, however many requests wait on it. The requests wake only if the answer has changed.
 */
class WatchedQueries {
  readonly #host: Pick<WorkerContext, 'barrier' | 'readApplied'>;
  readonly #waiters = new Waiters();
  /** The queries that have an open request, by the hash of the query. */
  readonly #queries = new Map<string, SharedQuery>();
  /**
   * A random id for the answer to the empty query (`ANY_CHANGE`), with which a client watches for any change of the
   * state. That answer consists of this id and the counter `#changes`, which grows whenever commands are applied. The
   * id keeps the answers of two workers distinct when their counters happen to be equal.
   */
  readonly #id = randomHex(16);
  #changes = 0;

  constructor(host: Pick<WorkerContext, 'barrier' | 'readApplied'>) {
    this.#host = host;
  }

  /** Answers a watch request. The read is linearizable, so a later request never sees an older state, at any worker. */
  async read({ query, knownHash, waitMillis }: WatchRequest, caller: Caller): Promise<Uint8Array> {
    if (isForDryRuns(query)) throw onlyForDryRuns();
    const key = hashOf(query);
    let shared: SharedQuery | undefined;
    try {
      const { hash, reply } = await this.#waiters.until({
        // `Waiters` was made for named logs. Here, the hash of the query takes the place of a log's name.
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

  /** Evaluates all watched queries again. Called after commands were applied, and after a code upgrade. */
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
      const copy = new Uint8Array(query); // The shared query may outlive the request that owns these bytes.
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
