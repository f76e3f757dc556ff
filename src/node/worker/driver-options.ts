/** What a worker's driver is given: by the worker in production, and by the simulator in tests. */
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/log.ts';
import type { LoggedClock } from '../../base/logged-clock.ts';
import type { WorkerOptions } from '../../core/effects.ts';
import type { Message, PeerKey } from '../../core/messages.ts';
import type { Index, LoggedConfiguration, SnapshotBase, WorkerIdentity } from '../../core/types.ts';
import type { ApplyTarget } from './apply/applier.ts';
import type { PoisonEntries } from './apply/poison-entries.ts';
import type { WorkerMetrics } from './health/metrics.ts';
import type { BatchMemory } from './proposals/batch-memory.ts';
import type { ProposalLimits } from './proposals/proposals.ts';
import type { Routes } from './scribe-addresses.ts';

export interface WorkerDriverOptions {
  readonly identity: WorkerIdentity;
  readonly configuration: LoggedConfiguration;
  /** The snapshot from which `host` was restored, or null. */
  readonly snapshot: SnapshotBase | null;
  /** More scribe addresses to try, because the configured scribes may have been replaced (R28) or moved. */
  contacts(): readonly string[];
  readonly routes: Routes;
  readonly timing: WorkerOptions;
  readonly proposals: ProposalLimits;
  /** Reuses the memory of batches. Only for a `host` that keeps no view of a batch once it has applied it. */
  readonly memory?: BatchMemory | undefined;
  readonly host: ApplyTarget;
  /** Kept when the state machine restarts. */
  readonly poison: PoisonEntries;
  readonly metrics: WorkerMetrics;
  readonly clock: Clock;
  /** Returns a random number in [0, 1). */
  random(): number;
  /** Gives log entries their timestamps. Kept when the state machine restarts, so that timestamps never go back. */
  readonly loggedClock: LoggedClock;
  readonly log: Logger;
  /** Queue a message for a peer. Returns false if there is no link. A `linkDown` event also reports a lost link. */
  send(to: PeerKey, message: Message): boolean;
  /** Keep links to these addresses. Close the links that this worker has dialled to other addresses. */
  want(addresses: ReadonlySet<string>): void;
  /** Called when the state machine's thread has died and this driver has stopped. */
  failed(error: unknown): void;
  /** Called when this driver has stopped, because the scribes have dropped log entries that it needs. The worker must
   *  start again from a snapshot that covers `index`. */
  outdated(index: Index): void;
  /** Called when this driver has stopped, because the state machine must be rebuilt without a skipped entry. */
  restart(): void;
  /** While this is true, proposals wait: the log does not say yet which code answers them. */
  isHeld?(): boolean;
  /** Called in the middle of a step in which the role or the leader has changed, and after entries are applied while held. */
  changed?(): void;
}
