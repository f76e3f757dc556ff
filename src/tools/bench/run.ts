/**
 * The core of `scriptorium bench`. A run measures the hardware, and then a series of loads on the same system.
 *
 * The terms of this folder:
 * - A subject is the system under test: a cluster, a `DurableLog`, or another store such as etcd. See subjects/.
 * - A step is one load with fixed parameters. report.ts measures it with the load generator of ../load/.
 * - A plan chooses the steps, often from the results of earlier steps. See plans/, and `fixedLoads` below.
 * - An answer is a headline result with a confidence interval, such as the highest rate. See answer.ts.
 * - A limit is the bottleneck of a step. limit.ts finds it, from the data that observed-cluster.ts collects.
 *
 * The result is a `BenchRun`, which is stored as JSON. summary.ts, run-table.ts and run-page.ts present one run, and
 * compare.ts compares several.
 */
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { formatCount } from '../../base/format.ts';
import type { DiskProbe } from '../../storage/journal-tools.ts';
import type { Hardware } from '../load/hardware.ts';
import type { LoadOptions, Target } from '../load/load.ts';
import { doubtsAtStart, type HostNoise, NoiseWatch } from '../load/noise.ts';
import type { ReadBack } from '../load/readback.ts';
import { faultsOf } from '../load/recorder.ts';
import { SpaceWatch } from '../load/space.ts';
import type { MeasuredSystem, Subject } from '../load/subject.ts';
import { isReading } from '../load/workload.ts';
import type { MachineCosts } from '../machine/costs.ts';
import { type Answer, answerOf, latencyNameOf } from './answer.ts';
import { describeEnvironment, type Environment } from './environment.ts';
import {
  type BenchReport,
  callersOf,
  failedCalls,
  isKeptUp,
  measureTarget,
  settingOf,
  type WorkloadName,
} from './report.ts';

export const RUN_SCHEMA = 6;

/** The result of `scriptorium bench`. The schema is documented in docs/reference/report-formats.md. */
export interface BenchRun {
  readonly schema: typeof RUN_SCHEMA;
  readonly environment: Environment;
  readonly hardware: Hardware;
  readonly answers: Answer[];
  /** Every measured load, in chronological order. */
  readonly steps: BenchReport[];
  /**
   * The same loads measured on other stores, such as etcd. Each report here repeats one report in `steps`, and has the
   * same `load`, except that `load.mode` names the other store.
   */
  readonly others: BenchReport[];
  /** What other programs and hypervisors took from each host during the loads. Absent until a load has ended. */
  noise?: readonly HostNoise[];
  /** The p99 latency goal. Present only if the run searched for the highest rate. */
  p99Micros?: number;
  /**
   * Present only for a sustained load. `dropSecond` is the second at which the throughput dropped and did not recover,
   * or null if it never dropped. `hardware` is a second measurement after the load, or null if none was possible.
   */
  sustained?: { readonly dropSecond: number | null; readonly hardware: Hardware | null };
  /** The disk alone. Present only if the run measured each layer (layers.ts). */
  readonly disk?: DiskProbe;
  /** The cost of each command. Present only if the run used the user's own state machine. */
  readonly machine?: MachineCosts;
  /** False if the run was aborted, if all calls of a load failed, or if the writes could not be read back. */
  isComplete: boolean;
  /** The result of reading the acknowledged writes back after the run. Null if they were not read back. */
  readBack: ReadBack | null;
}

/** The parameters of one load. */
export interface Step extends Pick<LoadOptions, 'queueDepth' | 'batch' | 'rate' | 'seconds' | 'warmupSeconds'> {
  readonly blockSize: number;
}

export interface RunOptions {
  readonly workload: WorkloadName;
  /** The percentage of each value that a compressor can remove. */
  readonly compressibility: number;
  /** Other stores. Each load is repeated on each of them, right after it ran on the subject. */
  readonly others: readonly Subject[];
  /** Prints a line that stays visible. */
  note(text: string): void;
  /** Shows a progress line, which replaces the previous one. */
  progress(text: string): void;
  /** Aborting ends the run early and keeps the results so far. If there are none, the run fails with ABORTED. */
  readonly signal: AbortSignal;
}

/** The interface through which a plan measures loads and reports results. */
export interface Bench extends Pick<RunOptions, 'workload' | 'signal'> {
  /** Names the part of the plan that begins now, for the line of progress. */
  begin(phase: string): void;
  /** The report so far. Results are added as they are measured, so that an abort loses nothing. */
  readonly run: BenchRun;
  readonly system: MeasuredSystem;
  /**
   * Measures one load and adds it to the run. Rejects with ABORTED if the run has been aborted.
   * @param reads If given, the load makes these read calls. By default, the load writes to the subject.
   */
  measure(step: Step, reads?: Target<unknown>): Promise<BenchReport>;
}

/** Chooses and measures the loads of a run, and adds the headline results to `run.answers`. */
export type Plan = (bench: Bench) => Promise<void>;

/** The plan that measures the given loads in order, and reports the throughput and latency of each. */
export const fixedLoads =
  (steps: readonly Step[]): Plan =>
  async ({ run, measure, begin }) => {
    for (const [at, step] of steps.entries()) {
      const name = settingOf(step);
      begin(`${at + 1} of ${steps.length}, ${callersOf(step)}`);
      const report = await measure(step);
      const latencies = (['p50', 'p99'] as const).map((it) => ({
        ...answerOf(latencyNameOf(it, name), it, report),
        limit: null,
      }));
      const throughput = answerOf(
        `Throughput: ${name}`,
        isReading(report.load.workload) ? 'entries/s' : 'writes/s',
        report,
      );
      run.answers.push(isKeptUp(report) ? { ...throughput, limit: null } : throughput, ...latencies);
    }
  };

/** Measures the hardware, runs the plan, and then reads back the acknowledged writes to check that none was lost. */
export async function runPlan(subject: Subject, plan: Plan, options: RunOptions): Promise<BenchRun> {
  const { compressibility, progress } = options;
  // Aborted when the disk is nearly full, or when all calls of a load fail. Otherwise we would keep calling a dead system,
  // possibly for a whole day.
  const broken = new AbortController();
  const { system, mode } = subject;
  using _space = new SpaceWatch(system.directory, ({ message }) => {
    options.note(`bench: ${message}`);
    broken.abort();
  });
  const signal = AbortSignal.any([options.signal, broken.signal]);
  const environment = describeEnvironment(system); // read it now, before the benchmark raises the load average
  for (const doubt of await doubtsAtStart(system)) options.note(`bench: ${doubt}`);
  options.note('bench: measuring the idle disks and links, and then the loads');
  const hardware = await system.hardware();
  const lists = { answers: [], steps: [], others: [] };
  const run: BenchRun = { schema: RUN_SCHEMA, environment, hardware, ...lists, isComplete: false, readBack: null };
  const noise = new NoiseWatch(system);
  await noise.sample();
  const start = performance.now();
  let phase = '';
  const show = (text: string): void => progress(`${Math.round((performance.now() - start) / 1000)} s  ${text}`);
  const begin = (name: string): void => {
    phase = name;
    show(phase);
  };

  const measure: Bench['measure'] = async (step, reads) => {
    if (signal.aborted)
      throw new ScriptoriumError('ABORTED', 'stopped before any load was measured, so there is no report');
    let store = '';
    const showProgress = (rate: number, failed: number): void =>
      show(`${phase}${store}: ${formatCount(rate)}/s, ${failed} failed`);
    const onProgress: LoadOptions['onProgress'] = ({ lastSecond: last, failed }) =>
      last && showProgress(last.acknowledged, failed);
    const given = {
      ...step,
      workload: reads ? 'read' : options.workload,
      mode,
      compressibility,
      hardware,
      signal,
      onProgress,
    };
    const report = await measureTarget(system, reads ?? subject.target(given), given);
    if (step.seconds < 1) showProgress(report.result.throughput, failedCalls(report.result));
    run.steps.push(report);
    await noise.sample();
    run.noise = noise.found;
    if (report.result.acknowledged === 0 && faultsOf(report.result).length > 0) broken.abort();
    for (const other of options.others) {
      store = `, on ${other.mode}`;
      run.others.push(await measureTarget(other.system, other.target(given), { ...given, mode: other.mode }));
    }
    return report;
  };

  try {
    await plan({ ...options, run, system, measure, begin, signal });
  } catch (error) {
    if (run.steps.length === 0 || !isScriptoriumError(error) || error.code !== 'ABORTED') throw error;
  }
  if (options.signal.aborted) return run;
  try {
    return { ...run, isComplete: !signal.aborted, readBack: await subject.readBack() };
  } catch (error) {
    if (!isScriptoriumError(error)) throw error;
    // The system may be down by now. The measurements are still worth a report.
    options.note(`bench: the writes could not be read back: ${error.message}`);
    return run;
  }
}
