/**
 * Tests of a state machine: a cluster in the test's own process, and a check with random commands.
 * @packageDocumentation
 */

export type { Chance } from './apps/testing/check/chance.ts';
export {
  type CallCounts,
  type CheckOptions,
  type CheckReport,
  checkMachine,
  type InputsOf,
  MachineCheckError,
} from './apps/testing/check/check.ts';
export type { Inputs } from './apps/testing/check/sequence.ts';
export type { CheckFailure } from './apps/testing/check/steps.ts';
export { type TestClock, type TestCluster, type TestClusterOptions, testCluster } from './apps/testing/cluster.ts';
