/** Mutants that each remove one of the rules by which the members follow the lists of peers. */
import type { SystemMutant } from './mutants.ts';

/** The reconciler removes a voter although the lists name as many scribes as there are voters. */
const SHRINKS_EARLY = {
  file: 'core/worker/reconciler.js',
  find: 'size <= lists.longestWithout(voter)',
  replace: 'false',
};

export const FLEET_MUTANTS: readonly SystemMutant[] = [
  {
    name: 'one list that omits a voter is enough to remove that voter',
    scenario: 'fleetLife',
    caughtBy: 'healthy-voter-evicted',
    seed: 3,
    patches: [
      SHRINKS_EARLY,
      {
        file: 'core/worker/observation.js',
        find: 'listersOf(voter) {',
        replace: `listersOf(voter) {
          if (this.#others(voter).some(({ peers }) => !this.names(peers, voter))) return [];`,
      },
    ],
  },
  {
    name: 'a voter is removed without waiting for the listed node that replaces it',
    scenario: 'fleetLife',
    caughtBy: 'tolerance-lowered',
    seed: 16,
    patches: [SHRINKS_EARLY],
  },
  {
    name: 'a node is ready without waiting for a replaced host to be removed',
    scenario: 'fleetLife',
    caughtBy: 'ready-too-early',
    seed: 1,
    patches: [
      {
        file: 'ops/bootstrap/replaced-hosts.js',
        find: 'function whyHeldBack(facts) {',
        replace: 'function whyHeldBack(facts) { return null;',
      },
    ],
  },
  {
    name: 'nodes join, but no voter ever leaves',
    scenario: 'fleetLife',
    caughtBy: 'no-progress-after-faults',
    seed: 1,
    patches: [
      { file: 'core/worker/observation.js', find: 'isUnlisted(voter) {', replace: 'isUnlisted(voter) { return false;' },
    ],
  },
];
