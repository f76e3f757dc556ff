/** The input of the reconciler (reconciler.ts): what a leader sees of the scribes at one time. */
import type { LaggingShard } from '../shard-lag.ts';
import type { Configuration, ScribeMember, StorageUuid, Term } from '../types.ts';
import type { ZoneOf } from '../zones.ts';

/** A scribe that has answered the leader. `address` is the address at which the leader has asked. */
export interface AnsweringScribe extends ScribeMember {
  /** The scribe's list of peers, or the addresses of its DNS name. Null if the scribe has no list. */
  readonly peers: readonly string[] | null;
  /** The number of voters that the scribe was given together with a DNS name. Null for a fixed list. */
  readonly peerCount: number | null;
  /** True if the scribe is no member and has never had a vote, so that it may be admitted with its disk. */
  readonly isNewcomer: boolean;
  /** A number that changes whenever the scribe has copied more of the log or of the blobs. */
  readonly progress: number;
  /** The time since the scribe's last start. */
  readonly runsMillis: number;
  /** False if the scribe's disk is full or has failed. */
  readonly canStore: boolean;
}

export interface Observation {
  readonly term: Term;
  /** The newest configuration in the leader's log. */
  readonly configuration: Configuration;
  readonly isCommitted: boolean;
  /** The members that this leader or any other worker reaches, at any address. All other members are *silent*. */
  readonly alive: ReadonlySet<StorageUuid>;
  /** The scribes that keep up with this leader, and whose data is complete and undamaged. */
  readonly healthy: ReadonlySet<StorageUuid>;
  /** False if some learner has not reported the scribes that it reaches. */
  readonly hasAllWorkerAnswers: boolean;
  readonly scribes: readonly AnsweringScribe[];
  /** The addresses that the operator has given for spares that are not among the peers. */
  readonly spareAddresses: readonly string[];
  readonly zoneOf: ZoneOf;
  /** The other shards that do not have this configuration's voters yet. */
  readonly laggingShards?: readonly LaggingShard[];
}

/** Returns the answer of this disk, at whichever address it has answered. */
export const answerOf = (
  { scribes }: Pick<Observation, 'scribes'>,
  { storageUuid }: ScribeMember,
): AnsweringScribe | undefined => scribes.find((scribe) => scribe.storageUuid === storageUuid);
