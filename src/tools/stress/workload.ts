/** Clients that use a cluster in one way while it is harmed, with the checker of what they are told. */
import type { Call } from './clients.ts';
import type { Random } from './random.ts';
import type { Servers, Stats, Target } from './target.ts';

/** Why a run is not valid. */
interface Failure {
  readonly verdict: 'invalid' | 'unknown';
  readonly report: string;
}

export interface WorkloadContext {
  readonly target: Target;
  readonly random: Random;
  /** For histories. */
  readonly directory: string;
  readonly observe: (call: Call) => void;
  readonly fail: (failure: Failure) => void;
}

/** Each step rejects with WrongAnswer if a guarantee was broken, and with another error if it cannot tell. */
export interface Workload {
  start(): void;
  /** Resolves when some more writes are acknowledged. */
  served(): Promise<void>;
  /** Checks what has happened so far, while the clients go on. */
  closePhase(): Promise<void>;
  /** Stops the clients, and checks the rest. */
  finish(): Promise<void>;
  /** After `finish`, if nothing was found: looks whether what was written long ago is there, in the target or a restore of it. */
  readAgain(servers: Servers): Promise<void>;
  stats(): Stats;
  /** Never rejects. After a valid run it removes what it has written. */
  close(isValid: boolean): Promise<void>;
}

export type OpenWorkload = (context: WorkloadContext) => Promise<Workload>;
