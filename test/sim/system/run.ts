/**
 * The whole-system simulation (docs/internals/testing/whole-system.md). The protocol simulator in the parent folder
 * runs only the cores and drivers. This one runs whole workers, scribes, clients and operator tools, in virtual time
 * (world.ts). Each simulated process has its own copy of the compiled code, in which only the edges are replaced:
 * timers, network, disks, threads and the archive store (edges/).
 *
 * A scenario (scenarios.ts) is an asynchronous script that starts a cluster, applies load and faults, and checks the
 * result. This file runs one scenario with one seed.
 */
import type { Violation } from '../violation.ts';
import { loadShipped, type Shipped } from './edges/code.ts';
import { SCENARIOS, type ScenarioName } from './scenarios.ts';
import { World } from './world.ts';

export interface Outcome {
  readonly violation: Violation | null;
  readonly trace: readonly string[];
  readonly events: number;
}

export async function runSystem(shipped: Shipped, scenario: ScenarioName, seed: number): Promise<Outcome> {
  const world = new World(seed, shipped);
  const violation = await world.run(() => SCENARIOS[scenario](world));
  return { violation, trace: world.trace, events: world.events };
}

let unchanged: Shipped | undefined;

/** A run without mutants, as the task of a thread. */
export async function runShipped([scenario, seed]: [ScenarioName, number]): Promise<Outcome> {
  unchanged ??= await loadShipped();
  return await runSystem(unchanged, scenario, seed);
}
