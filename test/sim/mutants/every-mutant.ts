/** All the bugs that are put into the core and the machines around it, each to be caught. */

import { PAUSE_MUTANTS } from '../scenarios/pauses.ts';
import { RESTORED_MUTANTS } from '../scenarios/restored.ts';
import { CATCH_UP_MUTANTS } from './catch-up-mutants.ts';
import { DRIVER_MUTANTS } from './driver-mutants.ts';
import { LEASE_MUTANTS } from './lease-mutants.ts';
import { MOVE_MUTANTS } from './members-mutants.ts';
import type { Mutant } from './mutant.ts';
import { MUTANTS } from './mutants.ts';
import { ROT_MUTANTS } from './rot-mutants.ts';
import { SNAPSHOT_MUTANTS } from './snapshot-mutants.ts';
import { SPACE_MUTANTS } from './space-mutants.ts';

export const EVERY_MUTANT: readonly Mutant[] = [
  ...MUTANTS,
  ...CATCH_UP_MUTANTS,
  ...LEASE_MUTANTS,
  ...ROT_MUTANTS,
  ...SPACE_MUTANTS,
  ...SNAPSHOT_MUTANTS,
  ...PAUSE_MUTANTS,
  ...MOVE_MUTANTS,
  ...RESTORED_MUTANTS,
  ...DRIVER_MUTANTS,
];
