/** Health rules: whether the cluster survives the loss of a zone, leads where it should, and has the spares that it counts on. */
import { describeRisk, risksOf } from '../../../core/zones.ts';
import { zoneOf } from '../../../net/status/zones.ts';
import { zonesAmong } from '../control/layout.ts';
import { about, CLUSTER, type Facts, idOf, leaderIn, scribesIn, serversIn } from './facts.ts';
import type { Found } from './findings.ts';

function checkLayout(facts: Facts): readonly Found[] {
  const { configuration, workers, unreachableWorkers } = facts.cluster;
  const unlabelled = serversIn(facts).filter((it) => zoneOf(it) === null);
  if (configuration === null || unlabelled.length === serversIn(facts).length) return [];
  const risks = risksOf(configuration, zonesAmong(scribesIn(facts), workers));
  const found = risks.slice(0, 1).map(
    (risk): Found => ({
      code: risk.commitsAlone ? 'zone-holds-entries' : 'zone-holds-quorum',
      where: CLUSTER,
      what: describeRisk(configuration, risk),
    }),
  );
  const [zone = null, ...others] = new Set(workers.map(zoneOf));
  if (zone !== null && others.length === 0 && unreachableWorkers.length === 0)
    found.push({ code: 'zone-holds-workers', where: CLUSTER, what: `all workers are in zone ${zone}` });
  if (unlabelled.length > 0)
    found.push({
      code: 'no-zone',
      where: CLUSTER,
      what: `no zone is set for ${[...new Set(unlabelled.map(idOf))].join(', ')}`,
    });
  return found;
}

function checkLeaderZone({ cluster: { workers } }: Facts): readonly Found[] {
  const [wanted, ...others] = new Set(workers.map(({ leaderZone }) => leaderZone));
  const each = workers.map(({ workerId, leaderZone }) => `${workerId}: ${leaderZone ?? 'none'}`).join(', ');
  if (others.length > 0)
    return [
      { code: 'leader-zone', where: CLUSTER, what: `the workers prefer different zones for the leader (${each})` },
    ];
  if (wanted === undefined || workers.some(({ zone }) => zone === wanted)) return [];
  return [{ code: 'leader-zone', where: CLUSTER, what: `no worker is in zone ${wanted}, where the leader should be` }];
}

function checkSpares(facts: Facts): readonly Found[] {
  const leader = leaderIn(facts);
  if (leader === null || facts.cluster.workers.every(({ spares }) => spares === undefined)) return [];
  if (leader.spares === undefined)
    return [{ code: 'no-spare', ...about(leader), what: 'it leads, and was not given the spares that others have' }];
  const { spares, waiting } = leader.spares;
  const found: Found[] = waiting === null ? [] : [{ code: 'pending-replacement', where: CLUSTER, what: waiting }];
  if (spares.length === 0 || spares.some(({ state }) => state === 'ready')) {
    for (const { address, state } of spares)
      if (state === 'unreachable' || state === 'failed')
        found.push({ code: 'unfit-spare', where: `spare at ${address}`, what: `its state is ${state}` });
    return found;
  }
  const each = spares.map(({ address, state }) => `${address}: ${state}`).join(', ');
  return [...found, { code: 'no-spare', where: CLUSTER, what: `no spare is ready (${each})` }];
}

export const checkZones = (facts: Facts): readonly Found[] => [
  ...checkLayout(facts),
  ...checkLeaderZone(facts),
  ...checkSpares(facts),
];
