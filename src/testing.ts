/**
 * Tools for testing a state machine: {@link testMachine} runs it in the test's own thread, {@link checkMachine} runs
 * random commands on it, and {@link testCluster} runs it on real servers. Only the last needs Linux.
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
export type { TestClock } from './apps/testing/clock.ts';
export { type TestCluster, type TestClusterOptions, type TestShard, testCluster } from './apps/testing/cluster.ts';
export { type TestMachine, type TestMachineOptions, testMachine } from './apps/testing/in-process/test-machine.ts';
export { type TestMachines, testMachines } from './apps/testing/in-process/test-machines.ts';
export type { MachineOfEntry, TestMachineEntries, TestMachineEntry } from './apps/testing/named-machines.ts';
export type { LogLine } from './apps/typed/format/telemetry.ts';
