/**
 * The workload that puts stress on the disks: the load generator of `bench` (load/load.ts) appends records to named
 * logs, and every record is verified. This is the main file of the folder.
 *
 * A run can write more than the disks hold, so the records cannot all wait for a check at the end. A verifier follows
 * each log, reads every scribe's copy, and only then trims the log (verifier.ts, copies.ts). expected-log.ts knows what
 * the verifier must find. If the verifiers fall too far behind, appends are left out, which bounds memory and disk space.
 *
 * Records that are all trimmed in order would free whole data blobs, and never be compacted. So a small share of the
 * appends goes to long-lived logs. Those records are left behind in nearly empty data blobs, from which the leader must
 * move them. A few appends go to permanent logs, so that the last check finds records of every age.
 */
import { setMaxListeners } from 'node:events';
import { setTimeout as pause } from 'node:timers/promises';
import type { NamedLog } from '../../../apps/logs/client/named-log.ts';
import { NamedLogs } from '../../../apps/logs/client/named-logs.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../base/errors.ts';
import { formatBytes } from '../../../base/format.ts';
import { sum } from '../../../base/statistics.ts';
import { Client } from '../../../node/client/client.ts';
import { type LoadOptions, runLoad } from '../../load/load.ts';
import type { Recorded } from '../../load/recorder.ts';
import { WrongAnswer } from '../answers.ts';
import type { Call } from '../clients.ts';
import { clientOptionsOf, inShard, type Servers, type Stats, type Target } from '../target.ts';
import type { Workload, WorkloadContext } from '../workload.ts';
import { Copies } from './copies.ts';
import { ExpectedLog } from './expected-log.ts';
import {
  batchOf,
  LONG_LIVED_BYTES,
  maxBacklogBytesOf,
  maxRateOf,
  meanBatchOf,
  meanRecordBytesOf,
  type RecordOptions,
} from './plan.ts';
import { Verifier } from './verifier.ts';

interface RecordContext extends Pick<WorkloadContext, 'fail'> {
  /** The state machine of each shard must have named logs. The certificate, if any, must be an admin's. */
  readonly target: Servers & Pick<Target, 'shards' | 'prefix' | 'isArchiveBehind'>;
  readonly observe: (call: Call, shard: number) => void;
  readonly note?: (text: string) => void;
}

/** One append in this many goes to a long-lived log. */
const LONG_LIVED_PERIOD = 16;
const LIFETIMES = ['short-lived', 'long-lived', 'permanent'] as const;
const SHORT_LIVED_BYTES = 256 * 1024;
/** The servers have just started, and their compilers need most of this warm-up. It ends earlier at a steady rate. */
const MEASUREMENT = { warmupSeconds: 10, seconds: 4 };
/** Without a given rate, the load runs at this share of the measured maximum. The rest is for catching up after a fault. */
const SHARE_OF_MAXIMUM = 0.75;
/** The pause between two rounds of a verifier or a reader. */
const REST_MILLIS = 500;
const POLL_MILLIS = 50;
/** A wait fails after this long without progress. A scribe may pause its repairs for a minute. */
const PATIENCE_MILLIS = 120_000;
/** After a recovery, appends that are later than this are left out. They would be charged to the next fault. */
const OVERDUE_MILLIS = 1000;
/** The report has a doubt if more than this share of the appends was left out. */
const NOTABLE_SHARE = 0.1;
const ANSWERED = { kind: 'answered', result: null } as const;

interface LoadedLog {
  readonly shard: number;
  readonly writer: NamedLog;
  readonly verifier: Verifier;
  /** When the verifier began its last successful round. */
  verifiedAtMillis: number;
}

/** Permanent appends get ever rarer, so that a billion rounds have only a thousand. */
function lifetimeOf(round: number): (typeof LIFETIMES)[number] {
  if (Math.round(Math.cbrt(round)) ** 3 === round) return 'permanent';
  return round % LONG_LIVED_PERIOD === 0 ? 'long-lived' : 'short-lived';
}

/** Connects to all shards. Without a rate, it also measures the maximum, which takes some seconds. */
export async function openRecords(options: RecordOptions, context: RecordContext): Promise<Workload> {
  const workload = new RecordWorkload(options, context);
  try {
    await workload.open();
    return workload;
  } catch (error) {
    await workload.close();
    throw error;
  }
}

class RecordWorkload implements Workload {
  readonly #options: RecordOptions;
  readonly #context: RecordContext;
  readonly #clients: Client[] = [];
  readonly #copies: Copies[] = [];
  /** A log for each shard, block size and lifetime, sorted in that way. */
  readonly #logs: LoadedLog[] = [];
  /** Stops the writers, and the verifiers and readers that follow them. */
  readonly #stopping = new AbortController();
  readonly #closing = new AbortController();
  readonly #running: Promise<unknown>[] = [];
  #failure: Error | null = null;
  #rate = 0;
  #maxBacklogBytes: number;
  #maximumRate: number | null = null;
  /** When the run's load began. The calls that have measured the maximum are verified, but not reported. */
  #startMillis = Number.POSITIVE_INFINITY;
  #appendsInFlight = 0;
  #acknowledgedRecords = 0;
  #dueRecords = 0;
  /** The appends that were due before this time are left out. */
  #overdueBeforeMillis = 0;
  readonly #leftOut = { overdue: 0, verification: 0, archive: 0 };

  constructor(options: RecordOptions, context: RecordContext) {
    this.#options = options;
    this.#context = context;
    this.#maxBacklogBytes = maxBacklogBytesOf(options);
    setMaxListeners(0, this.#stopping.signal, this.#closing.signal);
  }

  async open(): Promise<void> {
    const { shards = [0] } = this.#context.target;
    for (const shard of shards) await this.#openShard(shard, LONG_LIVED_BYTES / shards.length);
    for (const log of this.#logs) {
      this.#repeat(async () => {
        const beganMillis = performance.now();
        if (await log.verifier.advance()) log.verifiedAtMillis = beganMillis;
      });
      if (log.verifier.isLongLived) this.#repeat(() => log.verifier.follow());
    }
    this.#rate = this.#options.rate ?? (await this.#chooseRate());
    this.#maxBacklogBytes = maxBacklogBytesOf({ ...this.#options, rate: this.#rate });
  }

  start(): void {
    this.#startMillis = performance.now();
    const rate = this.#rate / meanBatchOf(this.#options);
    this.#watch(this.#runLoad({ rate, seconds: Number.POSITIVE_INFINITY, warmupSeconds: 0 }));
  }

  /** Also waits until every scribe has delivered the flushed records, so that the next fault meets complete copies. */
  async served(): Promise<void> {
    const sinceMillis = performance.now();
    const before = this.#acknowledgedRecords;
    for (const copies of this.#copies) copies.forgetScribes();
    await this.#untilEach("every scribe's copy", (log) => () => log.verifiedAtMillis >= sinceMillis);
    await this.#until(
      () => 'an acknowledged record',
      () => this.#acknowledgedRecords > before,
    );
    this.#overdueBeforeMillis = performance.now() - OVERDUE_MILLIS;
  }

  async closePhase(): Promise<void> {
    if (this.#failure !== null) throw this.#failure;
  }

  async finish(): Promise<void> {
    this.#stopping.abort();
    await Promise.all(this.#running);
    await this.#untilAnswered();
    for (const copies of this.#copies) copies.forgetScribes();
    await this.#untilEach("every scribe's copy", ({ verifier }) => {
      const cursor = { ...verifier.retired };
      return async () => (await verifier.verifyToEnd(cursor)) || (await pause(REST_MILLIS, false));
    });
  }

  async readAgain(servers: Servers): Promise<void> {
    const clients = new Map<number, Client>();
    try {
      for (const shard of this.#context.target.shards ?? [0])
        clients.set(shard, await Client.connect(clientOptionsOf(inShard(servers, shard))));
      await this.#untilEach('a read', ({ shard, verifier }) => {
        const cursor = { ...verifier.retired };
        const log = new NamedLogs(clients.get(shard)!).log(verifier.expected.name);
        return () => verifier.readToEnd(cursor, log);
      });
    } finally {
      await Promise.all([...clients.values()].map((client) => client.close()));
    }
  }

  stats(): Stats {
    return {
      ...(this.#maximumRate !== null && { 'records: maximum per second': this.#maximumRate }),
      'records: planned per second': this.#rate,
      'records: acknowledged': this.#acknowledgedRecords,
      'records: verified on every scribe': this.#total(({ verified }) => verified.index - 1),
      'records: verified after compaction, at least': this.#total(({ compactedRecords }) => compactedRecords),
      'records: left out, overdue after a fault': this.#leftOut.overdue,
      'records: left out for the verification': this.#leftOut.verification,
      'records: left out for the archive': this.#leftOut.archive,
    };
  }

  doubts(): string[] {
    const { overdue, verification, archive } = this.#leftOut;
    const share = (overdue + verification + archive) / this.#dueRecords;
    const most = Math.max(overdue, verification, archive);
    const slowest = most === overdue ? 'cluster' : most === archive ? 'archive' : 'verification';
    return [
      share > NOTABLE_SHARE &&
        `${Math.round(100 * share)} % of the planned records were never sent, mostly because the ${slowest} fell behind. That can also delay “rate back”.`,
      this.#rate < SHARE_OF_MAXIMUM * (this.#maximumRate ?? 0) &&
        `The free disk space kept the load below ${100 * SHARE_OF_MAXIMUM} % of the maximum.`,
    ].filter((doubt) => doubt !== false);
  }

  async close(): Promise<void> {
    this.#stopping.abort();
    this.#closing.abort();
    await Promise.all([...this.#clients.map((client) => client.close()), ...this.#running]);
  }

  async #openShard(shard: number, longLivedBytes: number): Promise<void> {
    const { seed, blockSizes, compressibility } = this.#options;
    const target = inShard(this.#context.target, shard);
    const client = await Client.connect(clientOptionsOf(target));
    this.#clients.push(client);
    const copies = new Copies(target, this.#closing.signal);
    this.#copies.push(copies);
    const writers = new NamedLogs(client);
    const roundBytes = sum(blockSizes.map((size) => size * batchOf(size)));
    for (const blockSize of blockSizes)
      for (const lifetime of LIFETIMES) {
        const number = this.#logs.length;
        const name = `${target.prefix}${lifetime}-${number}-of-${blockSize}-bytes-in-shard-${shard}`;
        const batch = batchOf(blockSize);
        // Each log has a seed of its own, so that a record in the wrong log is noticed.
        const expected = new ExpectedLog(name, batch, { seed: seed + number, blockSize, compressibility });
        const isLong = lifetime !== 'short-lived';
        const keptBytes = {
          'short-lived': SHORT_LIVED_BYTES,
          'long-lived': (longLivedBytes * batch * blockSize) / roundBytes,
          permanent: Number.POSITIVE_INFINITY,
        }[lifetime];
        const verifier = new Verifier(expected, { isLong, keptBytes }, client, copies);
        this.#logs.push({ shard, writer: writers.log(name), verifier, verifiedAtMillis: 0 });
      }
  }

  async #chooseRate(): Promise<number> {
    const { note } = this.#context;
    const inBytes = (rate: number): string => `${formatBytes(rate * meanRecordBytesOf(this.#options))}/s`;
    note?.('measuring the maximum rate of records; --rate skips this');
    const measuring = this.#runLoad({ rate: null, ...MEASUREMENT }).then(async (recorded) => {
      await this.#untilAnswered();
      return recorded;
    });
    const recorded = await measuring.catch((error: Error) => this.#fail(error));
    // The failure ends the run in its first step, so that it gets a verdict and a report.
    if (recorded === undefined) return 1;
    if (recorded.acknowledged === 0)
      throw new ScriptoriumError(
        'DEADLINE_EXCEEDED',
        `no record was acknowledged in ${MEASUREMENT.seconds} s, so no fault was injected; give a low --rate`,
      );
    this.#maximumRate = Math.ceil(recorded.throughput * meanBatchOf(this.#options));
    const wanted = Math.ceil(SHARE_OF_MAXIMUM * this.#maximumRate);
    const rate = Math.min(wanted, maxRateOf(this.#options));
    const limit = rate < wanted ? '; more free disk space would allow more' : '';
    note?.(`the maximum is ${inBytes(this.#maximumRate)}; writing ${inBytes(rate)} (--rate ${rate})${limit}`);
    return rate;
  }

  /** The load generator counts appends, because their numbers of records differ. */
  #runLoad(options: Pick<LoadOptions, 'rate' | 'seconds' | 'warmupSeconds'>): Promise<Recorded> {
    const target = { caller: () => this.#append.bind(this), acknowledged() {} };
    return runLoad(target, {
      ...options,
      queueDepth: this.#options.queueDepth,
      batch: 1,
      signal: this.#stopping.signal,
    });
  }

  async #append(number: number, startMillis: number): Promise<void> {
    const appendsInRound = this.#logs.length / LIFETIMES.length;
    const lifetime = LIFETIMES.indexOf(lifetimeOf(Math.floor(number / appendsInRound)));
    const { shard, writer, verifier } = this.#logs[LIFETIMES.length * (number % appendsInRound) + lifetime]!;
    const { expected } = verifier;
    if (this.#stopping.signal.aborted) throw new ScriptoriumError('CLOSED', 'the load has ended');
    const isReported = startMillis >= this.#startMillis;
    const obstacle = this.#whyLeftOut(verifier, startMillis);
    if (isReported) this.#dueRecords += expected.batch;
    if (obstacle !== null) {
      if (!isReported) throw new ScriptoriumError('OVERLOADED', 'the verification is too far behind');
      this.#leftOut[obstacle] += expected.batch;
      return;
    }
    const { sequence, records } = expected.begin();
    this.#appendsInFlight += 1;
    const answer = await writer.appendBatch(records).catch((error: unknown) => error);
    this.#appendsInFlight -= 1;
    try {
      const outcome = this.#noteAnswer(expected, sequence, answer);
      const bytes = records.length * expected.blockSize;
      const call = {
        isWrite: true,
        startMillis,
        endMillis: performance.now(),
        outcome,
        records: records.length,
        bytes,
      };
      if (isReported) this.#context.observe(call, shard);
    } catch (error) {
      // The load generator would drop the error of an append that ends after the load.
      this.#fail(error as Error);
    }
    if (typeof answer !== 'number') throw answer;
  }

  /** `answer` is the index of the append, or its error. */
  #noteAnswer(expected: ExpectedLog, sequence: number, answer: unknown): Call['outcome'] {
    if (typeof answer === 'number') {
      expected.acknowledged(sequence, answer);
      this.#acknowledgedRecords += expected.batch;
      return ANSWERED;
    }
    if (!isScriptoriumError(answer)) throw answer;
    const kind = answer.outcome === 'not-executed' ? answer.outcome : 'unknown';
    expected.failed(sequence, kind);
    return { kind, why: answer.code };
  }

  #whyLeftOut({ isLongLived }: Verifier, dueMillis: number): 'overdue' | 'verification' | 'archive' | null {
    if (dueMillis < this.#overdueBeforeMillis) return 'overdue';
    if (!isLongLived && this.#context.target.isArchiveBehind?.() === true) return 'archive';
    return this.#total(({ backlogBytes }) => backlogBytes) > this.#maxBacklogBytes ? 'verification' : null;
  }

  #total(countOf: (verifier: Verifier) => number): number {
    return this.#logs.reduce((total, { verifier }) => total + countOf(verifier), 0);
  }

  #repeat(step: () => Promise<unknown>): void {
    const { signal } = this.#stopping;
    const loop = async (): Promise<void> => {
      while (!signal.aborted) await Promise.all([step(), pause(REST_MILLIS, null, { signal }).catch(() => {})]);
    };
    this.#watch(loop());
  }

  #watch(work: Promise<unknown>): void {
    this.#running.push(work.catch((error: Error) => this.#fail(error)));
  }

  #fail(error: Error): undefined {
    if (this.#closing.signal.aborted) return;
    this.#failure ??= error;
    this.#stopping.abort();
    this.#context.fail({ verdict: error instanceof WrongAnswer ? 'invalid' : 'unknown', report: error.message });
  }

  #untilAnswered(): Promise<void> {
    return this.#until(
      () => 'the answers to the last appends',
      () => this.#appendsInFlight === 0,
    );
  }

  /** Waits for a condition of each log, for as long as that log's verifier makes progress. */
  async #untilEach(what: string, conditionOf: (log: LoadedLog) => () => boolean | Promise<boolean>): Promise<void> {
    const untilOne = (log: LoadedLog): Promise<void> => {
      const { verifier } = log;
      const describe = () => `${what} of the log ${verifier.expected.name}: ${verifier.obstacle ?? 'no answer'}`;
      return this.#until(describe, conditionOf(log), () => verifier.progress);
    };
    await Promise.all(this.#logs.map(untilOne));
  }

  async #until(what: () => string, holds: () => boolean | Promise<boolean>, progress = () => 0): Promise<void> {
    let last = { progress: progress(), millis: performance.now() };
    while (this.#failure === null && !(await holds())) {
      if (progress() !== last.progress) last = { progress: progress(), millis: performance.now() };
      if (performance.now() - last.millis > PATIENCE_MILLIS)
        throw new Error(`waited ${PATIENCE_MILLIS / 1000} s in vain for ${what()}`);
      await pause(POLL_MILLIS, null, { signal: this.#closing.signal });
    }
    if (this.#failure !== null) throw this.#failure;
  }
}
