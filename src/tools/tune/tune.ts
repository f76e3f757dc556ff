/**
 * The core of `scriptorium tune`, which finds the best load for the user's hardware. A load is a number of calls in flight
 * and a number of entries per call. The user may give a goal, which is a limit on the latency.
 *
 * The best of forty short measurements is mostly the luckiest. So the figures that chose an answer are never reported as
 * its result. The steps are:
 *
 * 1. Measure a grid of loads (the "sweep"), measure the best of them again, and choose one (load-choice.ts).
 * 2. Run the chosen load alone, for its throughput and its bottleneck.
 * 3. For a journal, compare other values of `blocksInFlight` with the default.
 * 4. Find the share of that throughput at which steady arrivals meet the goal.
 * 5. Confirm the answer at that rate, in fresh rounds that take over a third of the time.
 *
 * rounds.ts collects the measurements, and page.ts presents the report.
 */
import { ScriptoriumError } from '../../base/errors.ts';
import { formatCount } from '../../base/format.ts';
import { mean } from '../../base/statistics.ts';
import { type Answer, answerOf } from '../bench/answer.ts';
import { describeEnvironment, type Environment } from '../bench/environment.ts';
import type { Limit } from '../bench/limit.ts';
import { measureTarget } from '../bench/report.ts';
import { type Hardware, lastOfQuorum } from '../load/hardware.ts';
import { MAX_BYTES_IN_FLIGHT, runLoad, type Target } from '../load/load.ts';
import { MIN_VALUES, type Range, rangeOfMedian } from '../load/median-range.ts';
import { doubtsAbout, doubtsAboutSamples, doubtsAtStart, type HostNoise, NoiseWatch } from '../load/noise.ts';
import { SpaceWatch } from '../load/space.ts';
import type { Subject } from '../load/subject.ts';
import { absencesIn, type Reading, utilizationBetween } from '../load/utilization.ts';
import { describeErrors, type MachineErrors } from '../machine/errors.ts';
import { type Goal, keeps } from './goal.ts';
import {
  chooseLoad,
  contendersOf,
  isFarBeyond,
  isSameLoad,
  type Load,
  type Point,
  WORTH,
  withMargin,
} from './load-choice.ts';
import { type Candidate, pointsOf, Trial } from './rounds.ts';

const TUNE_SCHEMA = 6;

export interface Tunable extends Subject {
  /** The kind of calls. With `typed` and `bytes`, each call is one command of a user's state machine. */
  readonly workload: 'journal' | 'log' | 'synthetic' | 'typed' | 'bytes';
  /** What the user's state machine has thrown so far. */
  readonly errors?: MachineErrors;
  /** Returns the share of the calls so far that the user's state machine has refused, from 0 to 1. */
  refusedShare?(): number;
  /** Opens a journal again, with these options. Absent if the subject has no option that is worth trying. */
  reopen?(settings: { readonly blocksInFlight?: number }): Promise<void>;
}

export interface TuneOptions {
  readonly subject: Tunable;
  readonly goal: Goal;
  readonly blockSize: number;
  /** The numbers of entries per call that are tried. By default, they range from 1 to 512. */
  readonly batches?: readonly number[] | undefined;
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

/** The answer of a tuning. */
interface Choice {
  /** The load, with the figures of its last confirmation. If none has run, they are the figures that chose it. */
  readonly point: Point;
  /** The entries per second that arrived during that confirmation. Null if none has run. */
  readonly rate: number | null;
  /** The advised option of the journal. Null if the default is as good. */
  readonly blocksInFlight: number | null;
  /** True if a whole confirmation has kept up with `rate`, and has met the goal. */
  readonly isKept: boolean;
}

export interface TuneReport extends Pick<Tunable, 'workload'> {
  readonly schema: number;
  /** The latency goal. Null means that the tuning sought the highest throughput at any latency. */
  readonly goal: Goal;
  readonly blockSize: number;
  readonly choice: Choice;
  /** The throughput in each round of the last confirmation. */
  readonly rounds: readonly number[];
  /** For how long the last confirmation has measured. */
  readonly confirmedSeconds: number;
  /** How many calls have failed in the confirmations. */
  readonly failedCalls: number;
  /** The short measurements of each load, from which the choice was made. */
  readonly points: readonly Point[];
  /** For each other value of `blocksInFlight`, its throughput divided by that of the default. */
  readonly settings: readonly { readonly blocksInFlight: number; readonly ratio: Range }[];
  /** The bottleneck of the chosen load. Null if the tuning ended before it was looked for. */
  readonly limit: Limit | null;
  /** The 95 % confidence interval of the chosen load's highest throughput. Null if that run was too short, or did not end. */
  readonly throughputRange: Answer['range'];
  readonly hardware: Hardware;
  /** Describes the errors that the user's state machine threw. Null if it threw none. */
  readonly thrown: string | null;
  /** The share of the calls that the user's state machine has refused, from 0 to 1. */
  readonly refusedShare: number;
  /** A warning for each server that failed or stopped leading during the tuning. */
  readonly absences: readonly string[];
  /** What other programs and hypervisors took from each host during the tuning. */
  readonly noise: readonly HostNoise[];
  /** False if the user or a failure has ended the measurement. */
  readonly isComplete: boolean;
  readonly environment: Environment;
}

/** Says what a report is worth. A busy host may explain a miss as well as a poor choice, so it allows no verdict. */
export function verdictOf(report: TuneReport): 'confirmed' | 'missed' | 'cannot tell' | 'machine errors' {
  if (report.thrown !== null) return 'machine errors';
  const { isComplete, absences, noise, goal, choice, failedCalls } = report;
  const fewSamples = goal === null ? [] : doubtsAboutSamples(choice.point.latencyMicros, goal.percentile);
  if (!isComplete || failedCalls > 0 || [...absences, ...doubtsAbout(noise), ...fewSamples].length > 0)
    return 'cannot tell';
  return report.choice.isKept ? 'confirmed' : 'missed';
}

/** The shares of the total duration that the steps take. */
const SHARES = {
  warmup: 0.05,
  sweep: 0.22,
  contenders: 0.12,
  throughput: 0.05,
  settings: 0.06,
  rates: 0.12,
  confirmation: 0.38,
};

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

const OTHER_BLOCKS_IN_FLIGHT = [1, 16];
/** The rates of arrivals that are tried, as shares of the chosen load's throughput. Arrivals need room to catch up. */
const RATES = [0.8, 0.7, 0.6, 0.5, 0.4, 0.3, 0.2];
/** A load has kept up if it has answered this share of the arrivals. */
const KEPT_UP = 0.97;
/** A confirmation has this many rounds. All attempts together have at most `maxRounds`. */
const CONFIRMATION = { rounds: 4, maxRounds: 12 };
/** After a confirmation has failed, the next rate is this share of the throughput that the confirmation reached. */
const RETREAT = 0.75;

const BATCHES = [1, 8, 64, 512];
const MAX_QUEUE_DEPTH = 4096;
const MAX_BYTES_PER_CALL = 1024 * 1024;
/** The approximate overhead of one command in a batch, in addition to its value. */
const BYTES_AROUND_VALUE = 48;

/** Whether the load consists of commands of the user's own state machine. */
export const isMachine = ({ workload }: Pick<Tunable, 'workload'>): boolean => ['typed', 'bytes'].includes(workload);

/** Returns the grid of loads to try: each batch size with 1, 2, 4, … calls in flight, up to the limits on bytes. */
export function loadsFor(blockSize: number, batches: readonly number[] = BATCHES): readonly Load[] {
  const loads: Load[] = [];
  for (const batch of batches)
    for (let queueDepth = 1; queueDepth <= MAX_QUEUE_DEPTH; queueDepth *= 2) {
      const callBytes = batch * (blockSize + BYTES_AROUND_VALUE);
      if (batch > batches[0]! && callBytes > MAX_BYTES_PER_CALL) continue;
      if (queueDepth === 1 || queueDepth * callBytes <= MAX_BYTES_IN_FLIGHT) loads.push({ queueDepth, batch });
    }
  return loads;
}

/**
 * Whether rounds of `seconds` each have kept up with a fixed `rate`, and have met the goal. One call may be missing from a
 * round because of where the round ends. That matters at a low rate.
 */
const holds = (goal: Goal, rate: number, seconds: number, { batch, throughput, latencyMicros }: Point): boolean =>
  throughput + batch / seconds >= KEPT_UP * rate && keeps(goal, latencyMicros);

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
  #shortestWindow = SHORTEST_WINDOW_SECONDS;
  /** The value with which the subject is open now. */
  #blocksInFlight: number | null = null;

  constructor(options: TuneOptions) {
    this.#options = options;
    this.#noise = new NoiseWatch(options.subject.system);
    this.#signal = AbortSignal.any([options.signal, this.#failed.signal]);
  }

  async run(): Promise<TuneReport> {
    const { subject, onDoubt } = this.#options;
    const environment = describeEnvironment(subject.system); // before the tuning itself raises the load average
    if (onDoubt !== undefined) for (const doubt of await doubtsAtStart(subject.system)) onDoubt(doubt);
    const hardware = await subject.system.hardware();
    const quorum = lastOfQuorum(hardware, ({ disk, link }) => (disk?.p50Micros ?? 0) + (link?.roundTripMicros ?? 0));
    this.#fitWindowTo((quorum?.cost ?? 0) + (hardware.load.link?.roundTripMicros ?? 0));
    this.#start = performance.now();
    using _space = new SpaceWatch(subject.system.directory, (error) => this.#fail(error));
    const progress = setInterval(() => this.#reportProgress(), 1000);
    const found = await this.#findAnswer(hardware).finally(() => clearInterval(progress));
    const last = await this.#noise.sample();
    const used = this.#readings.map((before) => utilizationBetween(before, last));
    return {
      schema: TUNE_SCHEMA,
      workload: subject.workload,
      goal: this.#options.goal,
      blockSize: this.#options.blockSize,
      ...found,
      hardware,
      thrown: (subject.errors && describeErrors(subject.errors)) || null,
      refusedShare: subject.refusedShare?.() ?? 0,
      absences: absencesIn(hardware, used),
      noise: this.#noise.found,
      isComplete: !this.#signal.aborted,
      environment,
    };
  }

  async #findAnswer(hardware: Hardware) {
    const { seconds } = this.#options;
    await this.#measure(new Trial({ queueDepth: 64, batch: 1 }), seconds * SHARES.warmup, SHORTEST_WINDOW_SECONDS);
    const { points, chosen } = await this.#chooseLoad();
    this.#fitWindowTo(chosen.latencyMicros.p50);
    const alone = await this.#runAlone(chosen, hardware);
    const settings = await this.#compareSettings(chosen);
    const [better] = settings
      .filter(({ ratio }) => ratio.min > 1 + WORTH)
      .sort((left, right) => right.ratio.median - left.ratio.median);
    const load = { ...chosen, blocksInFlight: better?.blocksInFlight ?? null };
    const rate = await this.#findRate(load, (alone?.value || chosen.throughput) * (better?.ratio.median ?? 1));
    const found = { points, settings, limit: alone?.limit ?? null, throughputRange: alone?.range ?? null };
    return { ...found, ...(await this.#confirm(load, rate)) };
  }

  async #chooseLoad(): Promise<{ readonly points: readonly Point[]; readonly chosen: Point }> {
    const { subject, goal, blockSize, batches } = this.#options;
    const loads = loadsFor(blockSize, isMachine(subject) ? [1] : batches);
    const sweep = loads.map((load) => new Trial(load));
    this.#step = () => 'trying batch sizes and queue depths';
    await this.#takeTurns(sweep, SHARES.sweep, ({ candidate, point }) => {
      // Measure each load with `batch` 1 at least once, so that the report has the whole curve for that batch size.
      return (candidate.batch === 1 && point === null) || !isFarBeyond(candidate, pointsOf(sweep));
    });
    // Measure all loads near the best again, and use only their new results. If the best result drops, more loads may
    // come near it, and these are measured again too.
    const again = loads.map((load) => new Trial(load));
    const latest = (): readonly Point[] => sweep.flatMap((first, at) => again[at]!.point ?? first.point ?? []);
    const isContender = ({ candidate }: Trial): boolean =>
      contendersOf(latest(), goal).some((point) => isSameLoad(point, candidate));
    this.#step = () => 'measuring the best loads again';
    this.#fitWindowTo(Math.max(0, ...contendersOf(latest(), goal).map(({ latencyMicros }) => latencyMicros.p50)));
    await this.#takeTurns(again, SHARES.contenders, isContender);
    const chosen = chooseLoad(pointsOf(again), goal) ?? chooseLoad(pointsOf(sweep), goal);
    if (chosen !== undefined) return { points: latest(), chosen };
    this.#failed.signal.throwIfAborted();
    throw new ScriptoriumError(
      'ABORTED',
      'the tuning ended before any load had run without failed calls, so there is no report',
    );
  }

  /**
   * Runs the chosen load once more, for longer. The rates of arrivals follow from this throughput, because luck has
   * flattered the throughput for which the load was chosen. Resolves to null if the tuning has ended.
   */
  async #runAlone(load: Load, hardware: Hardware): Promise<Answer | null> {
    const { subject, blockSize } = this.#options;
    const workload = isMachine(subject) ? 'machine' : 'append';
    const seconds = Math.max(this.#shortestWindow, 1, this.#options.seconds * SHARES.throughput);
    const window = { rate: null, warmupSeconds: this.#shortestWindow, seconds };
    const options = {
      ...load,
      ...window,
      workload,
      mode: subject.mode,
      blockSize,
      hardware,
      signal: this.#signal,
    } as const;
    this.#step = () => 'measuring the chosen load';
    const report = await this.#attempt(() => measureTarget(subject.system, this.#targetOf(load), options));
    return report && answerOf('Throughput', 'writes/s', report);
  }

  async #compareSettings(load: Load): Promise<TuneReport['settings']> {
    if (this.#options.subject.reopen === undefined) return [];
    const defaults = new Trial(load);
    const others = OTHER_BLOCKS_IN_FLIGHT.map((blocksInFlight) => new Trial({ ...load, blocksInFlight }));
    this.#step = () => 'trying other settings';
    await this.#takeTurns([defaults, ...others], SHARES.settings, () => true, MIN_VALUES);
    return others.flatMap(({ candidate, throughputs }) => {
      const ratios = throughputs.map((throughput, round) => throughput / defaults.throughputs[round]!);
      const ratio = rangeOfMedian(ratios.filter(Number.isFinite));
      return Number.isFinite(ratio.max) ? [{ blocksInFlight: candidate.blocksInFlight!, ratio }] : [];
    });
  }

  /**
   * Returns the highest rate at which most windows have met the goal with a margin. A stall can spoil a window at any rate,
   * so only the confirmation judges all calls together. These windows are also too short to show whether a load keeps up.
   */
  async #findRate(load: Omit<Candidate, 'rate'>, throughput: number): Promise<number> {
    const all = RATES.map((share) => new Trial({ ...load, rate: rounded(share * throughput) }));
    this.#step = () => 'trying rates of arrivals';
    await this.#takeTurns(all, SHARES.rates, () => true);
    const goal = withMargin(this.#options.goal);
    const mostlyHolds = ({ windows }: Trial): boolean =>
      2 * windows.filter((it) => it.throughput > 0 && keeps(goal, it.latencyMicros)).length > windows.length;
    return (all.find(mostlyHolds) ?? all.at(-1)!).candidate.rate!;
  }

  /**
   * Runs the load at `firstRate`, and then at lower rates until one holds. An attempt ends at the first round after which it
   * does not hold. So a rate that is far too high costs only one round, and the steps between the rates can be small.
   */
  async #confirm(load: Point & Omit<Candidate, 'rate'>, firstRate: number) {
    const { goal, seconds } = this.#options;
    const each = Math.max(this.#shortestWindow, (SHARES.confirmation * seconds) / CONFIRMATION.rounds);
    const { blocksInFlight, ...chosen } = load;
    let choice: Choice = { point: chosen, rate: null, blocksInFlight, isKept: false };
    let rounds: number[] = [];
    let failedCalls = 0;
    let rate = firstRate;
    let trial = new Trial({ ...load, rate });
    this.#step = () => `confirming ${formatCount(rate)}/s with batch ${load.batch} and queue depth ${load.queueDepth}`;
    for (let done = 1; !choice.isKept; done += 1) {
      this.#readings.push(await this.#noise.sample());
      await this.#measure(trial, Math.min(each, LONGEST_WINDOW_SECONDS) * SETTLING_PART, each);
      if (this.#signal.aborted || trial.point === null) break;
      rounds = trial.throughputs;
      const point = { ...trial.point, throughput: mean(rounds) };
      const holdsSoFar = holds(goal, rate, each, point);
      choice = { point, rate, blocksInFlight, isKept: holdsSoFar && rounds.length === CONFIRMATION.rounds };
      if (holdsSoFar) continue;
      if (done + CONFIRMATION.rounds > CONFIRMATION.maxRounds) break;
      failedCalls += trial.failedCalls;
      rate = rounded(RETREAT * point.throughput);
      trial = new Trial({ ...load, rate });
    }
    return { choice, rounds, failedCalls: failedCalls + trial.failedCalls, confirmedSeconds: each * rounds.length };
  }

  /** Sets the minimum length of a window to CALLS_IN_WINDOW times `callMicros`, the latency of a call. */
  #fitWindowTo(callMicros: number): void {
    this.#shortestWindow = Math.max(SHORTEST_WINDOW_SECONDS, (CALLS_IN_WINDOW * callMicros) / 1e6);
  }

  /** Each measurement gets a new target, because a reused target would write the same values again. */
  #targetOf({ batch }: Load): Target<unknown> {
    const { subject, blockSize, compressibility = 0 } = this.#options;
    return subject.target({ batch, blockSize, compressibility });
  }

  /** Runs `step`. Returns null if the tuning has been aborted, or if `step` fails. A failure aborts the tuning. */
  async #attempt<T>(step: () => Promise<T>): Promise<T | null> {
    if (this.#signal.aborted) return null;
    try {
      return await step();
    } catch (error) {
      this.#fail(error);
      return null;
    }
  }

  #fail(error: unknown): void {
    if (this.#signal.aborted) return;
    this.#failed.abort(error);
    this.#options.onFailure(error);
  }

  /**
   * Measures `all` in rounds of one window for each trial. The order is reversed in every other round.
   * @param share - For how long, as a share of the tuning's total duration.
   * @param worthwhile - A trial is skipped while this returns false for it.
   * @param minRounds - This many rounds are completed even if time has run out.
   */
  async #takeTurns(
    all: readonly Trial[],
    share: number,
    worthwhile: (trial: Trial) => boolean,
    minRounds = 1,
  ): Promise<void> {
    const seconds = share * this.#options.seconds;
    const end = performance.now() + 1000 * seconds;
    const each = seconds / all.filter(worthwhile).length / Math.max(MIN_ROUNDS, minRounds);
    const window = Math.max(this.#shortestWindow, Math.min(LONGEST_WINDOW_SECONDS, each / (1 + SETTLING_PART)));
    for (let round = 1; all.some(worthwhile); round += 1) {
      this.#readings.push(await this.#noise.sample());
      for (const trial of round % 2 === 1 ? all : all.toReversed()) {
        if ((round > minRounds && performance.now() >= end) || this.#signal.aborted) return;
        if (worthwhile(trial)) await this.#measure(trial, window * SETTLING_PART, window);
      }
    }
  }

  /** Measures one window, and adds it to the trial unless the tuning was aborted during the window. */
  async #measure(trial: Trial, warmupSeconds: number, seconds: number): Promise<void> {
    const { candidate } = trial;
    const { blocksInFlight } = candidate;
    const signal = this.#signal;
    const recorded = await this.#attempt(async () => {
      if (blocksInFlight !== this.#blocksInFlight)
        await this.#options.subject.reopen?.(blocksInFlight === null ? {} : { blocksInFlight });
      this.#blocksInFlight = blocksInFlight;
      return await runLoad(this.#targetOf(candidate), { ...candidate, warmupSeconds, seconds, signal });
    });
    if (recorded !== null && !signal.aborted) trial.add(recorded);
  }

  #reportProgress(): void {
    const second = Math.floor((performance.now() - this.#start) / 1000);
    this.#options.onProgress(`${second}/${Math.max(second, this.#options.seconds)} s  ${this.#step()}`);
  }
}

/** Rounds a rate to two digits, because no tuning is more exact than that. */
const rounded = (rate: number): number => Math.max(1, Number(rate.toPrecision(2)));
