/**
 * The main loop of `scriptorium stress`, which checks that a cluster keeps its guarantees under faults, as Jepsen does.
 *
 * A run combines a target with workloads. The target (target.ts) is the cluster under test, and decides which faults
 * occur. There are three kinds of target:
 * - a local cluster (own-cluster.ts, faults.ts);
 * - a fleet of remote hosts (fleet/);
 * - an existing cluster, into which no faults are injected (running-cluster.ts).
 *
 * A workload (workload.ts) is a set of clients that keep reading and writing, and a checker of the answers that they
 * get. There are workloads for the disks (records/), the key-value store (store-workload.ts) and a user's state
 * machine (machine/). The project's own tests pass in further workloads and faults (test/tools/stress).
 *
 * The run proceeds in phases. A phase consists of one fault and the recovery from it, and is checked while the next
 * phase runs. At the end, old data is read again, and the scribes' logs are compared.
 * schedule.ts chooses the faults, timeline.ts measures latencies and outages throughout, and
 * headline.ts and report-page.ts present the result.
 */

import { setTimeout as pause } from 'node:timers/promises';
import { formatCount } from '../../base/format.ts';
import { workerStatus } from '../../net/rpc/status-queries.ts';
import { scriptorium } from '../cluster/command.ts';
import { shardFlagsOf } from '../cluster/local-cluster.ts';
import { until } from '../cluster/until.ts';
import { doubtsAtStart } from '../load/noise.ts';
import type { Recorded } from '../load/recorder.ts';
import { WrongAnswer } from './answers.ts';
import { trimServerLogs } from './history-files.ts';
import { Random } from './random.ts';
import type { ReportSaver } from './report-saver.ts';
import { Schedule } from './schedule.ts';
import { ServerWatch } from './server-watch.ts';
import { openInShard, sumOfStats } from './shards.ts';
import { openStore } from './store-workload.ts';
import type { Servers, Stats, Target, TargetFaults } from './target.ts';
import { type CallCounts, type FaultRecord, OUTAGE_MILLIS, RateWatch, Timeline } from './timeline.ts';
import type { OpenWorkload, Workload, WorkloadContext } from './workload.ts';

export interface StressOptions {
  /** How long the load and the faults go on. Default: one round of all faults, or a minute if there are none. */
  readonly seconds?: number | undefined;
  /** Seeds the order of the faults, and the clients' choice of calls. */
  readonly seed: number;
  /** An empty directory for the history files, in which workloads record their calls and answers. */
  readonly directory: string;
  /** The workloads, which run concurrently. Default: the workload of the key-value store. */
  readonly workloads?: readonly OpenWorkload[];
  /** Opens the record load, which serves all shards. It is opened first, because it may measure the idle cluster. */
  readonly load?: (context: Pick<WorkloadContext, 'target' | 'fail'> & Pick<Timeline, 'observe'>) => Promise<Workload>;
  readonly onFault?: (fault: FaultRecord) => void;
  /** Called before the load with each reason to distrust the run's figures, and if the cleanup fails. */
  readonly onDoubt?: (doubt: string) => void;
  /** Called once a second, and when a fault begins, with one line that says where the run stands. */
  readonly onProgress?: (text: string) => void;
  /** Gets the result so far, from time to time and at an abort. */
  readonly saver?: ReportSaver<StressResult>;
  /** Aborting ends the run early. The calls made until then are still checked. */
  readonly signal?: AbortSignal;
}

/** How long the load runs before the first fault, to show its usual rate. */
const USUAL_MILLIS = 1500;
/** The length of a phase without a fault. */
const QUIET_SECONDS = 2;
/** How long the run waits for the rate and the copies once the cluster serves again. */
const PATIENCE_SECONDS = 5;
const RATE_SAMPLE_MILLIS = 50;
const COPIES_POLL_MILLIS = 500;
const NOISE_SAMPLE_MILLIS = 2000;

export interface StressResult extends Readonly<ServerWatch['found']> {
  /** `invalid` if the cluster broke a guarantee, `unknown` if the run could not be checked or lacked a fault. */
  readonly verdict: 'valid' | 'invalid' | 'unknown';
  /** Explains why the verdict is not `valid`. Empty if it is. */
  readonly report: string;
  readonly calls: CallCounts;
  readonly stats: Stats;
  readonly phases: number;
  readonly faults: readonly FaultRecord[];
  readonly gaps: Timeline['gaps'];
  /** False in a result that was saved while the run went on. Such a result is never `valid`. */
  readonly isFinished: boolean;
  /** The warnings of the target and its disks, and the ways in which the workloads were weaker than planned. */
  readonly doubts: readonly string[];
  /** The faults that were asked for, but never began. */
  readonly missedFaults: readonly string[];
  /** The fault from which the cluster had not recovered yet. It is not among `faults`. */
  readonly unfinishedFault: string | null;
  /** The rate before the first fault, in the unit of `recorded.throughput`. 0 if it was not measured. */
  readonly usualRate: number;
  readonly recordBytes: Timeline['recordBytes'];
  readonly underFaults: Readonly<Timeline['underFaults']>;
  readonly recorded: Recorded;
}

/** The exit code of `scriptorium verify` if the logs differ. Any other failure means that it could not compare them. */
const VERIFY_FOUND_WRONG = 5;

class Stress {
  readonly #options: StressOptions;
  readonly #target: Target;
  readonly #schedule: Schedule;
  readonly #faults: FaultRecord[] = [];
  readonly #workloads: Workload[] = [];
  readonly #hosts: ServerWatch;
  #verdict: StressResult['verdict'] = 'valid';
  #report = '';
  #phases = 0;
  #restored: Stats | undefined;
  /** What the run is doing now, in words. */
  #step = '';
  #timeline = new Timeline();
  #isLoading = true;
  #usualRate = 0;

  constructor(options: StressOptions, target: Target) {
    this.#options = options;
    this.#target = target;
    this.#hosts = new ServerWatch(target);
    const { names = [], typicalSeconds } = target.faults ?? {};
    this.#schedule = new Schedule(options.seed, names, options.seconds, typicalSeconds);
  }

  async run(): Promise<StressResult> {
    try {
      await this.#test();
    } finally {
      await this.#target.end().catch((error) => this.#failCleanup(error));
    }
    return this.#result(true);
  }

  async #test(): Promise<void> {
    const { signal, onDoubt, load } = this.#options;
    const timers: NodeJS.Timeout[] = [];
    try {
      for (const doubt of this.#target.doubts ?? []) onDoubt?.(doubt);
      await this.#hosts.open();
      if (onDoubt) for (const doubt of await doubtsAtStart(this.#hosts)) onDoubt(doubt);
      await this.#open();
      await this.#hosts.sample();
      this.#timeline = new Timeline(load !== undefined); // the run's time begins with the load
      this.#step = 'the load';
      timers.push(setInterval(() => this.#tick(), 1000));
      timers.push(setInterval(() => void this.#hosts.sample(), NOISE_SAMPLE_MILLIS));
      // Save at once, because an impatient user's second signal ends the process.
      signal?.addEventListener('abort', this.#save);
      await this.#unlessItFails(() => this.#runPhases());
      this.#isLoading = false;
      this.#step = 'the last reads';
      // Check the last phase even if the cluster did not recover: the answers given until then may have been wrong.
      if (this.#verdict !== 'invalid') await this.#unlessItFails(() => this.#closePhase((it) => it.finish()));
      if (this.#verdict === 'valid') await this.#unlessItFails(() => this.#readAgain(this.#target));
      for (const shard of this.#target.verify ? [0] : new Set([0, ...this.#shards]))
        if (this.#verdict === 'valid') await this.#unlessItFails(() => this.#compareLogs(shard));
      if (this.#verdict === 'valid') await this.#unlessItFails(() => this.#restore());
      this.#step = "the check of the cluster's health";
      if (this.#verdict === 'valid') await this.#unlessItFails(async () => this.#target.healthy?.());
      await Promise.all([this.#hosts.sample(), this.#hosts.poll(this.#timeline.seconds)]);
      this.#hosts.closePhase();
    } finally {
      for (const timer of timers) clearInterval(timer);
      signal?.removeEventListener('abort', this.#save);
      this.#hosts.close();
      await this.#options.saver?.settled();
      await this.#each((it) => it.close(this.#verdict === 'valid').catch((error) => this.#failCleanup(error)));
    }
    this.#step = "the removal of the run's data";
    if (this.#verdict === 'valid') await this.#unlessItFails(async () => this.#target.cleanUp?.());
    const { missed } = this.#schedule;
    if (missed.length > 0)
      this.#fail(
        'unknown',
        `nothing wrong was found, but these faults did not fit into --seconds: ${missed.join(', ')}\n` +
          'Give more time. Without --seconds, each fault comes once.',
      );
  }

  /** A failed cleanup must not cost the report, nor hide a broken guarantee. */
  #failCleanup({ message }: Error): void {
    const failure = `the run could not clean up: ${message}`;
    this.#options.onDoubt?.(failure);
    this.#fail('unknown', `all checks passed, but ${failure}`);
  }

  #result(isFinished: boolean): StressResult {
    const isOpen = !isFinished && this.#verdict === 'valid';
    const { calls, gaps, recordBytes, underFaults } = this.#timeline;
    const { fullScribes, diskWarnings } = this.#hosts;
    return {
      verdict: isOpen ? 'unknown' : this.#verdict,
      report: isOpen
        ? `this report was written during ${this.#step}; nothing wrong was found until then`
        : this.#report,
      isFinished,
      doubts: [
        ...(this.#target.doubts ?? []),
        ...(isFinished && fullScribes.length > 0
          ? [`The disk was full in the end, for scribe ${fullScribes.join(', ')}. Free some space, or lower --rate.`]
          : []),
        ...diskWarnings,
        ...this.#workloads.flatMap((it) => it.doubts?.() ?? []),
      ],
      calls,
      stats: { ...sumOfStats(this.#workloads.map((it) => it.stats())), ...this.#target.stats?.(), ...this.#restored },
      phases: this.#phases,
      faults: this.#faults,
      missedFaults: this.#schedule.missed,
      unfinishedFault: this.#schedule.current,
      gaps,
      usualRate: this.#usualRate,
      recordBytes,
      underFaults,
      recorded: this.#timeline.recorded(isFinished),
      ...this.#hosts.found,
    };
  }

  readonly #save = (): void => void this.#options.saver?.save(() => this.#result(false));

  #tick(): void {
    this.#options.saver?.saveIfDue(() => this.#result(false));
    this.#showProgress();
  }

  #showProgress(): void {
    const { onProgress, signal } = this.#options;
    const { seconds, acknowledged } = this.#timeline;
    if (signal?.aborted === true) onProgress?.(`stopping after ${this.#step}; a second Ctrl+C ends at once`);
    else if (!this.#isLoading) onProgress?.(`final checks: ${this.#step}`);
    else onProgress?.(`${this.#schedule.describe(seconds)}; ${formatCount(acknowledged)} acknowledged`);
  }

  get #shards(): readonly number[] {
    return this.#target.shards ?? [0];
  }

  async #open(): Promise<void> {
    const { seed, directory, workloads = [openStore], load } = this.#options;
    const observe: Timeline['observe'] = (call, shard) => this.#timeline.observe(call, shard);
    const fail: WorkloadContext['fail'] = ({ verdict, report }) => this.#fail(verdict, report);
    if (load) this.#workloads.push(await load({ target: this.#target, observe, fail }));
    const shared = { target: this.#target, random: new Random(seed), directory };
    for (const shard of this.#shards) {
      const context: WorkloadContext = { ...shared, fail, observe: (call) => observe(call, shard) };
      for (const open of workloads) this.#workloads.push(await openInShard(open, context, shard));
    }
  }

  async #each(step: (workload: Workload) => Promise<void>): Promise<void> {
    await Promise.all(this.#workloads.map(step));
  }

  #readAgain(servers: Servers): Promise<void> {
    return this.#each((it) => it.readAgain(servers));
  }

  async #restore(): Promise<void> {
    this.#step = 'the restore from the archive';
    this.#restored = await this.#target.restore?.((servers) => this.#readAgain(servers));
  }

  async #closePhase(check: (workload: Workload) => Promise<void>): Promise<void> {
    await this.#each(check);
    this.#phases += 1;
  }

  /** Runs one step of the run. If the step rejects, its error becomes the verdict and is not thrown. */
  async #unlessItFails(step: () => Promise<void>): Promise<void> {
    try {
      await step();
    } catch (error) {
      const { message } = error as Error;
      this.#fail(
        error instanceof WrongAnswer ? 'invalid' : 'unknown',
        `the run ended early, during ${this.#step}: ${message}`,
      );
      const halted = await this.#whyHalted();
      if (halted !== null) this.#fail('invalid', `the cluster has halted and reports lost data: ${halted}`);
    }
  }

  /**
   * Returns why the cluster has halted, or null if it has not. A halt makes the verdict `invalid`, because the cluster
   * must survive every injected fault.
   */
  async #whyHalted(): Promise<string | null> {
    const { haltedShards } = this.#timeline;
    if (haltedShards.size === 0) return null;
    const { workers, access } = this.#target;
    const asked = [...haltedShards].flatMap((shard) =>
      workers.map((address) => workerStatus(address, { ...access, shard })),
    );
    const all = await Promise.all(asked);
    return all.map((status) => status?.notReady ?? '').find((reason) => reason.startsWith('HALTED')) ?? 'HALTED';
  }

  /** Runs and checks one phase after another, until the run is complete or aborted, or a check fails. */
  async #runPhases(): Promise<void> {
    const { signal, onFault, directory } = this.#options;
    const { faults } = this.#target;
    const timeline = this.#timeline;
    for (const workload of this.#workloads) workload.start();
    await this.#served();
    // The first phase comes even if a slow start has used up the time.
    let nowSeconds = 0;
    if (faults) await this.#measureUsualRate();
    timeline.forgetGap();
    let checked = Promise.resolve();
    while (!this.#schedule.isOver(nowSeconds) && signal?.aborted !== true && this.#verdict === 'valid') {
      const name = this.#schedule.begin(timeline.seconds, faults?.lastInRound);
      const fault = faults && name ? await this.#suffer(faults, name) : await this.#watch();
      this.#schedule.end(timeline.seconds);
      this.#step = 'the load';
      if (fault !== null) {
        this.#faults.push(fault);
        onFault?.(fault);
      }
      this.#hosts.noteMemory(timeline.seconds);
      await trimServerLogs(directory);
      // Wait for the previous check, so that only two phases are in memory: one being checked and one running.
      await checked;
      checked = this.#closePhase((it) => it.closePhase());
      checked.catch(() => {}); // a rejection is thrown later, where `checked` is awaited
      // The reads of a check would time out during a long outage, so no check runs beside a fault that may cause one.
      if (faults?.hasLongOutages) await checked;
      nowSeconds = timeline.seconds;
    }
    await checked;
    if (signal?.aborted === true)
      this.#fail('unknown', 'the run was stopped early; nothing wrong was found until then');
  }

  #served(): Promise<void> {
    return this.#each((it) => it.served());
  }

  async #measureUsualRate(): Promise<void> {
    const { seconds, acknowledged } = this.#timeline;
    await pause(USUAL_MILLIS);
    this.#usualRate = (this.#timeline.acknowledged - acknowledged) / (this.#timeline.seconds - seconds);
  }

  /** Injects a fault, waits for the recovery, and returns what both have cost. */
  async #suffer(faults: TargetFaults, name: string): Promise<FaultRecord> {
    const timeline = this.#timeline;
    this.#step = `the fault ${name}`;
    this.#showProgress();
    timeline.forgetGap();
    const closePhase = timeline.openPhase();
    const startSeconds = timeline.seconds;
    const description = await timeline.underFault(() => faults.inject(name, this.#faults));
    const endSeconds = timeline.seconds;
    const recovery = await this.#recover(faults);
    const times = { startSeconds, endSeconds, recoveredSeconds: timeline.seconds };
    return { name, description, ...times, ...closePhase(), ...recovery, observed: this.#hosts.closePhase() };
  }

  /** Waits until the cluster serves again after a fault, and measures when the rate and the copies were back. */
  async #recover(faults: TargetFaults): Promise<Pick<FaultRecord, 'rateBack' | 'copiesBack'>> {
    const timeline = this.#timeline;
    const endSeconds = timeline.seconds;
    const recoveryAt = (at: number | null) => ({ seconds: (at ?? timeline.seconds) - endSeconds, isBack: at !== null });
    let lastSeconds = Infinity;
    const isPatient = (): boolean => timeline.seconds < lastSeconds;
    const rate = async () => {
      const watch = new RateWatch(this.#usualRate);
      for (; watch.backSeconds === null && isPatient(); await pause(RATE_SAMPLE_MILLIS))
        watch.sample(timeline.seconds, timeline.acknowledged);
      return recoveryAt(watch.backSeconds);
    };
    const copies = async () => {
      for (; isPatient(); await pause(COPIES_POLL_MILLIS)) {
        const { seconds } = timeline;
        if (await this.#hosts.poll(seconds)) return recoveryAt(seconds);
      }
      return recoveryAt(null);
    };
    try {
      const rateBack = rate();
      await faults.caughtUp();
      const served = this.#served().then(() => {
        lastSeconds = timeline.seconds + PATIENCE_SECONDS;
      });
      const [copiesBack] = await Promise.all([copies(), served]);
      return { rateBack: await rateBack, copiesBack };
    } finally {
      lastSeconds = 0;
    }
  }

  /** Lets the load run without a fault. If the run injects no faults at all, returns the phase's longest outage. */
  async #watch(): Promise<FaultRecord | null> {
    const timeline = this.#timeline;
    const closePhase = timeline.openPhase();
    await pause(1000 * Math.max(0, Math.min(QUIET_SECONDS, this.#schedule.seconds - timeline.seconds)));
    await this.#served();
    const cost = closePhase();
    await this.#hosts.poll(timeline.seconds);
    const observed = this.#hosts.closePhase();
    if (this.#target.faults || cost.longestGapMillis <= OUTAGE_MILLIS) return null;
    const endSeconds = cost.gapEndSeconds;
    const times = { startSeconds: endSeconds - cost.longestGapMillis / 1000, endSeconds, recoveredSeconds: endSeconds };
    return { name: 'outage', description: 'no write was acknowledged', ...times, ...cost, observed };
  }

  async #compareLogs(shard: number): Promise<void> {
    this.#step = "the comparison of the scribes' logs";
    const { clusterFlags, tls } = this.#target;
    const flags = [...clusterFlags, ...shardFlagsOf(shard), ...(tls === undefined ? [] : ['--tls', tls])];
    let output = '';
    let ended: number | null = null;
    try {
      await until('the logs of the scribes to match', async () => {
        const { code, stdout, stderr } = await (this.#target.verify?.() ?? scriptorium('verify', ...flags));
        output = stdout + stderr;
        ended = code;
        return code === 0 ? true : undefined;
      });
    } catch {
      if (ended === VERIFY_FOUND_WRONG) this.#fail('invalid', `the scribes' logs differ:\n${output}`);
      else this.#fail('unknown', `the scribes' logs could not be compared:\n${output}`);
    }
  }

  /** Records a failure. `invalid` overrides `unknown`, and the first report for a verdict is kept. */
  #fail(verdict: 'invalid' | 'unknown', report: string): void {
    if (this.#verdict === 'invalid' || this.#verdict === verdict) return;
    this.#verdict = verdict;
    this.#report = report;
  }
}

/** Runs a stress test, and always closes `target`. Failures of the cluster are reported in the result, not thrown. */
export const runStress = (target: Target, options: StressOptions): Promise<StressResult> =>
  new Stress(options, target).run();
