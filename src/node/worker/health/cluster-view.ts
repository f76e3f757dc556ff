/**
 * Summarises what one worker knows of the cluster: the reachable scribes, the leader, and why calls cannot be served.
 * The status, the readiness check and the errors for clients all use this view. A leader that has been silent for a
 * long time counts as no leader.
 */

import { ScriptoriumError } from '../../../base/errors.ts';
import type { MissingEntry } from '../../../core/effects.ts';
import { scribeKey } from '../../../core/messages.ts';
import { isVoteQuorum, votersOf } from '../../../core/quorum.ts';
import type { ScribeMember, StorageUuid, WorkerIdentity } from '../../../core/types.ts';
import type { WorkerCore } from '../../../core/worker/core.ts';

export interface ClusterView {
  readonly scribes: readonly (ScribeMember & { readonly isReached: boolean })[];
  /** Why this worker cannot serve reads and writes; null when it can. */
  readonly unavailableReason: ScriptoriumError | null;
  /** The current leader, which may be this worker itself; null if this worker knows of none. */
  readonly leader: (WorkerIdentity & { readonly term: number }) | null;
  readonly leads: boolean;
  /** True if this worker became leader because the previous leader handed over its leadership. */
  readonly tookOver: boolean;
  /** The highest log index that is known to be committed. */
  readonly commit: number;
  /** The last index in this worker's log. */
  readonly tail: number;
}

/** A worker's view of the cluster before any scribe has answered. */
export const unavailableView = (unavailableReason: ScriptoriumError): ClusterView => ({
  scribes: [],
  unavailableReason,
  leader: null,
  leads: false,
  tookOver: false,
  commit: 0,
  tail: 0,
});

/**
 * After this many election timeouts without a message from a leader, a worker reports that the cluster has no leader.
 * Most elections end sooner.
 */
const SILENCES = 4;

/** Whether the last message from a leader is recent enough to believe that the cluster still has a leader. */
export const isRecent = ({ at, leaderTimeoutMillis }: WorkerCore['heard'], now: number): boolean =>
  now - at < SILENCES * leaderTimeoutMillis;

export function clusterViewOf(core: WorkerCore, now: number): ClusterView {
  const { configuration, leader, role, halted, missingEntry, heard, tookOver, commit, tail } = core;
  const leads = role === 'leader';
  const isLed = leads || isRecent(heard, now);
  return {
    scribes: votersOf(configuration.configuration).map((scribe) => ({
      ...scribe,
      isReached: core.linked(scribeKey(scribe.storageUuid)),
    })),
    unavailableReason: isLed && halted === null && missingEntry === null ? null : whyNobodyServes(core),
    leader: isLed && leader !== null ? { ...leader.identity, term: leader.term } : null,
    leads,
    tookOver,
    commit: Math.max(commit, heard.commit),
    tail: tail.index,
  };
}

const whatIsMissing = ({ index, term, knownBy }: MissingEntry): string =>
  `${knownBy} knows that entry ${index} of term ${term} is committed, ` +
  'but the scribes that elected this leader do not have that entry';

/** Returns the error that says what the cluster lacks: committed entries (R31), a quorum, or a leader. */
export function whyNobodyServes(core: WorkerCore): ScriptoriumError {
  const { configuration, halted, missingEntry } = core;
  if (missingEntry !== null) return new ScriptoriumError('HALTED', whatIsMissing(missingEntry));
  if (halted !== null)
    return new ScriptoriumError('HALTED', `no scribe that answers can read entry ${halted}; nothing is skipped`);
  const isReached = (uuid: StorageUuid): boolean => core.linked(scribeKey(uuid));
  if (isVoteQuorum(configuration.configuration, isReached))
    return new ScriptoriumError('NO_LEADER', 'the worker knows no leader at the moment');
  const voters = votersOf(configuration.configuration);
  const missing = voters.filter(({ storageUuid }) => !isReached(storageUuid));
  const names = missing.map(({ scribeId, address }) => `${scribeId} at ${address}`).join(', ');
  const counted = `only ${voters.length - missing.length} of ${voters.length} scribes can be reached`;
  return new ScriptoriumError('NO_QUORUM', `no quorum: ${counted}; restart ${names} on their existing directories`);
}

/**
 * Returns the error for a proposal that is still uncommitted when the worker halts. The outcome is unknown, because the
 * proposal may still be committed after an operator has recovered the cluster.
 */
export const stillUnknown = (): ScriptoriumError => {
  const message = 'acknowledged entries are missing, so nothing more is committed; this command may still take effect';
  return new ScriptoriumError('HALTED', message, { outcome: 'unknown' });
};
