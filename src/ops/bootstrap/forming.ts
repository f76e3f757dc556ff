/**
 * The bootstrap: how scribes with blank directories become one cluster, given only a list of peers and a shared secret.
 * The danger is that scribes which have lost their disks form a second cluster while the first one still exists. So a
 * cluster is formed only if all peers are blank at the same time.
 *
 * A blank scribe first picks its storage uuid, and then queries all peers repeatedly:
 * 1. When all peers report that they are blank, the scribe promises to join the cluster of exactly these uuids.
 * 2. When all peers report that same promise, the scribe formats its directory as a first member of that cluster.
 *
 * Step 1 alone is not enough, because the peers answer at different times. Step 2 proves that all peers were blank at
 * the same time:
 * a. A promise names all uuids. So every peer picked its uuid before the first promise was made.
 * b. Every peer stayed blank from picking its uuid until making its own promise.
 * c. So all peers were blank just before the first promise.
 *
 * If some peer is already formatted, or a voter of a cluster calls, no new cluster is formed, and the scribe joins that
 * cluster. docs/internals/members.md says why simpler rules fail.
 *
 * This file only decides the next step, and does no I/O. src/embed/by-peers.ts drives the other files of the folder:
 * - volume.ts carries out the steps on a scribe's directory.
 * - peers.ts, peering.ts, peer-query.ts and peer-waiter.ts assign names to the peers, query them and wait for them.
 * - peer-name.ts follows a DNS name that stands for all peers.
 * - ownership.ts checks that a formatted directory is neither a copy of another scribe's nor an old copy of its own.
 * - naming.ts finds a free id for a blank scribe, and lost-disks.ts notices that too few disks are left.
 * - joining.ts asks the leader where a scribe stands, and discarding.ts empties the directory of a removed scribe.
 * - discovery.ts and reach-cluster.ts let workers and operators find the cluster.
 * - earlier-clusters.ts handles an archive that an earlier cluster has left behind.
 * - issued-certificates.ts and no-secret.ts handle nodes that have certificates from an authority, or none at all.
 */
import { createHash } from 'node:crypto';
import type { ScribeMember } from '../../core/types.ts';
import type { ClusterFile } from '../operator/files/cluster-file.ts';

export type Peer = Pick<ScribeMember, 'scribeId' | 'address'>;

/** The state of a scribe whose directory is not formatted yet. The scribe makes it durable before telling any peer. */
export interface Blank {
  readonly storageUuid: string;
  /** When the scribe picked its uuid, in milliseconds since 1970. */
  readonly sinceMillis: number;
  /**
   * The clusters that this scribe has promised to join, the newest last. A scribe makes a new promise when a peer is
   * wiped and picks a new uuid. Older promises are kept, because another scribe may already have formatted its
   * directory for the older cluster, and this scribe must then do the same.
   */
  readonly bootstrapPromises: readonly ClusterFile[];
}

/**
 * Why a blank scribe refuses to form a new cluster: the operator has forbidden it, or the scribe's certificate is valid
 * only in a cluster that has existed before.
 */
export type FormingBan = 'option' | 'certificate';

/** The result of querying a peer: it gave no usable answer, its directory is blank, or it belongs to a cluster. */
export type Answer = Peer &
  (
    | {
        readonly kind: 'silent';
        readonly why: string;
        /** True if a server is there, but one side does not accept the other side's certificate, or lack of one. */
        readonly isUntrusted?: boolean;
      }
    /** `bootstrapPromise` is the id of the cluster that the peer has last promised to join; null before any promise. */
    | {
        readonly kind: 'blank';
        readonly storageUuid: string;
        readonly sinceMillis: number;
        readonly bootstrapPromise: string | null;
        readonly ban?: FormingBan | undefined;
      }
    | {
        readonly kind: 'formatted';
        readonly clusterId: string;
        /** The disk and the own address of a scribe that has moved, and has no status yet (ownership.ts). */
        readonly starting?: Pick<ScribeMember, 'storageUuid' | 'address'> | undefined;
      }
  );

export type Wait = { readonly kind: 'wait'; readonly why: string };

/** What a blank scribe does next. */
export type Step =
  | Wait
  /** Durably promise to join this cluster. */
  | { readonly kind: 'promise'; readonly cluster: ClusterFile }
  /** Become a founder of this cluster: format the directory as a first member, under the uuid picked earlier. */
  | { readonly kind: 'found'; readonly cluster: ClusterFile }
  /**
   * Format the directory as a non-voter of an existing cluster. The scribe takes a new uuid, because a blank disk must
   * never vote under the identity of an earlier disk (R26).
   */
  | { readonly kind: 'join'; readonly clusterId: string };

const wait = (why: string): Wait => ({ kind: 'wait', why });

export const answerOf = (
  peer: Peer,
  { storageUuid, sinceMillis, bootstrapPromises }: Blank,
  ban?: FormingBan,
): Answer => ({
  ...peer,
  ...(ban && { ban }),
  kind: 'blank',
  storageUuid,
  sinceMillis,
  bootstrapPromise: bootstrapPromises.at(-1)?.clusterId ?? null,
});

/** What a blank scribe knows apart from the answers of its peers. The answers of DNS may be partial, or change. */
interface Doubts {
  /** Why the list of peers must not be used to form a cluster; null if it may. */
  readonly whyNotForm: string | null;
  /**
   * The answers from voters that have called, and from addresses that the name had earlier. A scribe at such an address
   * may be forming a cluster with this one.
   */
  readonly unlisted: readonly Answer[];
}

/**
 * Decides the next step of a blank scribe. `answers` has one answer per peer, including this scribe itself. All of them
 * must come from queries that were sent after the scribe's previous step.
 */
export function nextStep(
  { bootstrapPromises }: Blank,
  answers: readonly Answer[],
  { whyNotForm, unlisted }: Doubts = { whyNotForm: null, unlisted: [] },
): Step {
  const informed = [answers, unlisted].find((some) => some.some(({ kind }) => kind === 'formatted'));
  if (informed !== undefined) {
    const clusterId = clusterAmong(informed);
    if (typeof clusterId !== 'string') return clusterId;
    const cluster = bootstrapPromises.find((promised) => promised.clusterId === clusterId);
    return cluster === undefined ? { kind: 'join', clusterId } : { kind: 'found', cluster };
  }
  const extra = unlisted.find(({ kind }) => kind === 'blank');
  const doubt = whyNotForm ?? (extra && `${extra.address} is no longer listed, but still waits to form a cluster`);
  if (doubt !== undefined)
    return wait(`no cluster was found, and a new one is formed only by exactly the expected peers: ${doubt}`);
  const blanks = answers.filter((answer) => answer.kind === 'blank');
  if (blanks.length < answers.length || blanks.some(({ ban }) => ban !== undefined)) return wait(whyUnformed(answers));
  const namesakes = blanks.filter((one) => blanks.some((other) => other !== one && other.scribeId === one.scribeId));
  if (namesakes.length > 0)
    return wait(
      `each scribe needs an id of its own: ${namesakes.map((it) => `${it.address} is ${it.scribeId}`).join(', ')}`,
    );
  const cluster = clusterOf(blanks);
  if (bootstrapPromises.at(-1)?.clusterId !== cluster.clusterId) return { kind: 'promise', cluster };
  const undecided = blanks
    .filter(({ bootstrapPromise }) => bootstrapPromise !== cluster.clusterId)
    .map(({ scribeId }) => scribeId);
  if (undecided.length === 0) return { kind: 'found', cluster };
  return wait(
    `${undecided.join(', ')} must still agree to form the cluster; if this persists, check that all nodes have the same list of peers`,
  );
}

/** Returns the cluster id of the formatted peers. Returns a `Wait` if no peer is formatted, or if their ids differ. */
export function clusterAmong(answers: readonly Answer[]): string | Wait {
  const formatted = answers.filter((answer) => answer.kind === 'formatted');
  const [first] = formatted;
  if (first === undefined) return wait(whyUnformed(answers));
  if (formatted.every(({ clusterId }) => clusterId === first.clusterId)) return first.clusterId;
  const whose = formatted.map(({ address, clusterId }) => `${address}: ${clusterId}`).join(', ');
  return wait(
    `the peers belong to different clusters (${whose}); see which cluster has the data that you need, and stop the peers of the other cluster`,
  );
}

/**
 * Returns the reason why a new cluster must not get its first leader yet, or null once all scribes are formatted.
 * Without this wait, a majority of the scribes could accept writes and then lose their disks, while the others are
 * still blank. No disk would show that the cluster had existed, and the scribes would silently form a new, empty one.
 */
export function whyNotFirstLeader(answers: readonly Answer[]): string | null {
  const late = answers.filter(({ kind }) => kind !== 'formatted');
  return late.length === 0
    ? null
    : `the new cluster starts once all scribes have joined it: ${late.map(describe).join('; ')}`;
}

/**
 * Like `whyNotFirstLeader`, for peers from a DNS name. The name may have changed since the cluster was formed, so the
 * listed peers need not be the founders. A founder that is missing may have promised to join another cluster as well,
 * and may have done so. But a disk is formatted only once, so two clusters that share a founder never both get a leader.
 *
 * @param met The scribes of this cluster that have answered. A founder whose disk was lost is there by its address.
 */
export function whyFounderMissing(
  founders: readonly ScribeMember[],
  met: readonly Pick<ScribeMember, 'storageUuid' | 'address'>[],
): string | null {
  const missing = founders
    .filter((founder) => met.every((one) => one.storageUuid !== founder.storageUuid && one.address !== founder.address))
    .map(({ address }) => address);
  if (founders.length > 0 && missing.length === 0) return null;
  const who = founders.length === 0 ? 'none of them answers' : `no answer comes from ${missing.join(', ')}`;
  return `the new cluster starts once all scribes that have formed it are running: ${who}`;
}

export const describe = (answer: Answer): string =>
  answer.kind === 'silent'
    ? `${answer.address} does not answer (${answer.why})`
    : `${answer.address} is ${answer.kind === 'blank' ? 'blank' : `in the cluster ${answer.clusterId}`}`;

/** Says why the peers, none of which is formatted, have no cluster. */
function whyUnformed(answers: readonly Answer[]): string {
  const ban = answers.map(whyBanned).find((why) => why !== null);
  const rule = ban ?? 'a new one is formed only when all peers are blank';
  const remedy =
    ban === undefined
      ? ''
      : '. Bring the disks back, or restore a backup with `scriptorium init --from`; only if you want a new, empty ' +
        'cluster, restart the peers without what forbids it';
  // A silent peer may have a cluster, as a restored node does while it starts.
  const isAnySilent = answers.some(({ kind }) => kind === 'silent');
  const found = isAnySilent ? 'no peer with a cluster has answered yet' : 'no cluster was found';
  return `${found}, and ${rule}: ${answers.map(describe).join('; ')}${remedy}`;
}

function whyBanned(answer: Answer): string | null {
  if (answer.kind !== 'blank' || answer.ban === undefined) return null;
  const cause =
    answer.ban === 'option'
      ? 'the option neverForm (--never-form)'
      : 'a certificate that is only for an earlier cluster';
  return `forming a new one is forbidden, because ${answer.address} has ${cause}`;
}

/**
 * Returns the cluster that these blank scribes would form. Its id is a hash over the members and their random uuids, so
 * all scribes compute the same id, and no later cluster gets it again.
 */
function clusterOf(blanks: readonly Extract<Answer, { kind: 'blank' }>[]): ClusterFile {
  const scribes = blanks
    .map(({ scribeId, storageUuid, address }) => ({ scribeId, storageUuid, address }))
    .sort((one, other) => (one.scribeId < other.scribeId ? -1 : 1));
  const createdMillis = Math.min(...blanks.map(({ sinceMillis }) => sinceMillis));
  const hash = createHash('sha256').update(JSON.stringify([createdMillis, scribes]));
  return { schema: 1, clusterId: hash.digest('hex').slice(0, 32), createdMillis, scribes };
}
