/**
 * The whole-system simulation (docs/internals/testing/whole-system.md). The protocol simulator in the parent folder
 * runs only the cores and drivers. This one runs whole workers, scribes, clients and operator tools, in virtual time
 * (world.ts). Each simulated process has its own copy of the compiled code, in which only the edges are replaced:
 * timers, network, disks, threads and the archive store (edges/).
 *
 * A scenario (scenarios.ts) is an asynchronous script that starts a cluster, applies load and faults, and checks the
 * result. This file runs one scenario with one seed.
 */
import type { Patch } from '../mutants/patched-core.ts';
import { loadShipped, type Shipped } from './edges/code.ts';
import { SCENARIOS, type ScenarioName } from './scenarios.ts';
import { World } from './world.ts';

export interface Task {
  readonly scenario: ScenarioName;
  readonly seed: number;
  /** The bugs to put into the code. Default: none. */
  readonly patches?: readonly Patch[];
}

/** Plain data, so that it can be sent to another thread. */
export interface Outcome {
  readonly violation: { readonly invariant: string; readonly message: string } | null;
  readonly trace: readonly string[];
  readonly events: number;
}

let unchanged: Promise<Shipped> | undefined;

function codeWith(patches: Task['patches']): Promise<Shipped> {
  if (patches !== undefined) return loadShipped(patches);
  unchanged ??= loadShipped();
  return unchanged;
}

export async function runTask({ scenario, seed, patches }: Task): Promise<Outcome> {
  const world = new World(seed, await codeWith(patches));
  const broken = await world.run(() => SCENARIOS[scenario](world));
  const violation = broken && { invariant: broken.invariant, message: broken.message };
  return { violation, trace: world.trace, events: world.events };
}
