/** Mutants that each remove one of the rules for spares and zones. */
import type { SystemMutant } from './mutants.ts';

const without = (find: string, replace: string, file = 'core/worker/reconciler.js') => [{ file, find, replace }];

export const ZONE_MUTANTS: readonly SystemMutant[] = [
  {
    name: 'a spare of any zone replaces a scribe',
    scenario: 'spares',
    caughtBy: 'zone-loss-stops-service',
    seed: 10,
    patches: without('whyWorse(configuration, change, seen.zoneOf)', 'null'),
  },
  {
    name: 'a leader takes a scribe for dead that other workers reach',
    scenario: 'spares',
    caughtBy: 'living-scribe-replaced',
    seed: 1,
    patches: without('reaches(status, uuid)', 'false', 'node/worker/placement/reconciler-driver.js'),
  },
  {
    name: 'a scribe is replaced while others are unwell',
    scenario: 'spares',
    caughtBy: 'replaced-in-a-partition',
    seed: 2,
    patches: without('if (unwell.length > 0)', 'if (false)'),
  },
  {
    name: 'a change waits for ever for a spare that has died',
    scenario: 'spares',
    caughtBy: 'change-never-ends',
    seed: 14,
    patches: without('seen.declared.isEmpty && !isSpare', 'seen.declared.isEmpty'),
  },
  {
    name: 'leadership goes to a worker that wants it elsewhere',
    scenario: 'zoneLoss',
    caughtBy: 'leadership-flaps',
    seed: 4,
    patches: without(' && !isMisplaced(it)', '', 'core/worker/leader-placement.js'),
  },
  {
    name: 'a worker reads its snapshot from any zone',
    scenario: 'nearReads',
    caughtBy: 'read-from-afar',
    seed: 1,
    patches: without('able.find(isPreferred) ?? ', '', 'net/rpc/peers.js'),
  },
];
