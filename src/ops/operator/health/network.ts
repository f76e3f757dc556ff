/**
 * Rules of the health checker (checker.ts) for the network: whether each server answers at its known address, and
 * whether the servers can reach each other.
 *
 * The rules read the failed connections from `ClusterStatus.brokenLinks`. A connection's `from` names the server that
 * tried to connect, or is null if the program that runs the checker tried.
 */

import type { Alarm } from '../../../base/alarms/alarms.ts';
import { formatCount, formatMicros } from '../../../base/format.ts';
import { scribeKey } from '../../../core/messages.ts';
import { isRefusedCertificate } from '../../../net/links/links.ts';
import { isFailedHandshake, isOtherSecret } from '../../../net/tls/explain.ts';
import { answered, type SilentScribe } from '../monitor/cluster-status.ts';
import {
  about,
  type ClusterFacts,
  foundAt,
  idOf,
  keyOf,
  leaderIn,
  membersIn,
  scribesIn,
  serversIn,
  titleOf,
} from './facts.ts';
import { alarm, type DerivedAlarmCode } from './kinds.ts';

/** A link is reported if it loses at least this share of its packets. At this rate, clients notice the losses. */
const LOSSY_SHARE = 0.01;
/** Fewer lost packets than this are ignored, because they may come from one brief disturbance. */
const FEW_LOSSES = 5;

const HERE = 'this command';

/**
 * Matches the errors that a request gets if the server hangs or has lost its network.
 *
 * Servers keep their links to a hung server open for seconds. So after such an error, an open link does not prove that
 * the silent server runs at another address.
 */
const IS_SILENT = /in time|no answer within|timed out|ETIMEDOUT|hang up/;

/** Returns the ids of the servers that have successfully connected to this address. */
const whoReaches = (facts: ClusterFacts, address: string): readonly string[] =>
  serversIn(facts).flatMap((server) =>
    server.links?.wanted.some((wanted) => wanted.address === address && wanted.state === 'up') === true
      ? idOf(server)
      : [],
  );

/** A server that has not answered the request for its status. */
interface Silent {
  readonly title: string;
  readonly address: string;
  readonly why: string;
  /** Another address at which the server does answer; null if none is known. */
  readonly answersAt: string | null;
  /** Ids of the servers that have a link to this server, whichever side has opened the link. */
  readonly linkedTo: readonly string[];
}

/** Returns the kind of alarm for a TLS failure that a new certificate would not fix; null for any other failure. */
const codeOfTls = (failure: string | null | undefined): DerivedAlarmCode | null =>
  isOtherSecret(failure) ? 'other-secret' : isFailedHandshake(failure) ? 'failed-handshake' : null;

/** Returns the alarm that best explains why a server has not answered. */
function alarmForSilent(facts: ClusterFacts, { title, address, why, answersAt, linkedTo }: Silent): Alarm {
  if (why.startsWith('WRONG_PROTOCOL'))
    return alarm('wrong-protocol', { subject: `${title} at ${address}`, message: why });
  if (answersAt !== null)
    return alarm('wrong-address', { subject: title, message: `it is at ${answersAt}, but is expected at ${address}` });
  const { refusal } = facts.cluster.brokenLinks.find((link) => link.from === null && link.address === address) ?? {};
  const code = codeOfTls(why) ?? (refusal === 'BAD_CERTIFICATE' ? 'refused-certificate' : null);
  if (code !== null) return alarm(code, { subject: title, message: `at ${address}: ${why}` });
  const reaching = whoReaches(facts, address);
  if (reaching.length > 0)
    return alarm('cut-link', {
      subject: `${HERE} → ${title}`,
      message: `${reaching.join(', ')} can reach ${address}, but this command cannot: ${why}`,
    });
  if (linkedTo.length > 0 && !IS_SILENT.test(why))
    return alarm('wrong-address', {
      subject: title,
      message: `it is linked to ${linkedTo.join(', ')}, but does not answer at ${address}: ${why}`,
    });
  return alarm('silent-server', { subject: title, message: `it does not answer at ${address}: ${why}` });
}

function silentScribe(facts: ClusterFacts, { scribeId, address, why, answersAt }: SilentScribe): Silent {
  const uuid = membersIn(facts.cluster).find((member) => member.address === address)?.storageUuid;
  const linked = serversIn(facts).filter(
    (server) => uuid !== undefined && server.links?.peers.some(({ key }) => key === scribeKey(uuid)) === true,
  );
  return { title: `scribe ${scribeId ?? '?'}`, address, why, answersAt, linkedTo: linked.map(idOf) };
}

function silentWorker(facts: ClusterFacts, address: string): Silent {
  const why = facts.cluster.brokenLinks.find((link) => link.from === null && link.address === address)?.why ?? '';
  const linked = serversIn(facts).filter(({ workers }) => workers.some((worker) => worker.address === address));
  return { title: `worker at ${address}`, address, why, answersAt: null, linkedTo: linked.map(idOf) };
}

/** Matches a wildcard address. A server can listen on such an address, but other machines cannot connect to it. */
const ANY_HOST = /^(0\.0\.0\.0|\[::\]):/;

const checkAddresses = (facts: ClusterFacts): readonly Alarm[] =>
  scribesIn(facts).flatMap((scribe) => {
    if (!ANY_HOST.test(scribe.address)) return [];
    const message = `it tells others to connect to ${scribe.address}; it answers at ${foundAt(facts.cluster, scribe)}`;
    return [alarm('wrong-address', { ...about(scribe), message })];
  });

/** Returns the kind of alarm for a link that has failed with the error text `failure`. */
export const codeOfCut = (failure: string | null | undefined): DerivedAlarmCode =>
  codeOfTls(failure) ?? (isRefusedCertificate(failure) ? 'refused-certificate' : 'cut-link');

/** Reports each server that has answered the request for its status, but that another server cannot connect to. */
function checkCuts(facts: ClusterFacts): readonly Alarm[] {
  const { brokenLinks } = facts.cluster;
  const silent = new Set(brokenLinks.flatMap(({ from, address }) => (from === null ? address : [])));
  const titles = new Map([
    ...scribesIn(facts).map((scribe) => [foundAt(facts.cluster, scribe), titleOf(scribe)] as const),
    ...serversIn(facts).flatMap(({ workers }) =>
      workers.map((worker) => [worker.address, `worker ${worker.workerId}`] as const),
    ),
  ]);
  return brokenLinks.flatMap(({ from, address, why }) => {
    const to = titles.get(address);
    if (from === null || to === undefined || silent.has(address)) return [];
    // The leader's links to scribes are checked in scribes.ts.
    if (from === leaderIn(facts)?.workerId && to.startsWith('scribe ')) return [];
    return [
      alarm(codeOfCut(why), {
        subject: `${from} → ${to}`,
        server: to,
        message: `${from} cannot reach ${address}: ${why}`,
      }),
    ];
  });
}

function checkLosses(facts: ClusterFacts): readonly Alarm[] {
  const titles = new Map(serversIn(facts).map((server) => [keyOf(server), titleOf(server)]));
  return serversIn(facts).flatMap((server) =>
    (server.links?.peers ?? []).flatMap(({ key, line }) => {
      if (line == null || line.lostPackets < FEW_LOSSES || line.lostPackets < LOSSY_SHARE * line.packets) return [];
      const { lostPackets, packets, roundTripMicros } = line;
      const share = `${formatCount(lostPackets)} of ${formatCount(packets)} packets were lost in the last minutes`;
      const subject = `${idOf(server)} → ${titles.get(key) ?? key}`;
      return [
        alarm('lossy-link', { subject, message: `${share}; a round trip takes ${formatMicros(roundTripMicros)}` }),
      ];
    }),
  );
}

export function checkNetwork(facts: ClusterFacts): readonly Alarm[] {
  const { scribes, unreachableWorkers } = facts.cluster;
  const silent = [
    ...scribes.flatMap((scribe) => (answered(scribe) ? [] : silentScribe(facts, scribe))),
    ...unreachableWorkers.map((address) => silentWorker(facts, address)),
  ];
  return [
    ...silent.map((one) => ({ ...alarmForSilent(facts, one), server: one.title, state: 'unreachable' })),
    ...checkAddresses(facts),
    ...checkCuts(facts),
    ...checkLosses(facts),
  ];
}
