/**
 * A reduction of the state space: erases data that a core never reads again, so that states which differ only in that
 * data become equal. Each erasure states why it is safe. `reductions.test.ts` tests the reductions.
 */

import type { ProbeReply, VoteReply } from '../../src/core/messages.ts';
import { keyOf, type OpenScribe, type ScribePart } from './scribe-part.ts';
import type { Setting } from './setting.ts';
import { copy } from './snapshot.ts';
import type { OpenWorker, WorkerPart } from './worker-part.ts';

export function forgetAtWorker({ nodes, bounds }: Setting, core: OpenWorker): void {
  const { _state: state, _election: election } = core;
  // If the membership never changes, the tail of the log that reported the configuration does not matter.
  const { configuration } = state._newestLog;
  if (nodes.configurations === 1) state._newestLog = Object.freeze({ tail: configuration.id, configuration });
  if (election === null) return;
  // Once the candidate asks for votes, it no longer needs the probe replies.
  if (election._phase === 'voting') election._probes.clear();
  // Only the highest term matters, including the worker's own. A scribe that answers again reports no lower term.
  const isProbing = election._phase === 'probing';
  const heard = Math.max(...[...election._probes.values()].map((reply) => reply.term));
  const term = isProbing ? Math.max(state.term, heard) : heard;
  // After the probing phase no more replies are counted. Only how much of the log each scribe has still matters.
  const forgotten = isProbing ? {} : { leaderLive: false, storage: 'ok' };
  for (const [from, { tail, commit, leaderLive, storage }] of election._probes) {
    // No worker campaigns for a term beyond the bounds (`standsFor`). Only a reply with a live leader still matters.
    if (isProbing && term >= bounds.term && !leaderLive) election._probes.delete(from);
    else election._probes.set(from, { term, tail, commit, leaderLive, storage, ...forgotten } as ProbeReply);
  }
  // The reason for a refused vote does not matter, and the core has already processed the reply's term.
  for (const [from, { reason, tail }] of election._votes)
    election._votes.set(from, (reason === 'granted' ? { reason, tail } : { reason: 'storage' }) as VoteReply);
}

/** Returns a copy of the worker without the probe replies, votes and acknowledgements that it has counted. */
export function withoutCount(part: WorkerPart): WorkerPart {
  const forgetful = copy(part);
  forgetful.core._election?._probes.clear();
  forgetful.core._election?._votes.clear();
  forgetful.core._leadership?._followers._progress.clear();
  return forgetful;
}

/**
 * Drops duplicates among the replies that wait for the disk, because any message may arrive any number of times. Also
 * drops the disk reads for peers that have reconnected since, because no peer awaits their results.
 */
export function forgetAtScribe(setting: Setting, slot: number, part: ScribePart): void {
  const { core } = part;
  const waiting = new Set<number>();
  const envelopeOf = ({ send: { to, message } }: OpenScribe['_hardState']['_held'][number]): number =>
    setting.envelopes.put(keyOf(setting, slot), to, { kind: 'message', message });
  const { _hardState: state } = core;
  state._held = state._held.filter((held) => waiting.size < waiting.add(envelopeOf(held)).size);
  const { _reads: served } = core;
  part.reads = part.reads.flatMap((read) => {
    const at = [...served._pending.keys()].indexOf(read.token);
    return at < 0 ? [] : [{ ...read, token: at + 1 }];
  });
  served._pending = new Map([...served._pending.values()].map((pending, at) => [at + 1, pending]));
  served._nextToken = served._pending.size + 1; // tokens that are no longer in use may be reused
}
