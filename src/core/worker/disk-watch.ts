/**
 * Lets a leader detect a scribe whose disk has lost data but kept its storage uuid, for example after a restore from a
 * backup or a VM snapshot (R26). Such a scribe may have forgotten votes and entries, so it must no longer count towards
 * a quorum.
 *
 * When a scribe connects, the leader sends it a probe, which asks for its term and the last entry of its log. The
 * leader compares the reply with what the scribe has acknowledged before. A disk can be restored only while its scribe
 * is down, so one probe after each reconnect is enough.
 */
import type { PeerKey, ProbeReply } from '../messages.ts';
import type { EntryId, Term } from '../types.ts';
import type { WorkerState } from './state.ts';

export class DiskWatch {
  readonly #state: WorkerState;
  /** For each probed scribe: the number of the probe, and the last entry that the scribe had acknowledged by then. */
  readonly #asked = new Map<PeerKey, { readonly round: number; readonly acknowledged: EntryId }>();

  constructor(state: WorkerState) {
    this.#state = state;
  }

  /** Probes a scribe that has just connected. */
  ask(key: PeerKey, acknowledged: EntryId): void {
    if (acknowledged.index === 0) return; // the scribe has acknowledged no log entry yet, so no loss can be detected
    const round = this.#state.nextRequest();
    this.#asked.set(key, { round, acknowledged });
    this.#state.send(key, { kind: 'probe', round });
  }

  /** Returns true if `reply` answers the probe that `ask` sent, and shows that the scribe has lost data. */
  wentBack(key: PeerKey, reply: ProbeReply): boolean {
    const asked = this.#asked.get(key);
    if (asked?.round !== reply.round) return false;
    this.#asked.delete(key);
    return isMissing(reply, asked.acknowledged, this.#state.term);
  }
}

/**
 * Returns true if a scribe's answer to a probe shows that the scribe has lost data.
 *
 * @param acknowledged the last entry that the scribe has acknowledged to the leader.
 * @param term the leader's term, in which the scribe sent that acknowledgement.
 */
export function isMissing(answer: ProbeReply, acknowledged: EntryId, term: Term): boolean {
  // If the scribe has seen a higher term, a newer leader may have replaced its entries. A missing entry then does not
  // show that the disk has lost data.
  if (acknowledged.index === 0 || answer.term > term) return false;
  const { tail } = answer;
  return answer.term < term || tail.index < acknowledged.index || tail.term < acknowledged.term;
}
