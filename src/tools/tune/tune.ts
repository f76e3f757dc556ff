/**
 * Finds the load and the options that suit a machine and its disk. First sweeps over calls in flight and commands per call.
 * Then compares the defaults with other values of each option, at the load that was chosen. All candidates take turns in
 * short windows, so that a disturbance meets all of them alike.
 */
import { ScriptoriumError } from '../../base/errors.ts';
import { median } from '../../base/statistics.ts';
import { describeEnvironment, type Environment } from '../bench/environment.ts';
import type { Limit } from '../bench/limit.ts';
import { failedCalls, measureTarget } from '../bench/report.ts';
import { startCpuMeter } from '../load/cpu.ts';
import { type Hardware, lastOfQuorum } from '../load/hardware.ts';
import type { Latencies } from '../load/latencies.ts';
import { MAX_BYTES_IN_FLIGHT, runLoad, type Target } from '../load/load.ts';
import type { Recorded } from '../load/recorder.ts';
import type { Subject } from '../load/subject.ts';
import { absencesIn, type Reading, utilizationBetween } from '../load/utilization.ts';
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
import { type Range, rangeOfMedian, spread } from './statistics.ts';

const TUNE_SCHEMA = 2;

export interface Tunable extends Subject {
  /** `typed` and `bytes`: the commands of a user's state machine, one in each call. */
  readonly workload: 'journal' | 'append' | 'synthetic' | 'typed' | 'bytes';
  /** Whether it is a cluster that somebody else runs. Its defaults are the settings that it has. */
  readonly isRunning: boolean;
  /** Sets this for the next window, and all else to its default. */
  use(setting: Setting | null): Promise<void>;
}

export interface TuneOptions {
  readonly subject: Tunable;
  /** Makes a setting last. With it, one that is clearly better is measured again, and kept unless it is then worse. */
  readonly keep?: ((setting: Setting) => Promise<void>) | undefined;
  readonly goal: Goal;
  readonly valueBytes: number;
  /** How long everything may take, about. */
  readonly seconds: number;
  /** Aborting ends the measurement and keeps the results so far. Before the first result, it rejects with ABORTED. */
  readonly signal: AbortSignal;
  onProgress(text: string): void;
  /**
   * Called if the subject fails, for example because its disk is full. That ends the measurement and keeps the results so far.
   * Before the first result, `tune` rejects with the error.
   */
  onFailure(error: unknown): void;
}

interface SettingResult {
  /** Null: the defaults. */
  readonly setting: Setting | null;
  readonly point: Point;
}

interface Verdict {
  /**
   * `behind`: the defaults are clearly worse, by more than 5 %. `level`: they are not more than 5 % behind, as far as can be
   * told, and surely not more than 10 %. `unsure`: the measurements differ too much from round to round.
   */
  readonly kind: 'behind' | 'level' | 'unsure';
  /** Throughput with the fixed limits divided by that with the defaults. */
  readonly ratio: Range;
}

/**
 * Decides whether fixed limits of a worker's batches are better than its defaults. `ratios`: for each pair of
 * measurements, one right after the other, the throughput with fixed limits by the default.
 */
export function verdictOf(ratios: readonly number[]): Verdict {
  const ratio = rangeOfMedian(ratios);
  if (ratio.min > 1 && ratio.median > 1 + WORTH) return { kind: 'behind', ratio };
  const isLevel = ratio.median <= 1 + WORTH && ratio.max <= 1 + 2 * WORTH;
  return { kind: isLevel ? 'level' : 'unsure', ratio };
}

interface Applied {
  /** `kept`: until a restart. `stored`: beyond it. `unknown`: not every server has answered that it keeps it. */
  readonly kind: 'kept' | 'stored' | 'worse' | 'unconfirmed' | 'unknown';
  /** As that of a verdict, from this last measurement. */
  readonly ratio: number | null;
}

export interface TuneReport extends Pick<Tunable, 'workload' | 'isRunning'> {
  readonly schema: number;
  /** Null: the most throughput. */
  readonly goal: Goal;
  readonly valueBytes: number;
  readonly points: readonly Point[];
  readonly choice: LoadChoice;
  /** What each setting gave at the chosen load, the defaults first. */
  readonly settings: readonly SettingResult[];
  /** The best of these against the defaults, in pairs; null if the measurement ended before. */
  readonly abRun: { readonly setting: Setting; readonly verdict: Verdict } | null;
  /** What became of that setting; null unless it was to be kept. */
  readonly applied: Applied | null;
  /** What the chosen load waits for most; null if nothing tells. */
  readonly limit: Limit | null;
  readonly hardware: Hardware;
  /** A sentence for each server that has failed or lost the lead meanwhile. */
  readonly absences: readonly string[];
  /** Part of the processors' time that other programs used meanwhile, from 0 to 1. */
  readonly othersShare: number;
  /** How far the throughput at the chosen load differed from round to round, as a part of it. */
  readonly spread: number;
  /** False if the time was over before everything was measured once, or if the user ended the measurement. */
  readonly isComplete: boolean;
  readonly environment: Environment;
}

/** When each step ends, as a part of the time. */
const WARMUP_UNTIL = 0.08;
const SWEEP_UNTIL = 0.35;
const CONTENDERS_UNTIL = 0.5;
const SETTINGS_UNTIL = 0.68;
/** The measurement before a setting is kept adds this part. */
const APPLY_PART = 0.2;
/** Fewer pairs have no range, so these are measured even if the time is over. */
const MIN_PAIRS = 6;

/** Length of a window. It is shortened so that there are at least three rounds. */
const LONGEST_WINDOW_SECONDS = 0.6;
const SHORTEST_WINDOW_SECONDS = 0.02;
const MIN_ROUNDS = 3;
/** Between hosts, a call can outlast the shortest window, which would then have no answer. So it lasts this many calls. */
const CALLS_IN_WINDOW = 4;
/** Length of the load before each window, which does not count, as a part of the window. */
const SETTLING_PART = 0.4;
/** Length of the load that shows what limits the choice, as a part of the time. */
const LIMIT_PART = 0.01;

const BATCHES = [1, 8, 64, 512];
const MAX_OUTSTANDING = 4096;
const MAX_BYTES_PER_CALL = 1024 * 1024;
/** About what a command and its place in a batch need besides the value. */
const BYTES_AROUND_VALUE = 48;

export const isMachine = ({ workload }: Pick<Tunable, 'workload'>): boolean => ['typed', 'bytes'].includes(workload);

/** Lists the loads to try. */
export function loadsFor(valueBytes: number, batches = BATCHES): readonly Load[] {
  const loads: Load[] = [];
  for (const batch of batches)
    for (let outstanding = 1; outstanding <= MAX_OUTSTANDING; outstanding *= 2) {
      const callBytes = batch * (valueBytes + BYTES_AROUND_VALUE);
      if (batch > 1 && callBytes > MAX_BYTES_PER_CALL) continue;
      if (outstanding === 1 || outstanding * callBytes <= MAX_BYTES_IN_FLIGHT) loads.push({ outstanding, batch });
    }
  return loads;
}

interface Window {
  readonly recorded: Recorded;
  /** Part of the processors' time that other programs used meanwhile. */
  readonly othersShare: number;
}

/** Measures one load again and again in short windows, and keeps the medians. */
class Series {
  readonly load: Load;
  /** Null: the defaults. */
  readonly setting: Setting | null;
  readonly #windows: Window[] = [];

  constructor(load: Load, setting: Setting | null = null) {
    this.load = load;
    this.setting = setting;
  }

  add(recorded: Recorded, othersShare: number): void {
    this.#windows.push({ recorded, othersShare });
  }

  /** Of all windows, in their order. One with a failed call counts as 0. */
  get throughputs(): readonly number[] {
    return this.#windows.map(({ recorded }) => (failedCalls(recorded) === 0 ? recorded.throughput : 0));
  }

  /** Null without a window in which calls were answered and none failed: a load with errors is no result. */
  get point(): Point | null {
    const counting = this.#counting;
    if (counting.length === 0) return null;
    const middle = (percentile: keyof Latencies): number =>
      median(counting.map(({ latencyMicros }) => latencyMicros[percentile]))!;
    return {
      ...this.load,
      throughput: median(counting.map(({ throughput }) => throughput))!,
      latencyMicros: {
        p50: middle('p50'),
        p90: middle('p90'),
        p99: middle('p99'),
        p999: middle('p999'),
        p9999: middle('p9999'),
        max: middle('max'),
      },
    };
  }

  /** The half of the good windows in which other programs disturbed least. */
  get #counting(): readonly Recorded[] {
    const good = this.#windows.filter(({ recorded }) => recorded.acknowledged > 0 && failedCalls(recorded) === 0);
    return good
      .toSorted((left, right) => left.othersShare - right.othersShare)
      .slice(0, Math.ceil(good.length / 2))
      .map(({ recorded }) => recorded);
  }
}

export class Tuning {
  readonly #options: TuneOptions;
  readonly #failed = new AbortController();
  readonly #signal: AbortSignal;
  /** By the commands per call. Each holds a mebibyte of prepared values. */
  readonly #targets: Target<unknown>[] = [];
  /** From before each round, since a scribe may be away for only a part of the time. */
  readonly #readings: (readonly Reading[])[] = [];
  #start = performance.now();
  #toldAt = -1;
  #shortestWindow = SHORTEST_WINDOW_SECONDS;
  /** False if a step did not get through its first round. */
  #isComplete = true;

  constructor(options: TuneOptions) {
    this.#options = options;
    this.#signal = AbortSignal.any([options.signal, this.#failed.signal]);
  }

  async run(): Promise<TuneReport> {
    const { subject, goal, valueBytes, seconds } = this.#options;
    const environment = describeEnvironment(subject.system); // before the load raises the load average
    const hardware = await subject.system.hardware();
    const quorum = lastOfQuorum(hardware, ({ disk, link }) => (disk?.p50Micros ?? 0) + (link?.roundTripMicros ?? 0));
    this.#fitWindowTo((quorum?.cost ?? 0) + (hardware.load.link?.roundTripMicros ?? 0));
    this.#start = performance.now();
    const readCpu = startCpuMeter(subject.system.pids);
    this.#tell('warming up');
    await this.#measure(new Series({ outstanding: 64, batch: 1 }), seconds * WARMUP_UNTIL, SHORTEST_WINDOW_SECONDS);
    const loads = loadsFor(valueBytes, isMachine(subject) ? [1] : BATCHES);
    const sweep = loads.map((load) => new Series(load));
    const swept = (): readonly Point[] => pointsOf(sweep);
    await this.#takeTurns(sweep, SWEEP_UNTIL, ({ load, point }) => {
      const isNew = load.batch === 1 && point === null; // show the whole curve for single commands
      return isNew || !isFarBeyond(load, swept());
    });
    // The best of many was also lucky, so measure all that come near it again: only the new measurements count. If they are
    // lower, more loads come near.
    const again = loads.map((load) => new Series(load));
    const isContender = ({ load }: Series): boolean =>
      contendersOf(latestPoints(swept(), again), goal).some((point) => isSameLoad(point, load));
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
      throw new ScriptoriumError('ABORTED', 'ended before anything was measured: there is no report');
    // The choice has just enough calls for the defaults, so a setting that allows more could not show it there.
    const twice = points.find((it) => isSameLoad(it, { ...choice.point, outstanding: 2 * choice.point.outstanding }));
    const tried = twice !== undefined && keeps(goal, twice.latencyMicros) ? twice : choice.point;
    this.#fitWindowTo(tried.latencyMicros.p50);
    const limit = await this.#limitOf(choice.point, hardware);
    const { settings, abRun } = await this.#compareSettings(tried);
    const applied = abRun?.verdict.kind === 'behind' ? await this.apply(tried, abRun.setting) : null;
    const isBetter = ['behind', 'kept'].includes(applied?.kind ?? abRun?.verdict.kind ?? '');
    const last = await subject.system.readings();
    const used = this.#readings.map((before) => utilizationBetween(before, last));
    return {
      schema: TUNE_SCHEMA,
      workload: subject.workload,
      isRunning: subject.isRunning,
      goal,
      valueBytes,
      points,
      choice: isBetter ? { ...choice, point: tried } : choice,
      limit,
      hardware,
      absences: absencesIn(hardware, used),
      settings,
      abRun,
      applied,
      othersShare: readCpu().othersShare,
      spread: spread(again.find(({ load }) => isSameLoad(load, choice.point))?.throughputs ?? []),
      isComplete: this.#isComplete,
      environment,
    };
  }

  /** Until the last step the setting is only leased, so the servers go back by themselves if this process dies. */
  async apply(load: Load, setting: Setting): Promise<Applied | null> {
    const { keep, onProgress } = this.#options;
    if (keep === undefined) return null;
    onProgress(`applying ${setting.option} ${setting.value}, and measuring again`);
    const { ratios, isUsable } = await this.#pairs(load, setting, 1 + APPLY_PART);
    const ratio = median(ratios);
    if (this.#signal.aborted || ratio === null) return { kind: 'unconfirmed', ratio };
    if (ratio < 1 || !isUsable) return { kind: 'worse', ratio };
    return { kind: (await this.#attempt(() => keep(setting))) === null ? 'unknown' : 'kept', ratio };
  }

  /** A window must end well within the lease of its setting. */
  #fitWindowTo(callMicros: number): void {
    const seconds = Math.min((CALLS_IN_WINDOW * callMicros) / 1e6, LEASE_MILLIS / 2000);
    this.#shortestWindow = Math.max(SHORTEST_WINDOW_SECONDS, seconds);
  }

  #targetOf({ batch }: Load): Target<unknown> {
    const { subject, valueBytes } = this.#options;
    this.#targets[batch] ??= subject.target({ batch, valueBytes, entropy: 1 });
    return this.#targets[batch];
  }

  #limitOf(load: Load, hardware: Hardware): Promise<Limit | null> {
    const { subject, seconds, valueBytes } = this.#options;
    const workload = isMachine(subject) ? 'machine' : 'append';
    const window = { rate: null, warmupSeconds: 0, seconds: Math.max(this.#shortestWindow, 1, seconds * LIMIT_PART) };
    const options = { ...load, ...window, mode: subject.mode, valueBytes, hardware, signal: this.#signal };
    return this.#attempt(async () => {
      const { limit } = await measureTarget(subject.system, this.#targetOf(load), { ...options, workload });
      return limit.kind === 'unknown' ? null : limit;
    });
  }

  /** Returns null if the measurement is over, or if `step` fails. A failure ends the measurement. */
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

  async #compareSettings(load: Load): Promise<Pick<TuneReport, 'settings' | 'abRun'>> {
    const defaults = new Series(load);
    const own = SETTINGS.filter((it) => this.#options.subject.workload !== 'journal' || ownerOf(it) === 'scribe');
    const fixed = own.map((setting) => new Series(load, setting));
    await this.#takeTurns([defaults, ...fixed], SETTINGS_UNTIL, () => true, 1);
    const settings = [defaults, ...fixed].flatMap(({ setting, point }) => (point === null ? [] : [{ setting, point }]));
    const throughput = (it: Series): number => (this.#isUsable(it, defaults) ? it.point!.throughput : 0);
    const setting = fixed.toSorted((left, right) => throughput(right) - throughput(left))[0]!.setting!;
    if (this.#signal.aborted) return { settings, abRun: null };
    const { ratios, isUsable } = await this.#pairs(load, setting, 1);
    const verdict = verdictOf(ratios);
    // Throughput that costs the goal is no gain.
    const kind = verdict.kind === 'behind' && !isUsable ? 'level' : verdict.kind;
    return { settings, abRun: { setting, verdict: { ...verdict, kind } } };
  }

  /** False if it has no result, or misses a goal that the defaults keep. */
  #isUsable({ point }: Series, defaults: Series): boolean {
    const isKept = (it: Point | null): boolean => it !== null && keeps(this.#options.goal, it.latencyMicros);
    return point !== null && (isKept(point) || !isKept(defaults.point));
  }

  async #pairs(load: Load, setting: Setting, untilPart: number) {
    const defaults = new Series(load);
    const fixed = new Series(load, setting);
    await this.#takeTurns([defaults, fixed], untilPart, () => true, MIN_PAIRS);
    const before = defaults.throughputs;
    const ratios = fixed.throughputs.map((throughput, round) => throughput / before[round]!).filter(Number.isFinite);
    return { ratios, isUsable: this.#isUsable(fixed, defaults) };
  }

  /**
   * Measures all series in turn, until this part of the time is over. Each round goes the other way through them. Leaves out
   * those that are not `worthwhile` when their turn comes.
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
      this.#readings.push(await this.#options.subject.system.readings());
      for (const series of round % 2 === 1 ? all : all.toReversed()) {
        const hasEnough = minRounds > 0 ? round > minRounds : all.some(({ point }) => point !== null);
        if ((hasEnough && performance.now() >= end) || this.#signal.aborted) {
          this.#isComplete &&= round > 1;
          return;
        }
        if (!worthwhile(series)) continue;
        const { load, setting } = series;
        const suffix = setting === null ? '' : `, ${setting.option} ${setting.value}`;
        this.#tell(`round ${round}: ${load.outstanding} in flight, ${load.batch} per call${suffix}`);
        // Also the defaults are set anew, so that each window of a comparison begins alike.
        if (all.some((it) => it.setting !== null)) await this.#attempt(() => this.#options.subject.use(setting));
        await this.#measure(series, window * SETTLING_PART, window);
      }
    }
  }

  /** Adds a window to the series, unless the measurement is aborted meanwhile. */
  async #measure(series: Series, warmupSeconds: number, seconds: number): Promise<void> {
    const { subject } = this.#options;
    const { load } = series;
    const signal = this.#signal;
    let readCpu = startCpuMeter(subject.system.pids);
    const onStart = (): void => {
      readCpu = startCpuMeter(subject.system.pids);
    };
    const recorded = await this.#attempt(async () =>
      runLoad(this.#targetOf(load), { ...load, rate: null, warmupSeconds, seconds, onStart, signal }),
    );
    if (recorded !== null && !signal.aborted) series.add(recorded, readCpu().othersShare);
  }

  /** Reports the progress once a second. */
  #tell(what: string): void {
    const second = Math.floor((performance.now() - this.#start) / 1000);
    if (second === this.#toldAt) return;
    this.#toldAt = second;
    this.#options.onProgress(`${second}/${Math.max(second, this.#options.seconds)} s  ${what}`);
  }
}

const pointsOf = (all: readonly Series[]): readonly Point[] => all.flatMap(({ point }) => point ?? []);

/** The measurements of `again`, and those of `first` for the loads that have no others. */
function latestPoints(first: readonly Point[], again: readonly Series[]): readonly Point[] {
  const latest = pointsOf(again);
  return [...latest, ...first.filter((point) => !latest.some((other) => isSameLoad(point, other)))];
}
