/**
 * The part of the bootstrap that concerns workers: a worker that was given only the addresses of its peers finds out
 * which cluster they have formed (see forming.ts). This file also has the periodic checks that the list of peers still
 * agrees with the cluster's members.
 */

import { ABSENT_PEER, UNLISTED_MEMBER } from '../../base/alarms/kinds.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { membersOf } from '../../core/quorum.ts';
import type { Configuration } from '../../core/types.ts';
import type { ScribeStatus } from '../../net/status/status.ts';
import type { ScribeNode } from '../../node/scribe/node.ts';
import type { WorkerNode } from '../../node/worker/node.ts';
import { type Answer, clusterAmong, describe, type Peer, whyFounderMissing, whyNotFirstLeader } from './forming.ts';
import type { Peering } from './peering.ts';

/** Returns whether the cluster has ever had a leader. Entry 1 is written by formatting, all later ones by leaders. */
const wasLed = ({ tail }: ScribeStatus): boolean => tail.index > 1;

/** Returns the peers that match no member of the configuration, neither by id nor by address. */
const outside = (configuration: Configuration, peers: readonly Peer[]): Peer[] =>
  peers.filter((peer) =>
    membersOf(configuration).every(({ scribeId, address }) => scribeId !== peer.scribeId && address !== peer.address),
  );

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
    // On an ordinary restart no peer needs to be queried: the cluster has had a leader, and all peers are members.
    if (
      beside !== null &&
      wasLed(beside.status()) &&
      outside(beside.status().configuration, peering.others).length === 0
    )
      return { clusterId: beside.clusterId };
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
 * Checks that the peers still belong to the cluster of `worker`, and raises an alarm for peers that do not. No peer is
 * queried while the worker is ready and all peers are members.
 *
 * Returns an error if a majority of the peers belongs to one other cluster, for example because all scribes were wiped
 * and have formed a new cluster. Otherwise returns null.
 *
 * @param count the total number of peers, including this node's own scribe.
 */
export async function whyLeftBehind(peering: Peering, worker: WorkerNode, count: number): Promise<Error | null> {
  const { clusterId, configuration, links } = worker.status();
  const isLinked = (peer: Peer) =>
    links?.wanted.some(({ address, state }) => address === peer.address && state === 'up');
  const isReady = worker.whyNotReady() === null;
  const answers = await peering.ask(
    isReady ? outside(configuration, peering.others) : peering.others.filter((peer) => !isLinked(peer)),
  );
  const clusters = answers.map((answer) => (answer.kind === 'formatted' ? answer.clusterId : null));
  const absent = answers.map((answer, at) =>
    clusters[at] === clusterId
      ? `${answer.address} runs, and its readiness says why it does not join`
      : describe(answer),
  );
  const voters = configuration.scribes.map(({ address }) => address).join(', ');
  const message = `the voters are ${voters}, but the list of peers names a host that is no member: ${absent.join('; ')}`;
  worker.alarms.update(ABSENT_PEER, isReady && absent.length > 0 ? message : null);
  const majorityId = clusters.find((id) => 2 * clusters.filter((other) => other === id).length > count) ?? clusterId;
  if (majorityId === clusterId) return null;
  const why = `this worker belongs to the cluster ${clusterId}, but most of its peers belong to ${majorityId}`;
  return new ScriptoriumError('WRONG_CLUSTER', `${why}; restart this worker`);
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
