/** Logs changes of the scribes, the quorum and the leader. Short changes are ignored, frequent ones reported rarely. */
import type { Log } from '../../base/log.ts';
import { News } from '../../base/debounce.ts';
import type { Outlook } from './cluster-view.ts';

export class OutageLog {
  readonly #log: Log;
  /** Whether each scribe is reachable, by storage uuid. */
  #scribes = new Map<string, News<boolean>>();
  readonly #quorum = new News(true);
  /** Error code of the last reported problem, or null. Does not cover a lost quorum, which is reported separately. */
  readonly #trouble = new News<string | null>(null);
  /** The last reported leader. A restarted worker counts as a new leader, so its incarnation is stored. */
  readonly #leader = new News<string | null>(null);
  #leaderBefore: string | null = null;

  constructor(log: Log) {
    this.#log = log;
  }

  look(outlook: Outlook, now: number): void {
    this.#lookAtScribes(outlook, now);
    this.#lookForTrouble(outlook, now);
    this.#lookForLeader(outlook, now);
  }

  #lookAtScribes({ scribes }: Outlook, now: number): void {
    // Forget removed scribes: their loss is not an outage.
    this.#scribes = new Map(scribes.map(({ storageUuid: uuid }) => [uuid, this.#scribes.get(uuid) ?? new News(true)]));
    const reached = `${scribes.filter(({ isReached }) => isReached).length} of ${scribes.length}`;
    for (const { scribeId, storageUuid, address, isReached } of scribes) {
      if (this.#scribes.get(storageUuid)?.isNews(isReached, now, !isReached) === true)
        this.#log.warn({ scribeId, address, reached }, isReached ? 'scribe back' : 'scribe lost');
    }
  }

  #lookForTrouble({ trouble }: Outlook, now: number): void {
    const code = trouble?.code ?? null;
    const fields = trouble === null ? {} : { code, reason: trouble.message };
    const hasQuorum = code !== 'NO_QUORUM';
    if (this.#quorum.isNews(hasQuorum, now, !hasQuorum))
      this.#log.warn(fields, hasQuorum ? 'quorum back' : 'quorum lost');
    if (this.#trouble.isNews(hasQuorum ? code : null, now, trouble !== null))
      this.#log.warn(fields, trouble === null ? 'serves again' : 'cannot serve');
  }

  #lookForLeader({ leader, leads, tookOver }: Outlook, now: number): void {
    if (leader === null || !this.#leader.isNews(leader.incarnation, now)) return;
    const before = this.#leaderBefore;
    this.#leaderBefore = leader.workerId;
    const fields = { leader: leader.workerId, term: leader.term, before };
    if (!leads) this.#log.info(fields, 'follows a leader');
    else if (before === null) this.#log.info(fields, 'leads: there was no leader');
    else
      this.#log.info(fields, tookOver ? 'leads: the leader before handed over' : 'leads: the leader before was lost');
  }
}
