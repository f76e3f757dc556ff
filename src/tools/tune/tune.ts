/**
 * The core of `scriptorium tune`, which finds the best load and the best server settings for the user's hardware. A
 * load is a number of calls in flight and a number of commands per call. A setting is one value for one option of the
 * servers. The user may give a goal, which is a limit on the latency. The steps are:
 *
 * 1. Measure a grid of loads (the "sweep"), measure the best of them again (the "contenders"), and choose one load
 *    (load-choice.ts).
 * 2. Near that load, measure each setting of settings.ts.
 * 3. Measure the best setting and the defaults alternately, and test whether they differ (statistics.ts).
 * 4. If the user asked for it, apply a setting that is clearly better.
 *
 * Each candidate (a load or a setting) is measured in many short periods, called windows. The candidates take turns in
 * rounds of one window each, so that a disturbance affects all of them alike. describe.ts and page.ts present the
 * report.
 */
import { ScriptoriumError } from '../../base/errors.ts';
import { formatCount } from '../../base/format.ts';
import { median } from '../../base/statistics.ts';
import type { Settings } from '../../wire/client-protocol.ts';
import { describeEnvironment, type Environment } from '../bench/environment.ts';
import type { Limit } from '../bench/limit.ts';
import { failedCalls, measureTarget } from '../bench/report.ts';
import { type Hardware, lastOfQuorum } from '../load/hardware.ts';
import { countsOf, LatencyHistogram } from '../load/latencies.ts';
import { MAX_BYTES_IN_FLIGHT, runLoad, type Target } from '../load/load.ts';
import { doubtsAtStart, type HostNoise, NoiseWatch } from '../load/noise.ts';
import type { Recorded } from '../load/recorder.ts';
import type { Subject } from '../load/subject.ts';
import { absencesIn, type Reading, utilizationBetween } from '../load/utilization.ts';
import { isMostlyRefused } from '../machine/costs.ts';
import { describeErrors, type MachineErrors } from '../machine/errors.ts';
import { type Goal, keeps } from './goal.ts';
import {
  chooseLoad,
  contendersOf,
  isFarBeyond,
  isSameLoad,
  type Load,
  type LoadChoice,
  type Point,
  WORTH,
} from './load-choice.ts';
import { LEASE_MILLIS, ownerOf, SETTINGS, type Setting } from './settings.ts';
import { type Range, rangeOfMedian } from './statistics.ts';

const TUNE_SCHEMA = 5;

/** A system under test whose settings can be changed between measurements. */
export interface Tunable extends Subject {
  /**
   * The kind of calls. With `typed` and `bytes`, each call is one command of a user's typed or byte-level state
   * machine.
   */
  readonly workload: 'journal' | 'append' | 'synthetic' | 'typed' | 'bytes';
  /** Whether this is a cluster that was already running. Its current settings then count as the defaults. */
  readonly isRunning: boolean;
  /** The settings in force before the tuning. `maxBatchBytes` is absent if the leader adapts it to the load. */
  readonly defaults: Settings;
  /** What the user's state machine has thrown so far. */
  readonly errors?: MachineErrors;
  /** Returns the share of the calls so far that the user's state machine has refused, from 0 to 1. */
  refusedShare?(): number;
  /** Applies this setting for the next window, and resets all other options to their defaults. */
  use(setting: Setting | null): Promise<void>;
}

export interface TuneOptions {
  readonly subject: Tunable;
  /**
   * Applies a setting so that it stays in force after the tuning. Called only for a setting that was clearly better
   * than the defaults, and was not worse in a final measurement.
   */
  readonly keep?: ((setting: Setting) => Promise<void>) | undefined;
  readonly goal: Goal;
  readonly blockSize: number;
  /** The percentage of each value that a compressor can remove. Default: 0. */
  readonly compressibility?: number;
  /** The approximate duration of the whole tuning. */
  readonly seconds: number;
  /** Aborting ends the measurement and keeps the results so far. If there are none, `run` rejects with ABORTED. */
  readonly signal: AbortSignal;
  onProgress(text: string): void;
  /** Called before the first load, with a sentence about each host that is already busy. */
  onDoubt?(text: string): void;
  /**
   * Called if the subject fails, for example because its disk is full. The measurement then ends with the results so
   * far. If there are none, `Tuning.run` rejects with the error.
   */
  onFailure(error: unknown): void;
}

interface SettingResult {
  /** Null stands for the default settings. */
  readonly setting: Setting | null;
  readonly point: Point;
}

interface Verdict {
  /**
   * The result for the defaults:
   * - `behind`: the defaults are clearly slower. The setting gains more than 5 % in throughput.
   * - `level`: the defaults are good enough, for one of two reasons:
   *   1. The setting gains little: at most 5 % in the median, and at most 10 % with 95 % confidence.
   *   2. The setting is clearly faster, but misses a latency goal that the defaults meet.
   * - `unsure`: the measurements vary too much to decide.
   */
  readonly kind: 'behind' | 'level' | 'unsure';
  /** The throughput with the setting, divided by the throughput with the defaults. */
  readonly ratio: Range;
}

/**
 * Decides whether a setting is better than the defaults. Each of `ratios` comes from two adjacent windows, and is the
 * throughput with the setting divided by the throughput with the defaults.
 */
export function verdictOf(ratios: readonly number[]): Verdict {
  const ratio = rangeOfMedian(ratios);
  if (ratio.min > 1 && ratio.median > 1 + WORTH) return { kind: 'behind', ratio };
  const isLevel = ratio.median <= 1 + WORTH && ratio.max <= 1 + 2 * WORTH;
  return { kind: isLevel ? 'level' : 'unsure', ratio };
}

type MachineFaults = Pick<TuneReport, 'thrown' | 'refusedShare'>;

/** False if the user's state machine has thrown errors or refused most calls. It then did not do its usual work. */
export const isRealistic = ({ thrown, refusedShare }: MachineFaults): boolean =>
  thrown === null && !isMostlyRefused(refusedShare);

interface Applied {
  /**
   * - `kept`: the servers use the setting until they restart.
   * - `stored`: the setting is also in their settings file, so it survives a restart.
   * - `worse`: the setting did worse in the final measurement, and was not applied.
   * - `unconfirmed`: the final measurement ended early, so the setting was not applied.
   * - `withheld`: the load did not resemble real use (`isRealistic`), so the setting was not applied.
   * - `unknown`: not every server confirmed that it applied the setting.
   */
  readonly kind: 'kept' | 'stored' | 'worse' | 'unconfirmed' | 'withheld' | 'unknown';
  /**
   * The throughput with the setting divided by the throughput with the defaults, in the final measurement. Null if that
   * measurement has no result.
   */
  readonly ratio: number | null;
}

export interface TuneReport extends Pick<Tunable, 'workload' | 'isRunning' | 'defaults'> {
  readonly schema: number;
  /** The latency goal. Null means that the tuning sought the highest throughput at any latency. */
  readonly goal: Goal;
  readonly blockSize: number;
  /** The measured throughput and latency of each load. */
  readonly points: readonly Point[];
  readonly choice: LoadChoice;
  /** The result of each setting at or near the chosen load. The defaults come first. */
  readonly settings: readonly SettingResult[];
  /** The paired comparison of the best setting with the defaults. Null if the tuning ended before that step. */
  readonly abRun: { readonly setting: Setting; readonly verdict: Verdict } | null;
  /** The outcome of applying the best setting. Null if that was not attempted. */
  readonly applied: Applied | null;
  /** The bottleneck of the chosen load. Null if the tuning ended before it was looked for. */
  readonly limit: Limit | null;
  readonly hardware: Hardware;
  /** Describes the errors that the user's state machine threw. Null if it threw none. */
  readonly thrown: string | null;
  /** The share of the calls that the user's state machine has refused, from 0 to 1. */
  readonly refusedShare: number;
  /** A warning for each server that failed or stopped leading during the tuning. */
  readonly absences: readonly string[];
  /** What other programs and hypervisors took from each host during the tuning. */
  readonly noise: readonly HostNoise[];
  /** The throughput of the chosen load in each round. */
  readonly rounds: readonly number[];
  /** False if time ran out before everything was measured once, or if the user ended the measurement. */
  readonly isComplete: boolean;
  readonly environment: Environment;
}

/**
 * True if the state machine threw errors, if no load meets the goal, or if a better setting was to be applied but was
 * withheld. In each case the user has something to fix before the next tuning.
 */
export const hasFailed = ({ thrown, choice, applied }: TuneReport): boolean =>
  thrown !== null || !choice.isKept || applied?.kind === 'withheld';

/**
 * When each part of the tuning ends, as a share of the total duration. The comparison of the best setting with the
 * defaults takes the remaining time.
 */
const WARMUP_UNTIL = 0.08;
const SWEEP_UNTIL = 0.35;
const CONTENDERS_UNTIL = 0.5;
const SETTINGS_UNTIL = 0.68;
/** The final measurement before a setting is applied comes on top of the total duration, and takes this share of it. */
const APPLY_PART = 0.2;
/** A 95 % confidence interval needs this many pairs of windows. They are measured even if time has run out. */
const MIN_PAIRS = 6;

/** The bounds of a window's length. Within them, windows are shortened so that at least MIN_ROUNDS rounds fit. */
const LONGEST_WINDOW_SECONDS = 0.6;
const SHORTEST_WINDOW_SECONDS = 0.02;
const MIN_ROUNDS = 3;
/**
 * A window lasts at least this many times the latency of a call. On a slow network, a shorter window could end before
 * any answer arrives.
 */
const CALLS_IN_WINDOW = 4;
/** The length of the unmeasured warm-up before each window, as a share of the window. */
const SETTLING_PART = 0.4;
/** The duration of an extra run that finds a bottleneck, as a share of the total duration. */
const LIMIT_PART = 0.01;

const BATCHES = [1, 8, 64, 512];
const MAX_QUEUE_DEPTH = 4096;
const MAX_BYTES_PER_CALL = 1024 * 1024;
/** The approximate overhead of one command in a batch, in addition to its value. */
const BYTES_AROUND_VALUE = 48;

/** Whether the load consists of commands of the user's own state machine. */
export const isMachine = ({ workload }: Pick<Tunable, 'workload'>): boolean => ['typed', 'bytes'].includes(workload);

/** Returns the grid of loads to try: each batch size with 1, 2, 4, … calls in flight, up to the limits on bytes. */
export function loadsFor(blockSize: number, batches = BATCHES): readonly Load[] {
  const loads: Load[] = [];
  for (const batch of batches)
    for (let queueDepth = 1; queueDepth <= MAX_QUEUE_DEPTH; queueDepth *= 2) {
      const callBytes = batch * (blockSize + BYTES_AROUND_VALUE);
      if (batch > 1 && callBytes > MAX_BYTES_PER_CALL) continue;
      if (queueDepth === 1 || queueDepth * callBytes <= MAX_BYTES_IN_FLIGHT) loads.push({ queueDepth, batch });
    }
  return loads;
}

/** Collects the windows in which one load was measured with one setting. */
class Series {
  readonly load: Load;
  /** Null stands for the default settings. */
  readonly setting: Setting | null;
  /** The throughput of each window, in order. A window with a failed call counts as 0. */
  readonly throughputs: number[] = [];
  /** The result so far. Null until a window has had answers and no failure. */
  point: Point | null = null;
  /** The calls of all windows. A median of the windows' percentiles would hide a stall that hits only some windows. */
  readonly #latencies = new LatencyHistogram();

  constructor(load: Load, setting: Setting | null = null) {
    this.load = load;
    this.setting = setting;
  }

  add(recorded: Recorded): void {
    const { latencyMicros, histogram } = recorded;
    this.throughputs.push(failedCalls(recorded) === 0 ? recorded.throughput : 0);
    for (const { micros, count } of countsOf(histogram)) this.#latencies.record(micros / 1000, count);
    const throughput = median(this.throughputs.filter((it) => it > 0));
    if (throughput === null) return;
    const calmest = this.point?.calmestMicros ?? latencyMicros;
    const calmestMicros = this.throughputs.at(-1)! > 0 && latencyMicros.p99 < calmest.p99 ? latencyMicros : calmest;
    this.point = { ...this.load, throughput, latencyMicros: this.#latencies.summary(), calmestMicros };
  }
}

/** One execution of `scriptorium tune`. Call `run` once. */
export class Tuning {
  readonly #options: TuneOptions;
  readonly #failed = new AbortController();
  readonly #signal: AbortSignal;
  /** The servers' counters before each round. They reveal a server that was down for only part of the tuning. */
  readonly #readings: (readonly Reading[])[] = [];
  readonly #noise: NoiseWatch;
  #start = performance.now();
  /** Says what the tuning is doing now, for the line of progress. */
  #step = (): string => 'warming up';
  #lastProgressSecond = -1;
  #shortestWindow = SHORTEST_WINDOW_SECONDS;
  /** False if a step ended before it had measured each of its candidates once. */
  #isComplete = true;

  constructor(options: TuneOptions) {
    this.#options = options;
    this.#noise = new NoiseWatch(options.subject.system);
    this.#signal = AbortSignal.any([options.signal, this.#failed.signal]);
  }

  async run(): Promise<TuneReport> {
    const { subject, goal, blockSize, seconds } = this.#options;
    const environment = describeEnvironment(subject.system); // before the tuning itself raises the load average
    const { onDoubt } = this.#options;
    if (onDoubt !== undefined) for (const doubt of await doubtsAtStart(subject.system)) onDoubt(doubt);
    const hardware = await subject.system.hardware();
    const quorum = lastOfQuorum(hardware, ({ disk, link }) => (disk?.p50Micros ?? 0) + (link?.roundTripMicros ?? 0));
    this.#fitWindowTo((quorum?.cost ?? 0) + (hardware.load.link?.roundTripMicros ?? 0));
    this.#start = performance.now();
    await this.#measure(new Series({ queueDepth: 64, batch: 1 }), seconds * WARMUP_UNTIL, SHORTEST_WINDOW_SECONDS);
    const loads = loadsFor(blockSize, isMachine(subject) ? [1] : BATCHES);
    const sweep = loads.map((load) => new Series(load));
    const swept = (): readonly Point[] => pointsOf(sweep);
    this.#step = () => {
      const best = chooseLoad(swept(), goal);
      return `trying batch sizes and queue depths${best?.isKept ? `, best so far ${formatCount(best.point.throughput)}/s` : ''}`;
    };
    await this.#takeTurns(sweep, SWEEP_UNTIL, ({ load, point }) => {
      // Measure each load with `batch` 1 at least once, so that the report has the whole curve for that batch size.
      const isNew = load.batch === 1 && point === null;
      return isNew || !isFarBeyond(load, swept());
    });
    // The highest of many noisy results is probably too high. So measure all loads near the best again, and use only
    // their new results. If the best result drops, more loads may come near it, and these are measured again too.
    const again = loads.map((load) => new Series(load));
    const isContender = ({ load }: Series): boolean =>
      contendersOf(latestPoints(swept(), again), goal).some((point) => isSameLoad(point, load));
    this.#step = () => 'measuring the best loads again';
    if (swept().length > 0) await this.#takeTurns(again, CONTENDERS_UNTIL, isContender);
    const points = latestPoints(swept(), again);
    const isMeasuredAgain = (point: Point): boolean =>
      again.some((series) => series.point !== null && isSameLoad(series.load, point));
    const choice = chooseLoad(
      contendersOf(points, goal).every(isMeasuredAgain) ? points.filter(isMeasuredAgain) : points,
      goal,
    );
    if (choice === null && this.#failed.signal.aborted) throw this.#failed.signal.reason;
    if (choice === null)
      throw new ScriptoriumError(
        'ABORTED',
        'the tuning ended before any load had run without failed calls, so there is no report',
      );
    // The chosen load has just enough calls in flight to saturate the servers with their default settings. A better
    // setting could not show its gain at that load. So compare the settings with twice as many calls in flight, if that
    // load still meets the goal.
    const twice = points.find((it) => isSameLoad(it, { ...choice.point, queueDepth: 2 * choice.point.queueDepth }));
    const tried = twice !== undefined && keeps(goal, twice.latencyMicros) ? twice : choice.point;
    this.#fitWindowTo(tried.latencyMicros.p50);
    // Either load may be recommended in the end. Find the limits of both now, while no setting has been changed.
    const limits = new Map<Point, Limit | null>();
    for (const point of new Set([choice.point, tried])) limits.set(point, await this.#limitOf(point, hardware));
    const { settings, abRun } = await this.#compareSettings(tried);
    const applied = abRun?.verdict.kind === 'behind' ? await this.apply(tried, abRun.setting) : null;
    const isBetter = ['behind', 'kept'].includes(applied?.kind ?? abRun?.verdict.kind ?? '');
    const chosen = isBetter ? tried : choice.point;
    const last = await this.#noise.sample();
    const used = this.#readings.map((before) => utilizationBetween(before, last));
    return {
      schema: TUNE_SCHEMA,
      workload: subject.workload,
      isRunning: subject.isRunning,
      defaults: subject.defaults,
      goal,
      blockSize,
      points,
      choice: { ...choice, point: chosen },
      limit: limits.get(chosen) ?? null,
      hardware,
      ...this.#machineFaults(),
      absences: absencesIn(hardware, used),
      settings,
      abRun,
      applied,
      noise: this.#noise.found,
      rounds: [...again, ...sweep].find(({ point }) => point === chosen)!.throughputs,
      isComplete: this.#isComplete && !this.#signal.aborted,
      environment,
    };
  }

  /**
   * Measures a setting against the defaults once more, and applies it unless it is worse. Returns null if the option
   * `keep` is absent.
   *
   * A crash during the measurement leaves the servers unchanged, because a setting under test expires after
   * LEASE_MILLIS. Only a call of `keep` applies the setting without an expiry.
   */
  async apply(load: Load, setting: Setting): Promise<Applied | null> {
    const { keep } = this.#options;
    if (keep === undefined) return null;
    if (!isRealistic(this.#machineFaults())) return { kind: 'withheld', ratio: null };
    this.#step = () => 'measuring the best setting once more before it is applied';
    const { ratios, isUsable } = await this.#pairs(load, setting, 1 + APPLY_PART);
    const ratio = median(ratios);
    if (this.#signal.aborted || ratio === null) return { kind: 'unconfirmed', ratio };
    if (ratio < 1 || !isUsable) return { kind: 'worse', ratio };
    return { kind: (await this.#attempt(() => keep(setting))) === null ? 'unknown' : 'kept', ratio };
  }

  #machineFaults(): MachineFaults {
    const { subject } = this.#options;
    const thrown = (subject.errors && describeErrors(subject.errors)) || null;
    return { thrown, refusedShare: subject.refusedShare?.() ?? 0 };
  }

  /**
   * Sets the minimum length of a window to CALLS_IN_WINDOW times `callMicros`, the latency of a call. The minimum is
   * capped at half of LEASE_MILLIS, so that the window ends before the servers revert the setting under test.
   */
  #fitWindowTo(callMicros: number): void {
    const seconds = Math.min((CALLS_IN_WINDOW * callMicros) / 1e6, LEASE_MILLIS / 2000);
    this.#shortestWindow = Math.max(SHORTEST_WINDOW_SECONDS, seconds);
  }

  /** Each measurement gets a new target, because a reused target would write the same values again. */
  #targetOf({ batch }: Load): Target<unknown> {
    const { subject, blockSize, compressibility = 0 } = this.#options;
    return subject.target({ batch, blockSize, compressibility });
  }

  /** Runs the load once more to find its bottleneck. Resolves to null if the tuning has ended. */
  #limitOf(load: Load, hardware: Hardware): Promise<Limit | null> {
    const { subject, seconds, blockSize } = this.#options;
    const workload = isMachine(subject) ? 'machine' : 'append';
    const window = { rate: null, warmupSeconds: 0, seconds: Math.max(this.#shortestWindow, 1, seconds * LIMIT_PART) };
    const options = { ...load, ...window, mode: subject.mode, blockSize, hardware, signal: this.#signal };
    return this.#attempt(async () => {
      const { limit } = await measureTarget(subject.system, this.#targetOf(load), { ...options, workload });
      return limit;
    });
  }

  /** Runs `step`. Returns null if the tuning has been aborted, or if `step` fails. A failure aborts the tuning. */
  async #attempt<T>(step: () => Promise<T>): Promise<T | null> {
    if (this.#signal.aborted) return null;
    try {
      return await step();
    } catch (error) {
      if (this.#signal.aborted) return null;
      this.#failed.abort(error);
      this.#options.onFailure(error);
      return null;
    }
  }

  /** Measures every setting briefly, and then compares the best one with the defaults in pairs of windows. */
  async #compareSettings(load: Load): Promise<Pick<TuneReport, 'settings' | 'abRun'>> {
    const defaults = new Series(load);
    const { subject } = this.#options;
    const own = SETTINGS.filter((it) => subject.workload !== 'journal' || ownerOf(it) === 'scribe');
    const fixed = own.filter((it) => it.value !== subject.defaults[it.option]).map((it) => new Series(load, it));
    this.#step = () => 'trying other settings';
    await this.#takeTurns([defaults, ...fixed], SETTINGS_UNTIL, () => true, 1);
    const settings = [defaults, ...fixed].flatMap(({ setting, point }) => (point === null ? [] : [{ setting, point }]));
    const throughput = (it: Series): number => (this.#isUsable(it, defaults) ? it.point!.throughput : 0);
    const setting = fixed.toSorted((left, right) => throughput(right) - throughput(left))[0]!.setting!;
    if (this.#signal.aborted) return { settings, abRun: null };
    this.#step = () => 'measuring the best setting again';
    const { ratios, isUsable } = await this.#pairs(load, setting, 1);
    const verdict = verdictOf(ratios);
    // A gain in throughput does not count if the setting misses the latency goal.
    const kind = verdict.kind === 'behind' && !isUsable ? 'level' : verdict.kind;
    return { settings, abRun: { setting, verdict: { ...verdict, kind } } };
  }

  /** Returns false if the series has no result, or if it misses a goal that the defaults meet. */
  #isUsable({ point }: Series, defaults: Series): boolean {
    const isKept = (it: Point | null): boolean => it !== null && keeps(this.#options.goal, it.latencyMicros);
    return point !== null && (isKept(point) || !isKept(defaults.point));
  }

  /** Alternates between the defaults and a setting, and returns the throughput ratio of each pair of windows. */
  async #pairs(load: Load, setting: Setting, untilPart: number) {
    const defaults = new Series(load);
    const fixed = new Series(load, setting);
    await this.#takeTurns([defaults, fixed], untilPart, () => true, MIN_PAIRS);
    const before = defaults.throughputs;
    const ratios = fixed.throughputs.map((throughput, round) => throughput / before[round]!).filter(Number.isFinite);
    return { ratios, isUsable: this.#isUsable(fixed, defaults) };
  }

  /**
   * Measures `all` in rounds of one window for each series. The order is reversed in every other round.
   * @param untilPart - When to stop, as a share of the tuning's total duration.
   * @param worthwhile - A series is skipped while this returns false for it.
   * @param minRounds - This many rounds are completed even if time has run out.
   */
  async #takeTurns(
    all: readonly Series[],
    untilPart: number,
    worthwhile: (series: Series) => boolean,
    minRounds = 0,
  ): Promise<void> {
    const end = this.#start + untilPart * this.#options.seconds * 1000;
    const each = (end - performance.now()) / 1000 / all.filter(worthwhile).length / Math.max(MIN_ROUNDS, 2 * minRounds);
    const window = Math.max(this.#shortestWindow, Math.min(LONGEST_WINDOW_SECONDS, each * (1 - SETTLING_PART)));
    for (let round = 1; all.some(worthwhile); round += 1) {
      this.#readings.push(await this.#noise.sample());
      for (const series of round % 2 === 1 ? all : all.toReversed()) {
        const hasEnough = minRounds > 0 ? round > minRounds : round > MIN_ROUNDS || pointsOf(all).length > 0;
        if ((hasEnough && performance.now() >= end) || this.#signal.aborted) {
          this.#isComplete &&= round > 1;
          return;
        }
        if (!worthwhile(series)) continue;
        const { setting } = series;
        // Apply the defaults explicitly too, so that every window of a comparison starts in the same way.
        if (all.some((it) => it.setting !== null)) await this.#attempt(() => this.#options.subject.use(setting));
        await this.#measure(series, window * SETTLING_PART, window);
      }
    }
  }

  /** Measures one window, and adds it to the series unless the tuning was aborted during the window. */
  async #measure(series: Series, warmupSeconds: number, seconds: number): Promise<void> {
    const { load } = series;
    const signal = this.#signal;
    this.#reportProgress();
    const recorded = await this.#attempt(async () =>
      runLoad(this.#targetOf(load), { ...load, rate: null, warmupSeconds, seconds, signal }),
    );
    if (recorded !== null && !signal.aborted) series.add(recorded);
  }

  /** Reports progress, at most once a second. */
  #reportProgress(): void {
    const second = Math.floor((performance.now() - this.#start) / 1000);
    if (second === this.#lastProgressSecond) return;
    this.#lastProgressSecond = second;
    this.#options.onProgress(`${second}/${Math.max(second, this.#options.seconds)} s  ${this.#step()}`);
  }
}

const pointsOf = (all: readonly Series[]): readonly Point[] => all.flatMap(({ point }) => point ?? []);

/** Returns the newest result of each load: from `again` if the load was measured again, and otherwise from `first`. */
function latestPoints(first: readonly Point[], again: readonly Series[]): readonly Point[] {
  const latest = pointsOf(again);
  return [...latest, ...first.filter((point) => !latest.some((other) => isSameLoad(point, other)))];
}
