/**
 * Tools for testing a state machine: a cluster inside the test's process, and a check that runs random commands.
 * @packageDocumentation
 */

export {
  type CallCounts,
  type CheckOptions,
  type CheckReport,
  checkMachine,
  type Inputs,
  type InputsOf,
  MachineCheckError,
} from './apps/testing/check/check.ts';
export type { CheckFailure } from './apps/testing/check/steps.ts';
export { type TestClock, type TestCluster, type TestClusterOptions, testCluster } from './apps/testing/cluster.ts';
