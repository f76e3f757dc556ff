/**
 * Asks the other servers for their status while this scribe makes no progress. That solves two problems which the log
 * cannot tell the scribe about:
 *
 * - Other scribes may have moved. A scribe that is far behind copies the log from another scribe, at the address in the
 *   configuration. The leader corrects that address only after it has committed an entry of its term, and that commit
 *   may need this very scribe. So the scribe finds out for itself which disk answers at each of its contacts.
 * - The leader may have fenced this scribe (R26). The leader then sends nothing, which looks like having no leader.
 */

import type { Alarms } from '../../base/alarms/alarms.ts';
import { FENCED_SCRIBE } from '../../base/alarms/kinds.ts';
import { PeriodicTask, type Rest } from '../../base/periodic-task.ts';
import { withAddress } from '../../core/membership.ts';
import { peerAddressesOf } from '../../core/quorum.ts';
import type { Configuration, ScribeMember } from '../../core/types.ts';
import { Peers } from '../../net/rpc/peers.ts';
import { leaderAmong } from '../../net/rpc/status-queries.ts';
import type { Access } from '../../net/security.ts';

const POLL_MILLIS = 1000;

export interface Stalling {
  readonly access: Access;
  readonly alarms: Alarms;
  /** Allows a rest only while this scribe hears from a leader whose commit it has. */
  readonly rest: Rest;
  /** This scribe, with the address at which it can be reached now. */
  own(): ScribeMember;
  /** The addresses at which other scribes may run, whatever the configuration says. */
  contacts(): readonly string[];
  /** The scribes whose addresses are known without asking. They override the addresses in a configuration. */
  known(): readonly ScribeMember[];
  /** True if this scribe knows of a committed entry of the current term. The leader can then record new addresses. */
  hasCurrentCommit(): boolean;
  /** The addresses of the connected workers if this scribe is a voter that hears from no leader; otherwise none. */
  silentWorkers(): readonly string[];
}

export class StallWatch {
  readonly #stalling: Stalling;
  readonly #peers: Peers;
  readonly #task: PeriodicTask;
  #met: readonly ScribeMember[] = [];
  #whyFenced: string | null = null;
  #wasSilent = false;

  constructor(stalling: Stalling) {
    this.#stalling = stalling;
    this.#peers = new Peers(stalling.access);
    this.#task = new PeriodicTask(
      POLL_MILLIS,
      async () => void (await Promise.all([this.#findScribes(), this.#askLeader()])),
      () => {},
      { rest: { ...stalling.rest, isAllowed: () => stalling.rest.isAllowed() && this.#isAtRest } },
    );
  }

  /** Says that the leader has fenced this scribe; null if no leader is known to have done so. */
  get whyFenced(): string | null {
    return this.#whyFenced;
  }

  /** The scribes that have answered the last poll, each with the address at which it did. */
  get met(): readonly ScribeMember[] {
    return this.#met;
  }

  /** Returns the addresses of the other members of `configuration`, corrected by the last poll. */
  addressesIn(configuration: Configuration): readonly string[] {
    const own = this.#stalling.own();
    const located = this.#stalling.known().concat([...this.#met, own]);
    const corrected = located.reduce((known, one) => withAddress(known, one) ?? known, configuration);
    return peerAddressesOf(corrected, own.storageUuid);
  }

  stop(): void {
    this.#task.stop();
    this.#peers.close();
  }

  get #isAtRest(): boolean {
    return this.#met.length === 0 && !this.#wasSilent;
  }

  async #findScribes(): Promise<void> {
    const found = await this.#peers.scribes(this.#stalling.hasCurrentCommit() ? [] : this.#stalling.contacts());
    this.#met = found.map(({ address, status: { scribeId, storageUuid } }) => ({ scribeId, storageUuid, address }));
  }

  async #askLeader(): Promise<void> {
    const workers = this.#stalling.silentWorkers();
    // Most silences are elections, which end before the second poll.
    const answers = await this.#peers.workers(this.#wasSilent ? workers : []);
    this.#wasSilent = workers.length > 0;
    const leader = leaderAmong(answers.map(({ status }) => status));
    // Keep the last result while the leader's answer is merely late.
    if (leader === null && this.#wasSilent) return;
    const { scribeId } = this.#stalling.own();
    const isFenced = leader?.scribes?.some((scribe) => scribe.scribeId === scribeId && scribe.isFenced) === true;
    this.#whyFenced = isFenced
      ? 'the leader has fenced this scribe, because its disk has lost entries that it acknowledged; ' +
        'see docs/operating/rolled-back-scribes.md'
      : null;
    this.#stalling.alarms.update(FENCED_SCRIBE, this.#whyFenced);
  }
}
