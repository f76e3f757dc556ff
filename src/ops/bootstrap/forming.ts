/**
 * Decides how scribes with blank directories become one cluster. It does no I/O (decision 0068).
 *
 * A blank scribe first picks its storage uuid. When all peers say that they are blank, it promises to join the cluster of
 * exactly these uuids, and when all peers have made that promise, it formats. One round would not do, because answers come at
 * different times. After two, there was a time at which all directories were blank at once.
 */
import { createHash } from 'node:crypto';
import type { ScribeMember } from '../../core/types.ts';
import type { ClusterFile } from '../operator/files/cluster-file.ts';

export type Peer = Pick<ScribeMember, 'scribeId' | 'address'>;

/** What a blank directory holds. It is durable before any of it is said. */
export interface Blank {
  readonly storageUuid: string;
  readonly sinceMillis: number;
  /**
   * The clusters that this scribe has promised to join, the newest last. Older promises are kept, because another scribe
   * may have formatted for such a cluster just before a peer was wiped.
   */
  readonly bootstrapPromises: readonly ClusterFile[];
}

export type Answer = Peer &
  (
    | { readonly kind: 'silent'; readonly why: string }
    /** `bootstrapPromise`: the id of the cluster in the peer's newest promise. */
    | {
        readonly kind: 'blank';
        readonly storageUuid: string;
        readonly sinceMillis: number;
        readonly bootstrapPromise: string | null;
      }
    | { readonly kind: 'formatted'; readonly clusterId: string }
  );

export type Wait = { readonly kind: 'wait'; readonly why: string };

export type Step =
  | Wait
  | { readonly kind: 'promise'; readonly cluster: ClusterFile }
  /** Format as one of the first scribes, under the uuid that was picked. */
  | { readonly kind: 'found'; readonly cluster: ClusterFile }
  /** Format without a vote, under a new uuid (R26). */
  | { readonly kind: 'join'; readonly clusterId: string };

const wait = (why: string): Wait => ({ kind: 'wait', why });

export const answerOf = (peer: Peer, { storageUuid, sinceMillis, bootstrapPromises }: Blank): Answer => ({
  ...peer,
  kind: 'blank',
  storageUuid,
  sinceMillis,
  bootstrapPromise: bootstrapPromises.at(-1)?.clusterId ?? null,
});

/** `answers`: one of each peer, this scribe included, all asked for after its last step. */
export function nextStep({ bootstrapPromises }: Blank, answers: readonly Answer[]): Step {
  if (answers.some(({ kind }) => kind === 'formatted')) {
    const clusterId = clusterAmong(answers);
    if (typeof clusterId !== 'string') return clusterId;
    const cluster = bootstrapPromises.find((promised) => promised.clusterId === clusterId);
    return cluster === undefined ? { kind: 'join', clusterId } : { kind: 'found', cluster };
  }
  const blanks = answers.filter((answer) => answer.kind === 'blank');
  if (blanks.length < answers.length) return wait(whyUnformed(answers));
  const cluster = clusterOf(blanks);
  if (bootstrapPromises.at(-1)?.clusterId !== cluster.clusterId) return { kind: 'promise', cluster };
  const undecided = blanks
    .filter(({ bootstrapPromise }) => bootstrapPromise !== cluster.clusterId)
    .map(({ scribeId }) => scribeId);
  if (undecided.length === 0) return { kind: 'found', cluster };
  return wait(
    `${undecided.join(', ')} must still agree to form the cluster; if this lasts, compare their lists of peers`,
  );
}

/** The id of the one cluster that the formatted peers belong to. */
export function clusterAmong(answers: readonly Answer[]): string | Wait {
  const formatted = answers.filter((answer) => answer.kind === 'formatted');
  const [first] = formatted;
  if (first === undefined) return wait(whyUnformed(answers));
  if (formatted.every(({ clusterId }) => clusterId === first.clusterId)) return first.clusterId;
  const whose = formatted.map(({ scribeId, clusterId }) => `${scribeId}: ${clusterId}`).join(', ');
  return wait(
    `the peers belong to different clusters (${whose}); stop those that have the wrong directory, and start them with an empty one`,
  );
}

/**
 * Why a worker must not yet be the first to lead a new cluster; null if it may. Otherwise a majority could take writes and
 * be wiped while the rest is still blank, and nobody would be left to tell that there was a cluster.
 */
export function whyNotFirstLeader(answers: readonly Answer[]): string | null {
  const late = answers.filter(({ kind }) => kind !== 'formatted');
  return late.length === 0
    ? null
    : `the new cluster starts once all scribes are in it: ${late.map(describe).join('; ')}`;
}

export const describe = (answer: Answer): string =>
  answer.kind === 'silent'
    ? `${answer.address} does not answer (${answer.why})`
    : `${answer.address} is ${answer.kind === 'blank' ? 'blank' : `in the cluster ${answer.clusterId}`}`;

const whyUnformed = (answers: readonly Answer[]): string =>
  `no cluster was found, and a new one is formed only when all peers are blank: ${answers.map(describe).join('; ')}`;

/** The id follows from the members, so that all scribes come to the same one, and no later cluster does. */
function clusterOf(blanks: readonly Extract<Answer, { kind: 'blank' }>[]): ClusterFile {
  const scribes = blanks
    .map(({ scribeId, storageUuid, address }) => ({ scribeId, storageUuid, address }))
    .sort((one, other) => (one.scribeId < other.scribeId ? -1 : 1));
  const createdMillis = Math.min(...blanks.map(({ sinceMillis }) => sinceMillis));
  const hash = createHash('sha256').update(JSON.stringify([createdMillis, scribes]));
  return { schema: 1, clusterId: hash.digest('hex').slice(0, 32), createdMillis, scribes };
}
