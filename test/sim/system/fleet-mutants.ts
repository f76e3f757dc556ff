/** Mutants that each remove one of the rules by which the voters follow the operator's declaration. */
import type { SystemMutant } from './mutants.ts';

const patch = (file: string, find: string, replace: string) => [{ file: `${file}.js`, find, replace }];

/** The seed of `fleetAct` chooses the act. So each seed below lies just before or at the act that shows the fault. */
export const FLEET_MUTANTS: readonly SystemMutant[] = [
  {
    name: 'the list of one voter is enough to take the vote from another',
    scenario: 'fleetAct',
    caughtBy: 'healthy-voter-evicted',
    seed: 4,
    patches: patch('core/worker/declaration', 'majority(scribes.length)', '1'),
  },
  {
    name: 'a voter is removed without waiting for the listed node that replaces it',
    scenario: 'fleetAct',
    caughtBy: 'tolerance-lowered',
    seed: 20,
    patches: patch('core/worker/reconciler', 'staying.length < declared.count', 'false'),
  },
  {
    name: 'every address of the DNS name gets a vote',
    scenario: 'fleetAct',
    caughtBy: 'more-voters-than-declared',
    seed: 30,
    patches: patch('core/worker/declaration', 'peerCount ?? (', '('),
  },
  {
    name: 'a spare is ready without waiting for the host that it replaces',
    scenario: 'fleetAct',
    caughtBy: 'ready-too-early',
    seed: 20,
    patches: patch('core/worker/reconciler', 'isReady: why === null', 'isReady: true'),
  },
  {
    name: 'a voter is ready while the cluster has yet to shrink',
    scenario: 'fleetAct',
    caughtBy: 'ready-too-early',
    seed: 1,
    patches: patch('core/worker/rollout-gate', 'needed === undefined ?', 'true ?'),
  },
  {
    name: 'no voter ever leaves',
    scenario: 'fleetAct',
    caughtBy: 'no-progress-after-faults',
    seed: 20,
    patches: patch('core/worker/declaration', 'omits(scribe) {', 'omits(scribe) { return false;'),
  },
  {
    name: 'blank nodes ignore the voters that call them',
    scenario: 'fleetAct',
    caughtBy: 'ready-too-early',
    seed: 2,
    patches: patch('ops/bootstrap/volume', 'voters.map(peerAt)', '[]'),
  },
  {
    name: 'a copy passes for a move although its original is still listed',
    scenario: 'fleetAct',
    caughtBy: 'two-sides-acknowledge',
    seed: 17,
    patches: patch('ops/bootstrap/ownership', '&& !isDeclared &&', '&& false &&'),
  },
  {
    name: 'a disk keeps its vote after its twin was recorded at another address',
    scenario: 'fleetAct',
    caughtBy: 'two-sides-acknowledge',
    seed: 8,
    patches: patch('core/scribe/superseded', 'if (!isAtHome ||', 'if (true ||'),
  },
];
