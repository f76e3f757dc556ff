/** Logs changes of the scribes, the quorum and the leader. Short changes are ignored, frequent ones reported rarely. */

import { Debounce } from '../../../base/debounce.ts';
import type { Logger } from '../../../base/log.ts';
import type { ClusterView } from './cluster-view.ts';

export class OutageLog {
  readonly #log: Logger;
  /** Whether each scribe is reachable, by storage uuid. */
  #scribes = new Map<string, Debounce<boolean>>();
  readonly #quorum = new Debounce(true);
  /** Error code of the last reported problem, or null. Does not cover a lost quorum, which is reported separately. */
  readonly #unavailableReason = new Debounce<string | null>(null);
  /** The last reported leader. A restarted worker counts as a new leader, so its incarnation is stored. */
  readonly #leader = new Debounce<string | null>(null);
  #leaderBefore: string | null = null;

  constructor(log: Logger) {
    this.#log = log;
  }

  poll(clusterView: ClusterView, now: number): void {
    this.#checkScribes(clusterView, now);
    this.#checkAvailability(clusterView, now);
    this.#checkLeader(clusterView, now);
  }

  #checkScribes({ scribes }: ClusterView, now: number): void {
    // Forget removed scribes: their loss is not an outage.
    this.#scribes = new Map(
      scribes.map(({ storageUuid: uuid }) => [uuid, this.#scribes.get(uuid) ?? new Debounce(true)]),
    );
    const reached = `${scribes.filter(({ isReached }) => isReached).length} of ${scribes.length}`;
    for (const { scribeId, storageUuid, address, isReached } of scribes) {
      if (this.#scribes.get(storageUuid)?.shouldReport(isReached, now, !isReached) === true)
        this.#log.warn({ scribeId, address, reached }, isReached ? 'scribe back' : 'scribe lost');
    }
  }

  #checkAvailability({ unavailableReason }: ClusterView, now: number): void {
    const code = unavailableReason?.code ?? null;
    const fields = unavailableReason === null ? {} : { code, reason: unavailableReason.message };
    const hasQuorum = code !== 'NO_QUORUM';
    if (this.#quorum.shouldReport(hasQuorum, now, !hasQuorum))
      this.#log.warn(fields, hasQuorum ? 'quorum back' : 'quorum lost');
    if (this.#unavailableReason.shouldReport(hasQuorum ? code : null, now, unavailableReason !== null))
      this.#log.warn(fields, unavailableReason === null ? 'serves again' : 'cannot serve');
  }

  #checkLeader({ leader, leads, tookOver }: ClusterView, now: number): void {
    if (leader === null || !this.#leader.shouldReport(leader.incarnation, now)) return;
    const before = this.#leaderBefore;
    this.#leaderBefore = leader.workerId;
    const fields = { leader: leader.workerId, term: leader.term, before };
    if (!leads) this.#log.info(fields, 'follows a leader');
    else if (before === null) this.#log.info(fields, 'leads: there was no leader');
    else
      this.#log.info(fields, tookOver ? 'leads: the leader before handed over' : 'leads: the leader before was lost');
  }
}
