/**
 * Tests of a state machine: a cluster in the test's own process, and a check with random commands.
 * @packageDocumentation
 */

export type { Chance } from './testing/check/chance.ts';
export {
  type CallCounts,
  type CheckOptions,
  type CheckReport,
  checkMachine,
  type InputsOf,
  MachineCheckError,
} from './testing/check/check.ts';
export type { Inputs } from './testing/check/sequence.ts';
export type { CheckFailure } from './testing/check/steps.ts';
export { type TestClock, type TestCluster, type TestClusterOptions, testCluster } from './testing/cluster.ts';
