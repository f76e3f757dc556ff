/** How a worker finds the cluster that the peers have formed, and notices when they have another. */

import { ABSENT_PEER, UNLISTED_MEMBER } from '../../base/alarms/kinds.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { membersOf } from '../../core/quorum.ts';
import type { Configuration } from '../../core/types.ts';
import type { ScribeStatus } from '../../net/status/status.ts';
import type { ScribeNode } from '../../node/scribe/node.ts';
import type { WorkerNode } from '../../node/worker/node.ts';
import { type Answer, clusterAmong, describe, type Peer, whyNotFirstLeader } from './forming.ts';
import type { Peering } from './peering.ts';

const wasLed = ({ tail }: ScribeStatus): boolean => tail.index > 1;

const outside = (configuration: Configuration, peers: readonly Peer[]): Peer[] =>
  peers.filter((peer) =>
    membersOf(configuration).every(({ scribeId, address }) => scribeId !== peer.scribeId && address !== peer.address),
  );

function answerOf(scribe: ScribeNode): Answer {
  const { scribeId, address } = scribe.status();
  return { scribeId, address, kind: 'formatted', clusterId: scribe.clusterId };
}

/**
 * Resolves when there is a cluster that a worker may lead. `beside`: the scribe of the same node. `whyNotBegin` is asked only while
 * the cluster has never had a leader. `localHost`: the address by which other scribes see this machine, if one was asked.
 */
export async function findCluster(
  peering: Peering,
  beside: ScribeNode | null,
  whyNotBegin?: () => Promise<string | null>,
): Promise<{ readonly clusterId: string; readonly localHost?: string | undefined }> {
  const own = beside === null ? [] : [beside];
  for (;;) {
    if (
      beside !== null &&
      wasLed(beside.status()) &&
      outside(beside.status().configuration, peering.others).length === 0
    )
      return { clusterId: beside.clusterId };
    const answers = await peering.ask();
    const clusterId = clusterAmong([...own.map(answerOf), ...answers]);
    if (typeof clusterId !== 'string') {
      await peering.waiter.pause(clusterId.why);
      continue;
    }
    const found = { clusterId, localHost: answers.find(({ kind }) => kind === 'formatted')?.localHost };
    const late = whyNotFirstLeader(answers);
    if (late === null && whyNotBegin === undefined) return found;
    const scribes = [...(await peering.statusesOf(answers, clusterId)), ...own.map((scribe) => scribe.status())];
    const why = scribes.some(wasLed) ? null : (late ?? (await whyNotBegin?.()) ?? null);
    if (why === null) return found;
    await peering.waiter.pause(why);
  }
}

/**
 * Reports the peers that keep no copy for the cluster of `worker`, and returns an error if most of all `count` peers belong to one
 * other cluster. While all is well it asks nobody.
 */
export async function whyLeftBehind(peering: Peering, worker: WorkerNode, count: number): Promise<Error | null> {
  const { clusterId, configuration, links } = worker.status();
  const isLinked = (peer: Peer) =>
    links?.wanted.some(({ address, state }) => address === peer.address && state === 'up');
  const isReady = worker.whyNotReady() === null;
  const doubtful = isReady ? outside(configuration, peering.others) : peering.others;
  const answers = await peering.ask(doubtful.filter((peer) => !isLinked(peer)));
  const clusters = answers.map((answer) => (answer.kind === 'formatted' ? answer.clusterId : null));
  const absent = answers.filter((_, at) => clusters[at] !== clusterId);
  if (isReady && absent.length > 0)
    worker.alarms.raise(ABSENT_PEER, `not all of its peers are members: ${absent.map(describe).join('; ')}`);
  else worker.alarms.clear(ABSENT_PEER);
  const theirs = clusters.find((one) => 2 * clusters.filter((other) => other === one).length > count) ?? clusterId;
  if (theirs === clusterId) return null;
  const why = `this worker belongs to the cluster ${clusterId}, and most of its peers to ${theirs}`;
  return new ScriptoriumError('WRONG_CLUSTER', `${why}; start this worker again`);
}

/** Blank scribes form a cluster with those that they list, so a list is a guard only while it has all members. */
export function reportUnlisted({ others, names }: Peering, { summary, metrics: { alarms } }: ScribeNode): void {
  const voters = summary.configuration.scribes.map(({ address }) => address);
  if (voters.length <= others.length + 1) alarms.clear(UNLISTED_MEMBER);
  else alarms.raise(UNLISTED_MEMBER, `its ${names.peers} lack some of the members: ${voters.join(', ')}`);
}
