/** The cluster that a run writes to and judges: one of its own, or one that somebody else runs. */
import type { Access } from '../../net/security.ts';
import type { ServerPids } from './memory.ts';
import type { FaultRecord, Timeline } from './timeline.ts';

/** Counts by what they count, in words. They show that the run did what it claims to have tried. */
export type Figures = Readonly<Record<string, number>>;

/** How clients reach a cluster. */
export interface Servers {
  /** Addresses. */
  readonly workers: readonly string[];
  /** Addresses of the workers' HTTP ports, if they are known. */
  readonly http?: readonly string[];
  readonly access: Access;
  /** The directory with the certificates, if the cluster needs any. */
  readonly tls: string | undefined;
}

export interface Target extends Servers {
  readonly clusterFile: string;
  /** Part of every key. No key of somebody else may have it. */
  readonly prefix: string;
  /** The run goes on until there were so many faults. */
  readonly minFaults: number;
  /** Of the servers that run on this machine. */
  pids(): ServerPids;
  /**
   * Lets a chapter pass, and resolves to its fault. `served` resolves when some more writes are acknowledged, and
   * `isValid` when the chapters before have been read again and judged.
   */
  phase(timeline: Timeline, served: () => Promise<void>, isValid: () => Promise<boolean>): Promise<FaultRecord | null>;
  /** If it has an archive: restores that into a new cluster, which runs until `judge` has ended. */
  restore?(judge: (restored: Servers) => Promise<void>): Promise<Figures>;
  end(): Promise<void>;
}
