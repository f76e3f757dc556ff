/**
 * What a scribe knows about its own membership. It has two sources: the configurations in its log, and notices, which
 * are messages in which a worker tells the scribe the configuration.
 *
 * The scribe votes only if its log lists it as a member. A new scribe stores entries before it may vote (R26). A scribe
 * no longer votes once a committed configuration has removed it (R27).
 *
 * Members are identified by storage uuid, so a scribe on a replacement disk counts as a new scribe. This is necessary
 * because the new disk does not remember the old disk's votes.
 */

import { type ConfigurationNotice, type PeerKey, scribeKey } from '../messages.ts';
import { isMember, isNonVoter, isVoter, membersOf } from '../quorum.ts';
import { compareIds, type LoggedConfiguration, type MembershipState, ORIGIN, type StorageUuid } from '../types.ts';
import type { ScribeLog } from './log.ts';

const NO_CONFIGURATION: LoggedConfiguration = { id: ORIGIN, configuration: { scribes: [] } };

export class OwnMembership {
  readonly #storageUuid: StorageUuid;
  readonly #log: ScribeLog;
  /** The newest configuration that a worker has sent. It is kept only in memory, and never gives this scribe a vote. */
  #notice: ConfigurationNotice | null = null;

  constructor(storageUuid: StorageUuid, log: ScribeLog) {
    this.#storageUuid = storageUuid;
    this.#log = log;
  }

  /** The newest readable configuration in the log. Empty if there is none. */
  get logged(): LoggedConfiguration {
    return this.#log.configuration ?? NO_CONFIGURATION;
  }

  /** The newest configuration from the log or from a worker's notice, committed or not. */
  get newest(): LoggedConfiguration {
    const noticed = this.#notice?.configuration;
    return noticed !== undefined && compareIds(noticed.id, this.logged.id) > 0 ? noticed : this.logged;
  }

  /** The newest configuration in the log, or a newer one that a worker has reported as committed. */
  get settled(): LoggedConfiguration {
    return this.#notice?.committed === true ? this.newest : this.logged;
  }

  /** The configuration to report to other servers. Empty if the log's newest configuration is unreadable (R28, R29). */
  get shown(): LoggedConfiguration {
    return this.#log.isConfigurationLost ? NO_CONFIGURATION : this.settled;
  }

  /** True if the configuration in the log lists this scribe, and no worker has reported its removal (R26, R27). */
  get isMember(): boolean {
    return !this.#log.isConfigurationLost && this.#isIn(this.logged) && this.#isIn(this.settled);
  }

  /**
   * True if this scribe may store entries. It may in three cases:
   * - It is a member.
   * - It is a new scribe that is copying the log.
   * - The configuration in its log is unreadable, but a worker's notice lists it as a member. It may not vote (R29).
   */
  get mayStore(): boolean {
    if (this.isMember || isNonVoter(this.newest.configuration, this.#storageUuid)) return true;
    return this.#log.isConfigurationLost && this.#notice !== null && this.#isIn(this.#notice.configuration);
  }

  /** True if a leader must resend the cluster configuration, because the copy on this scribe's disk is unreadable. */
  get needsConfiguration(): boolean {
    return this.#log.isConfigurationLost && !this.mayStore;
  }

  /** False if the log shows that this scribe has had no vote since the log's start. */
  get mayHaveVoted(): boolean {
    return this.#log.mayNameVoter(this.#storageUuid);
  }

  get membershipState(): MembershipState {
    if (this.#log.isConfigurationLost) return 'unsure';
    if (!this.isMember && isVoter(this.logged.configuration, this.#storageUuid)) return 'removed';
    if (isVoter(this.logged.configuration, this.#storageUuid)) return 'ok';
    return this.mayStore ? 'joining' : 'not-member';
  }

  /** The other scribes of the newest configuration. */
  get others(): PeerKey[] {
    const others = membersOf(this.newest.configuration).filter(({ storageUuid }) => storageUuid !== this.#storageUuid);
    return others.map(({ storageUuid }) => scribeKey(storageUuid));
  }

  /** Remembers a worker's notice, unless a newer notice is already known. */
  noticeReceived(notice: ConfigurationNotice): void {
    const { term, configuration } = notice;
    const previous = this.#notice;
    const isOlder =
      previous !== null &&
      (term < previous.term || (term === previous.term && compareIds(configuration.id, previous.configuration.id) < 0));
    if (!isOlder) this.#notice = notice;
  }

  #isIn({ configuration }: LoggedConfiguration): boolean {
    return isMember(configuration, this.#storageUuid);
  }
}
