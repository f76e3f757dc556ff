/** Measures several loads in turn on the same system, each right after the disk alone. */
import { isScriptoriumError } from '../../base/errors.ts';
import type { ReadBack } from '../load/readback.ts';
import type { Recorder } from '../load/recorder.ts';
import type { Subject } from '../load/subject.ts';
import { type DiskAlone, measureDiskAlone } from './disk-alone.ts';
import type { HostProfile } from './hosts/profile.ts';
import { limitOfStep } from './limit.ts';
import { Reader } from './reader.ts';
import { type BenchReport, measureTarget, type WorkloadName } from './report.ts';

export const RUN_SCHEMA = 4;

/** The result of `scriptorium bench`. The schema is documented in docs/reference/report-formats.md. */
export interface BenchRun {
  readonly schema: typeof RUN_SCHEMA;
  readonly steps: readonly BenchReport[];
  /** The same loads on other stores, each measured right after the step that has the same `load` but its `mode`. */
  readonly others: readonly BenchReport[];
  /** Null if nothing was read back. */
  readonly readBack: ReadBack | null;
}

export interface Step {
  /** Calls in flight at any time; in an open loop, the most of them. */
  readonly outstanding: number;
  readonly batch: number;
  readonly valueBytes: number;
}

export interface RunOptions {
  readonly workload: WorkloadName;
  readonly steps: readonly Step[];
  readonly rate: number | null;
  readonly entropy: number;
  /** Length of each step. */
  readonly seconds: number;
  readonly warmupSeconds: number;
  /** Directory on the disk that is measured alone; null if the disk is not known. */
  readonly diskDirectory: string | null;
  /** Looks at the hosts of a running cluster. */
  readonly profileHosts?: (() => Promise<HostProfile>) | undefined;
  /** Other stores to measure in turn with the first. */
  readonly others: readonly Subject[];
  /** Whether a reader follows the log of the first store. */
  readonly reader: boolean;
  readonly onStep: (step: Step, number: number, mode: string) => void;
  readonly onProgress: (recorder: Recorder, second: number) => void;
  /** Aborting ends the run early and keeps what was measured. If that is nothing, the run fails with ABORTED. */
  readonly signal: AbortSignal;
}

const DISK_SECONDS = 2;

export async function runSteps(subject: Subject, options: RunOptions): Promise<BenchRun> {
  const { steps, signal, diskDirectory, entropy, onStep } = options;
  const reports: BenchReport[] = [];
  const others: BenchReport[] = [];
  const reader = options.reader && subject.follow !== undefined ? new Reader(subject.follow) : null;
  try {
    for (const [number, step] of steps.entries()) {
      if (signal.aborted && reports.length > 0) break;
      onStep(step, number + 1, subject.mode);
      const hostProfile = await options.profileHosts?.();
      const diskAlone: DiskAlone | null =
        diskDirectory === null || signal.aborted
          ? (hostProfile?.diskAlone ?? null)
          : await measureDiskAlone(diskDirectory, DISK_SECONDS);
      const calls = { ...step, entropy };
      const measured = { ...options, ...step, mode: subject.mode, diskAlone };
      const target = subject.target(calls);
      const onStart = (): void => reader?.start(performance.now());
      const report = await measureTarget(subject.system, reader?.watch(target, step) ?? target, {
        ...measured,
        hostProfile,
        onStart,
      });
      const limit = limitOfStep(report);
      reports.push({ ...report, limit, ...(reader !== null && { reader: await reader.finish(signal) }) });
      for (const other of options.others) {
        onStep(step, number + 1, other.mode);
        others.push(await measureTarget(other.system, other.target(calls), { ...measured, mode: other.mode }));
      }
    }
  } catch (error) {
    if (reports.length === 0 || !isScriptoriumError(error) || error.code !== 'ABORTED') throw error;
  } finally {
    await reader?.close();
  }
  return { schema: RUN_SCHEMA, steps: reports, others, readBack: signal.aborted ? null : await subject.readBack() };
}
