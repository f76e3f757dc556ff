/**
 * The part of the bootstrap that concerns workers: a worker that was given only the addresses of its peers finds out
 * which cluster they have formed (see forming.ts). This file also has the periodic checks of the peers that are
 * no members.
 */

import { ABSENT_PEER, UNLISTED_MEMBER } from '../../base/alarms/kinds.ts';
import { systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { isVoter, membersOf } from '../../core/quorum.ts';
import type { ScribeMember } from '../../core/types.ts';
import type { ScribeStatus } from '../../net/status/status.ts';
import type { ScribeNode } from '../../node/scribe/node.ts';
import type { WorkerNode } from '../../node/worker/node.ts';
import { type Answer, clusterAmong, describe, type Peer, whyFounderMissing, whyNotFirstLeader } from './forming.ts';
import type { Peering } from './peering.ts';

/** Returns whether the cluster has ever had a leader. Entry 1 is written by formatting, all later ones by leaders. */
const wasLed = ({ tail }: ScribeStatus): boolean => tail.index > 1;

/** How long a listed peer that has answered as a spare is left alone. */
const SPARE_MILLIS = 10_000;
/** How long a listed peer may be absent before the alarm is raised. Nodes are seldom started at the same moment. */
const ABSENT_MILLIS = 5000;

function answerOf(scribe: ScribeNode): Answer {
  const { scribeId, address } = scribe.status();
  return { scribeId, address, kind: 'formatted', clusterId: scribe.clusterId };
}

/**
 * Waits until the peers have formed a cluster, and returns the id of that cluster. If the cluster has never had a
 * leader, also waits until all its scribes are formatted (see `whyNotFirstLeader`).
 *
 * The result's `localHost` is this machine's IP address on the connection to a peer, if a peer was queried.
 *
 * @param beside the scribe in the same node, or null if the worker runs alone.
 * @param whyNotBegin returns a further reason to keep waiting, or null if there is none. It is called only while the
 *   cluster has never had a leader.
 */
export async function findCluster(
  peering: Peering,
  beside: ScribeNode | null,
  whyNotBegin?: () => Promise<string | null>,
): Promise<{ readonly clusterId: string; readonly localHost?: string | undefined }> {
  const own = beside === null ? [] : [beside];
  for (;;) {
    // A node with data belongs to the cluster of that data, whatever its peers say.
    if (beside !== null && wasLed(beside.status())) return { clusterId: beside.clusterId };
    const answers = await peering.ask();
    const clusterId = clusterAmong([...own.map(answerOf), ...answers]);
    if (typeof clusterId !== 'string') {
      await peering.waiter.pause(answers.length === 0 ? (peering.whyIncomplete ?? clusterId.why) : clusterId.why);
      continue;
    }
    const found = { clusterId, localHost: answers.find(({ kind }) => kind === 'formatted')?.localHost };
    const late = whyNotFirstLeader(answers);
    if (late === null && whyNotBegin === undefined && peering.name === null) return found;
    const scribes = [...(await peering.statusesOf(answers, clusterId)), ...own.map((scribe) => scribe.status())];
    const founders = scribes.find(({ configuration }) => configuration.index > 0)?.configuration.scribes ?? [];
    const absent = peering.name === null ? null : whyFounderMissing(founders, scribes);
    const why = scribes.some(wasLed) ? null : (late ?? absent ?? (await whyNotBegin?.()) ?? null);
    if (why === null) return found;
    await peering.waiter.pause(why);
  }
}

/**
 * Returns an error if a worker without a scribe reaches no scribe of its cluster, while most of its peers belong to one
 * other cluster. That happens when all scribes were wiped and have formed a new cluster. Otherwise returns null.
 */
export async function whyLeftBehind(peering: Peering, worker: WorkerNode): Promise<Error | null> {
  if (worker.summary.clusterView?.scribes.some(({ isReached }) => isReached)) return null;
  const { clusterId } = worker.status();
  const clusters = (await peering.ask()).map((answer) => (answer.kind === 'formatted' ? answer.clusterId : null));
  const isMost = (id: string | null): boolean => 2 * clusters.filter((other) => other === id).length > clusters.length;
  const majorityId = clusters.find(isMost) ?? clusterId;
  if (majorityId === clusterId) return null;
  const why = `this worker belongs to the cluster ${clusterId}, but most of its peers belong to ${majorityId}`;
  return new ScriptoriumError('WRONG_CLUSTER', `${why}; restart this worker`);
}

/**
 * Lets a voter call the listed peers that are no members. Blank peers that list only each other, as after a switch of a
 * DNS name, would otherwise form a second cluster. A peer that does not turn up in this cluster raises `absent-peer`.
 */
export class OutsiderCalls {
  readonly #peering: Peering;
  readonly #scribe: ScribeNode;
  readonly #own: ScribeMember;
  /** The last answer of each listed peer that is no member, and since when that peer has been absent. */
  #heard = new Map<string, { readonly answer: Answer; readonly at: number; readonly absentSince: number | null }>();

  constructor(peering: Peering, scribe: ScribeNode, own: ScribeMember) {
    this.#peering = peering;
    this.#scribe = scribe;
    this.#own = own;
  }

  /** Call this twice a second. It sends nothing while all listed peers are members. */
  async poll(): Promise<void> {
    const { configuration } = this.#scribe.summary;
    const members = membersOf(configuration).map(({ address }) => address);
    const listed = isVoter(configuration, this.#own.storageUuid) ? this.#peering.others : [];
    const outsiders = listed.filter(({ address }) => !members.includes(address));
    this.#heard = new Map(
      await Promise.all(outsiders.map(async (peer) => [peer.address, await this.#call(peer)] as const)),
    );
    const absent = [...this.#heard.values()].flatMap(({ answer, at, absentSince }) =>
      absentSince !== null && at - absentSince >= ABSENT_MILLIS ? describe(answer) : [],
    );
    const message = `the members are ${members.join(', ')}, but the list of peers names a host that is no member: ${absent.join('; ')}`;
    this.#scribe.metrics.alarms.update(ABSENT_PEER, absent.length > 0 ? message : null);
  }

  async #call(peer: Peer) {
    const at = systemClock.now();
    const last = this.#heard.get(peer.address);
    if (last?.absentSince === null && at - last.at < SPARE_MILLIS) return last;
    const answer = await this.#peering.call(peer, this.#own.address);
    const isInside = answer.kind === 'formatted' && answer.clusterId === this.#scribe.clusterId;
    return { answer, at, absentSince: isInside ? null : (last?.absentSince ?? at) };
  }
}

/**
 * Raises an alarm if the cluster has more voters than this scribe has in its list of peers. An incomplete list is
 * dangerous: if all listed scribes lose their disks, they form a second cluster without asking the unlisted members.
 */
export function reportUnlisted({ others, names }: Peering, { summary, metrics: { alarms } }: ScribeNode): void {
  const voters = summary.configuration.scribes.map(({ address }) => address);
  if (voters.length <= others.length + 1) alarms.clear(UNLISTED_MEMBER);
  else
    alarms.raise(
      UNLISTED_MEMBER,
      `the option ${names.peers} names fewer scribes than there are voters: ${voters.join(', ')}`,
    );
}
