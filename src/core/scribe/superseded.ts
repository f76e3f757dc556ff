/**
 * Lets a scribe find out that its disk lives on elsewhere. A copy of a disk has the storage uuid of its original. If both
 * twins voted, two quorums could each count that one vote (R26).
 *
 * The log says which twin has the vote, because it records the address of each disk. A twin that starts at another
 * address gets that address recorded, and thereby supersedes the earlier twin. Every worker shows its configuration to a
 * voter when they connect, and before it asks for a vote. So a worker that knows of the later twin never counts the
 * earlier one. Once the record is on a quorum of the other voters, every candidate learns of it in its probe (R28).
 */
import { membersOf, votersOf } from '../quorum.ts';
import { type Configuration, compareIds, type EntryId, type LoggedConfiguration, type StorageUuid } from '../types.ts';

/** What a scribe knows from its own log. */
export interface OwnLog {
  readonly storageUuid: StorageUuid;
  /** The address at which the scribe runs; null if the configuration may spell that address differently. */
  readonly address: string | null;
  /** The newest configuration in the log, and the newest that is known to be committed. */
  readonly newest: LoggedConfiguration;
  readonly committed: LoggedConfiguration | undefined;
  readonly commit: EntryId;
}

/**
 * Returns why the configuration `shown` proves that the scribe is an outdated twin of its disk; null if it does not.
 * The result continues a sentence about the scribe's directory.
 */
export function whySuperseded(own: OwnLog, shown: LoggedConfiguration): string | null {
  const { storageUuid, address, newest, committed, commit } = own;
  if (compareIds(shown.id, newest.id) <= 0) return null;
  // Other scribes take over from the only voter by a joint configuration, which that voter must store first.
  const voters = votersOf(newest.configuration);
  const settled = (shown.configuration.outgoing ?? shown.configuration).scribes;
  const isOnlyVoter = voters.length === 1 && voters[0]?.storageUuid === storageUuid;
  if (isOnlyVoter && settled.some((voter) => voter.storageUuid !== storageUuid))
    return 'is an old copy, made before other members were added';
  const addressIn = (configuration: Configuration | undefined): string | undefined =>
    configuration && membersOf(configuration).find((member) => member.storageUuid === storageUuid)?.address;
  // A scribe whose own move is not committed yet must expect configurations that have its former address.
  const isAtHome = [newest, committed].every((known) => addressIn(known?.configuration) === address);
  const elsewhere = addressIn(shown.configuration);
  if (!isAtHome || elsewhere === undefined || elsewhere === address || compareIds(shown.id, commit) <= 0) return null;
  return `is outdated, because the same disk has since been started at ${elsewhere} and has the vote there`;
}
