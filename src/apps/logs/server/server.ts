/**
 * The service that runs beside the named logs' state machine on every worker. A state machine can neither wait nor do
 * I/O, so this service does both for it. The service changes logs only by proposing operations, as a client would.
 *
 * The worker offers each query to `LogServer.read` before the query goes to the state machine. After each batch, the
 * worker tells `LogServer.applied` which logs have changed.
 *
 * - page-reader.ts fetches records that have been flushed to data blobs.
 * - waiters.ts keeps long polls waiting. A long poll waits for records (this file), for a consumer group's work
 *   (waiting-consumers.ts), or for a change of any log (change-notifier.ts).
 * - summary.ts gathers statistics about the logs, and status.ts turns them into status, alarms and metrics.
 * - value-policy.ts checks the records of appends before the leader logs them.
 * - tiers/flusher.ts flushes and compacts records, on the leader only.
 */

import type { Bound } from '../../../base/alarms/bounds.ts';
import { ScriptoriumError } from '../../../base/errors.ts';
import type { ServiceMetric, ServiceStatus } from '../../../net/status/services.ts';
import type {
  BuiltInService,
  BuiltInServiceFactory,
  LiveDataBlobs,
  OutOfLinePolicy,
} from '../../../node/worker/built-in-service.ts';
import type { Caller } from '../../../node/worker/service.ts';
import { namesExtents } from '../format/flushed-page.ts';
import { GROUP_QUERY, OFFER_QUERY } from '../format/groups.ts';
import { isHidden } from '../format/hidden-logs.ts';
import {
  CHANGES_QUERY,
  decodeCatalog,
  decodePageHead,
  decodeRead,
  encodeCatalogQuery,
  type LogsReport,
  PART_QUERY,
  type PageHead,
  QUERY,
  type ReadQuery,
} from '../format/queries.ts';
import { DUE, DUE_QUERY, STREAM_OPERATION } from '../format/streams.ts';
import { ChangeNotifier } from './change-notifier.ts';
import { DiskBound } from './disk-bound.ts';
import { type LogHost, logHost } from './host.ts';
import { PageReader } from './page-reader.ts';
import { type LogsStatus, logsMetrics, logsStatus, updateLogsAlarms } from './status.ts';
import { groupSummary, LogSummary, storageStats } from './summary.ts';
import { Flusher } from './tiers/flusher.ts';
import { ValuePolicy } from './value-policy.ts';
import { Waiters } from './waiters.ts';
import { WaitingConsumers } from './waiting-consumers.ts';

/** Interval at which the leader looks for expired streams. */
const SWEEP_MILLIS = 1000;

export const logsServiceWith =
  (flushing?: Partial<LogHost['flushing']>): BuiltInServiceFactory =>
  (worker) =>
    new LogServer(logHost(worker, flushing));

export class LogServer implements BuiltInService {
  readonly outOfLineValues: OutOfLinePolicy;
  readonly #host: LogHost;
  readonly #pages: PageReader;
  readonly #flusher: Flusher;
  readonly #waiters = new Waiters();
  readonly #reads: WaitingPages;
  readonly #consumers: WaitingConsumers;
  readonly #summary: LogSummary;
  readonly #notifier: ChangeNotifier;
  readonly #diskBound: DiskBound;
  #isSweepPlanned = false;
  /** Whether expiry is on hold after a restore, as last reported by the state machine. */
  #isHeld = false;

  constructor(host: LogHost) {
    this.#host = host;
    this.#pages = new PageReader(host.dataBlobs, host.barrier);
    this.#flusher = new Flusher(host);
    this.outOfLineValues = new ValuePolicy(host, this.#flusher);
    this.#diskBound = new DiskBound(host);
    this.#consumers = new WaitingConsumers(host, this.#waiters);
    this.#summary = new LogSummary(
      host.readApplied,
      [groupSummary(host.readApplied), () => storageStats(host)],
      host.alarms,
    );
    this.#reads = new WaitingPages(host, this.#pages, this.#waiters);
    this.#notifier = new ChangeNotifier(host, this.#waiters);
  }

  checkAlarms(): void {
    updateLogsAlarms(this.#host.alarms, this.#stats, this.#host.isLeader());
    if (!this.#host.isLeader()) this.#flusher.oldHolds.swept([], 0);
    this.#flusher.oldHolds.updateAlarm(this.#host.alarms, this.#host.loggedMillis());
  }

  status(): ServiceStatus {
    return logsStatus(this.#stats);
  }

  get #stats(): LogsStatus {
    const flushError = this.#flusher.error;
    const own = { ...(this.#isHeld && { isHeld: true }), ...(flushError !== null && { flushError }) };
    return { ...this.#summary.status, ...own };
  }

  metrics(): readonly ServiceMetric[] {
    return logsMetrics(this.#summary.status);
  }

  measureBounds(): readonly Bound[] {
    return this.#diskBound.measure(this.#summary.status);
  }

  admit(bytes: number): string | null {
    return this.#flusher.admit(bytes);
  }

  async liveDataBlobs(index: number): Promise<LiveDataBlobs> {
    const catalog = decodeCatalog(await this.#host.readApplied(encodeCatalogQuery(), index));
    return { ...catalog, sizes: new Map(catalog.dataBlobs.map(({ id, bytes }) => [id, bytes])) };
  }

  /**
   * Answers the queries that need waiting or I/O. Returns null for all others, which go straight to the state machine.
   */
  read(query: Uint8Array, caller: Caller): Promise<Uint8Array> | null {
    switch (query[0]) {
      case QUERY.read:
        return this.#reads.read(decodeRead(query), caller);
      case QUERY.part:
        return this.#pages.part(PART_QUERY.decode(query), (read) => this.#host.read(read, caller.timeoutMillis));
      case GROUP_QUERY.offer:
        return this.#consumers.offer(OFFER_QUERY.decode(query), caller);
      case QUERY.changes:
        return this.#notifier.read(CHANGES_QUERY.decode(query), caller);
      case QUERY.flushed:
      case QUERY.plan:
        return Promise.reject(
          new ScriptoriumError('BAD_OPTION', 'queries for flush plans and flushed ranges are internal to a worker'),
        );
      default:
        return null;
    }
  }

  /**
   * Called after the state machine has applied a batch. Wakes the requests that are waiting on any changed log.
   *
   * @param given A `LogsReport`, which names the changed logs. It is normally a string of names separated by spaces.
   *   While expiry is on hold after a restore, it is an object with that string in its field `changed`.
   */
  applied(given: unknown): void {
    const report = given as LogsReport | undefined;
    const isHeld = typeof report === 'object' && report !== null;
    const names = isHeld ? report.changed : report;
    this.#isHeld = isHeld;
    if (typeof names !== 'string') return;
    this.#flusher.applied();
    this.#summary.applied(names);
    this.#planSweep();
    if (this.#waiters.size === 0 && this.#reads.isIdle && this.#consumers.isIdle && this.#notifier.isIdle) return;
    for (const log of names === '' ? [] : names.split(' ')) {
      this.#reads.changed(log);
      this.#waiters.changed(log);
      this.#consumers.changed(log);
      if (!isHidden(log)) this.#notifier.changed(log);
    }
  }

  /** Called when the worker's role or the cluster's configuration has changed. */
  changed(): void {
    this.#flusher.roleChanged();
    // The configuration says which data blobs are cold, and the summary counts their bytes, so refresh the summary.
    // The empty string means that no log has changed.
    this.#summary.applied('');
    this.#planSweep();
  }

  /**
   * Deletes the streams that have expired, to free their space and to notify their waiting readers. Correctness does
   * not depend on this sweep, because the state machine also deletes an expired stream before any operation on it.
   */
  async wake(): Promise<void> {
    const { readApplied, loggedMillis, sender } = this.#host;
    this.#isSweepPlanned = false;
    const { hasDeadlines, names } = DUE.decode(await readApplied(DUE_QUERY.encode(loggedMillis())));
    const expire = (log: string) => sender.send({ kind: STREAM_OPERATION.expire, log });
    await Promise.all(names.map(expire));
    if (hasDeadlines) this.#planSweep();
  }

  #planSweep(): void {
    if (this.#isSweepPlanned || !this.#host.isLeader()) return;
    this.#isSweepPlanned = true;
    this.#host.wakeAt(this.#host.loggedMillis() + SWEEP_MILLIS);
  }

  stop(): void {
    this.#flusher.stop();
    this.#host.dataBlobs.close();
    this.#summary.stop();
    this.#waiters.stop();
  }
}

/** Answers reads of records. A read that finds no records yet waits until its log changes or its wait time expires. */
class WaitingPages {
  readonly #host: LogHost;
  readonly #pages: PageReader;
  readonly #waiters: Waiters;
  /**
   * Reads in progress, by log and then by query, so that identical reads share one result. When a log changes, its
   * reads are removed from this map, so that a later read never gets an outdated page.
   */
  readonly #underWay = new Map<string, Map<string, Promise<Uint8Array>>>();

  constructor(host: LogHost, pages: PageReader, waiters: Waiters) {
    this.#host = host;
    this.#pages = pages;
    this.#waiters = waiters;
  }

  /** Resolves with an encoded `Page`. Readers of the same page may get the same bytes. */
  async read(query: ReadQuery, caller: Caller): Promise<Uint8Array> {
    let firstId: number | undefined;
    return await this.#waiters.until({
      logs: [query.log],
      millis: query.waitMillis,
      caller,
      attempt: async () => {
        if (firstId === undefined) await this.#host.barrier(caller.timeoutMillis);
        return await this.#page(query);
      },
      isFinal: (page) => {
        // An answer that lists extents (places in data blobs) instead of records also means that records exist.
        if (namesExtents(page)) return true;
        const head = decodePageHead(page);
        firstId ??= head.id;
        // Also stop waiting if the log's id has changed, which means that the log was created or deleted meanwhile.
        return head.id !== firstId || isWorthSending(head, query);
      },
    });
  }

  /** True if calls of `changed` can be skipped, because no read is in progress. */
  get isIdle(): boolean {
    return this.#underWay.size === 0;
  }

  changed(log: string): void {
    this.#underWay.delete(log);
  }

  #page(query: ReadQuery): Promise<Uint8Array> {
    const { log, from, sinceMillis, limit, readTokenBytes } = query;
    const place = `${from} ${sinceMillis} ${limit} ${readTokenBytes}`;
    const pages = this.#underWay.get(log) ?? new Map<string, Promise<Uint8Array>>();
    const shared = pages.get(place);
    if (shared !== undefined) return shared;
    const page = this.#pages.page(query, this.#host.readHint).finally(() => {
      pages.delete(place);
      if (pages.size === 0 && this.#underWay.get(log) === pages) this.#underWay.delete(log);
    });
    this.#underWay.set(log, pages.set(place, page));
    return page;
  }
}

/** Whether a waiting read should return: the page has a record, or the wanted record will never come. */
const isWorthSending = ({ isClosed, firstIndex, nextIndex, start }: PageHead, { from }: ReadQuery): boolean =>
  start !== nextIndex || isClosed || (from !== 0 && from < firstIndex);
