/**
 * Rules of the health checker (checker.ts) for zones and spares: whether the cluster survives the loss of a zone,
 * whether a worker runs in the zone preferred for the leader, and whether the configured spares are usable.
 */
import { type Alarm, CLUSTER } from '../../../base/alarms/alarms.ts';
import { describeRisk, risksOf } from '../../../core/zones.ts';
import { electableAmong } from '../../../net/rpc/status-queries.ts';
import { zoneOf } from '../../../net/status/zones.ts';
import { zonesAmong } from '../control/layout.ts';
import { about, type ClusterFacts, idOf, leaderIn, scribesIn, serversIn } from './facts.ts';
import { alarm } from './kinds.ts';

/**
 * Reports a zone whose loss would stop the cluster, because it has too many of the scribes or all of the workers. Also
 * reports the servers that have no zone. Reports nothing if no server has a zone.
 */
function checkLayout(facts: ClusterFacts): readonly Alarm[] {
  const { configuration, workers, unreachableWorkers } = facts.cluster;
  const unlabelled = serversIn(facts).filter((server) => zoneOf(server) === null);
  if (configuration === null || unlabelled.length === serversIn(facts).length) return [];
  const risks = risksOf(configuration, zonesAmong(scribesIn(facts), workers));
  const found = risks.slice(0, 1).map((risk) =>
    alarm('zone-holds-quorum', {
      subject: CLUSTER,
      message: describeRisk(configuration, risk),
    }),
  );
  const [zone = null, ...others] = new Set(electableAmong(workers).map(zoneOf));
  if (zone !== null && others.length === 0 && unreachableWorkers.length === 0)
    found.push(alarm('zone-holds-workers', { subject: CLUSTER, message: `all workers are in zone ${zone}` }));
  if (unlabelled.length > 0)
    found.push(
      alarm('no-zone', {
        subject: CLUSTER,
        message: `no zone is set for ${[...new Set(unlabelled.map(idOf))].join(', ')}`,
      }),
    );
  return found;
}

function checkLeaderZone({ cluster }: ClusterFacts): readonly Alarm[] {
  const workers = electableAmong(cluster.workers);
  const [wanted, ...others] = new Set(workers.map(({ leaderZone }) => leaderZone));
  const each = workers.map(({ workerId, leaderZone }) => `${workerId}: ${leaderZone ?? 'none'}`).join(', ');
  if (others.length > 0)
    return [
      alarm('leader-zone', {
        subject: CLUSTER,
        message: `the workers prefer different zones for the leader (${each})`,
      }),
    ];
  if (wanted === undefined || workers.some(({ zone }) => zone === wanted)) return [];
  return [
    alarm('leader-zone', { subject: CLUSTER, message: `no worker is in zone ${wanted}, where the leader should be` }),
  ];
}

function checkSpares(facts: ClusterFacts): readonly Alarm[] {
  const leader = leaderIn(facts);
  if (leader === null || facts.cluster.workers.every(({ spares }) => spares === undefined)) return [];
  if (leader.spares === undefined)
    return [
      alarm('no-spare', { ...about(leader), message: 'it leads, but was not given the spares that the others have' }),
    ];
  const { spares, waiting } = leader.spares;
  const found: Alarm[] = waiting === null ? [] : [alarm('pending-replacement', { subject: CLUSTER, message: waiting })];
  if (spares.length === 0 || spares.some(({ state }) => state === 'ready')) {
    for (const { address, state } of spares)
      if (state === 'unreachable' || state === 'failed')
        found.push(alarm('no-spare', { subject: `spare at ${address}`, message: `its state is ${state}` }));
    return found;
  }
  const each = spares.map(({ address, state }) => `${address}: ${state}`).join(', ');
  return [...found, alarm('no-spare', { subject: CLUSTER, message: `no spare is ready (${each})` })];
}

export const checkZones = (facts: ClusterFacts): readonly Alarm[] => [
  ...checkLayout(facts),
  ...checkLeaderZone(facts),
  ...checkSpares(facts),
];
