/** Measures the hardware, and then the loads of a plan in turn on the same system. */
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { formatCount, formatMicros } from '../../base/format.ts';
import type { Hardware } from '../load/hardware.ts';
import type { LoadOptions, Target } from '../load/load.ts';
import type { ReadBack } from '../load/readback.ts';
import { faultsOf } from '../load/recorder.ts';
import type { MeasuredSystem, Subject } from '../load/subject.ts';
import type { MachineCosts } from '../machine/costs.ts';
import { type Answer, answerOf } from './answer.ts';
import { describeEnvironment, type Environment } from './environment.ts';
import { Reader } from './reader.ts';
import { type BenchReport, failedCalls, isKeptUp, measureTarget, settingOf, type WorkloadName } from './report.ts';

export const RUN_SCHEMA = 5;

/** The result of `scriptorium bench`. The schema is documented in docs/reference/report-formats.md. */
export interface BenchRun {
  readonly schema: typeof RUN_SCHEMA;
  readonly environment: Environment;
  readonly hardware: Hardware;
  readonly answers: Answer[];
  /** Every load, in the order of time. */
  readonly steps: BenchReport[];
  /** The same loads on other stores, each measured right after the step that has the same `load` but its `mode`. */
  readonly others: BenchReport[];
  /** Only if the highest rate was searched: the latency to keep. */
  p99Micros?: number;
  /** Only of a sustained load: the second in which it slowed down for good, if it did, and the hardware afterwards. */
  sustained?: { readonly dropSecond: number | null; readonly hardware: Hardware | null };
  /** Only with a state machine of the user's. */
  readonly machine?: MachineCosts;
  /** False if it was told to stop early, or if a load had only failures. */
  isComplete: boolean;
  /** Null if nothing was read back. */
  readBack: ReadBack | null;
}

export interface Step extends Pick<LoadOptions, 'outstanding' | 'batch' | 'rate' | 'seconds' | 'warmupSeconds'> {
  readonly valueBytes: number;
}

export interface RunOptions {
  readonly workload: WorkloadName;
  readonly entropy: number;
  /** Other stores to measure in turn with the first. */
  readonly others: readonly Subject[];
  /** Whether a reader follows the log of the first store. */
  readonly reader: boolean;
  note(text: string): void;
  /** Replaces the last progress. */
  progress(text: string): void;
  /** Aborting ends the run early and keeps what was measured. If that is nothing, the run fails with ABORTED. */
  readonly signal: AbortSignal;
}

export interface Bench extends Pick<RunOptions, 'workload' | 'note' | 'signal'> {
  /** Grows while it is measured, so that an abort loses nothing. */
  readonly run: BenchRun;
  readonly system: MeasuredSystem;
  /** Adds a load to the run: writes, or else `reads`. Rejects with ABORTED once the run was told to stop. */
  measure(step: Step, reads?: Target<unknown>): Promise<BenchReport>;
}

/** Chooses the loads, and adds the answers. */
export type Plan = (bench: Bench) => Promise<void>;

export const fixedLoads =
  (steps: readonly Step[]): Plan =>
  async ({ run, measure, note }) => {
    for (const [at, step] of steps.entries()) {
      const name = settingOf(step);
      note(`bench ${at + 1}/${steps.length}: ${name}`);
      const report = await measure(step);
      const latencies = (['p50', 'p99'] as const).map((it) => ({
        ...answerOf(`Latency, ${it}: ${name}`, it, report),
        limit: null,
      }));
      const throughput = answerOf(`Throughput: ${name}`, 'writes/s', report);
      run.answers.push(isKeptUp(report) ? { ...throughput, limit: null } : throughput, ...latencies);
    }
  };

export async function runPlan(subject: Subject, plan: Plan, options: RunOptions): Promise<BenchRun> {
  const { entropy, progress } = options;
  // A system that is gone, full or forbidden would otherwise be called for the rest of the plan, which may be a day.
  const broken = new AbortController();
  const signal = AbortSignal.any([options.signal, broken.signal]);
  const { system, mode } = subject;
  const environment = describeEnvironment(system); // before the load raises the load average
  options.note('bench: disks and links alone');
  const hardware = await system.hardware();
  const lists = { answers: [], steps: [], others: [] };
  const run: BenchRun = { schema: RUN_SCHEMA, environment, hardware, ...lists, isComplete: false, readBack: null };
  const reader = options.reader && subject.follow !== undefined ? new Reader(subject.follow) : null;
  const start = performance.now();

  const measure: Bench['measure'] = async (step, reads) => {
    if (signal.aborted)
      throw new ScriptoriumError('ABORTED', 'told to stop before a load was measured: there is no report');
    const tell = (rate: number, p99: number, failed: number): void => {
      const stats = `${formatCount(rate)}/s, p99 ${formatMicros(p99)}, ${failed} failed`;
      progress(`${Math.round((performance.now() - start) / 1000)} s  ${settingOf(step)}: ${stats}`);
    };
    const onProgress: LoadOptions['onProgress'] = ({ lastSecond: last, failed }) =>
      last && tell(last.acknowledged, last.p99Micros, failed);
    const given = { ...step, workload: reads ? 'read' : options.workload, mode, entropy, hardware, signal, onProgress };
    const target = reads ?? subject.target(given);
    const onStart = (): void => reader?.start(performance.now());
    const report = await measureTarget(system, reader?.watch(target, step) ?? target, { ...given, onStart });
    if (step.seconds < 1) tell(report.result.throughput, report.result.latencyMicros.p99, failedCalls(report.result));
    run.steps.push(reader === null ? report : { ...report, reader: await reader.finish(signal) });
    if (report.result.acknowledged === 0 && faultsOf(report.result).length > 0) broken.abort();
    for (const other of options.others) {
      options.note(`the same on ${other.mode}`);
      run.others.push(await measureTarget(other.system, other.target(given), { ...given, mode: other.mode }));
    }
    return report;
  };

  try {
    await plan({ ...options, run, system, measure, signal });
  } catch (error) {
    if (run.steps.length === 0 || !isScriptoriumError(error) || error.code !== 'ABORTED') throw error;
  } finally {
    await reader?.close();
  }
  // A system that has failed calls may be gone, and its report must not go with it.
  const hasFaults = run.steps.some(({ result }) => faultsOf(result).length > 0);
  const readBack = () => subject.readBack().catch((error) => (hasFaults ? null : Promise.reject(error)));
  return options.signal.aborted ? run : { ...run, isComplete: !signal.aborted, readBack: await readBack() };
}
