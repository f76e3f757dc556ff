/**
 * The interface of a workload in a stress run (run.ts). A workload is a set of clients that use the cluster while
 * faults are injected, together with a checker for the answers that they receive.
 */
import type { Call } from './clients.ts';
import type { Random } from './random.ts';
import type { Servers, Stats, Target } from './target.ts';

/** Why a run did not pass. The verdict is `invalid` if a guarantee was broken, and `unknown` if that is not certain. */
interface Failure {
  readonly verdict: 'invalid' | 'unknown';
  readonly report: string;
}

export interface WorkloadContext {
  readonly target: Target;
  readonly random: Random;
  /** The directory for the history files, in which workloads record their calls and answers. */
  readonly directory: string;
  /** Adds a finished call to the run's timeline. */
  readonly observe: (call: Call) => void;
  /** Sets the run's verdict, without throwing. */
  readonly fail: (failure: Failure) => void;
}

/**
 * A workload. Its checking methods reject with WrongAnswer if a guarantee was broken, and with another error if the
 * check could not be made.
 */
export interface Workload {
  start(): void;
  /** Resolves when more writes have been acknowledged. The run waits for this between faults. */
  served(): Promise<void>;
  /** Checks the calls so far, while the clients keep running. The run calls this after each fault. */
  closePhase(): Promise<void>;
  /** Stops the clients, and checks the remaining calls. */
  finish(): Promise<void>;
  /**
   * Checks that old data is still there, in the target or in a restored cluster. Called after `finish`, if the run is
   * still valid.
   */
  readAgain(servers: Servers): Promise<void>;
  stats(): Stats;
  /** Returns the ways in which the workload was weaker than planned, as sentences. */
  doubts?(): string[];
  /** Closes the clients, and never rejects. If `isValid`, the workload may also delete the data that it wrote. */
  close(isValid: boolean): Promise<void>;
}

export type OpenWorkload = (context: WorkloadContext) => Promise<Workload>;
