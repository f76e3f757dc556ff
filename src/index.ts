/** Scriptorium's public API. The journal is in `scriptorium/journal`, state machines are in `scriptorium/machine`. */

export type { Logger } from './base/log.ts';
export { Client, type ClientOptions } from './client/client.ts';
export type { Applied, AppliedBatch, CallOptions, LogService, ProposeOptions } from './client/log-service.ts';
export type { MembershipChange, QuorumChoice } from './core/membership.ts';
export type { Configuration, Quorums, ScribeMember } from './core/types.ts';
export { ERRORS, type ErrorCode, isScriptoriumError, type Outcome, ScriptoriumError } from './errors.ts';
export type { EntryContext, StateMachine, StateMachineFactory } from './machine/contract.ts';
export {
  type CommittedCommand,
  type CommittedOptions,
  committedCommands,
} from './operator/control/committed-commands.ts';
export {
  type ClusterFile,
  createCluster,
  formatScribe,
  readClusterFile,
  writeClusterFile,
} from './operator/files/cluster-file.ts';
export { ScribeNode, type ScribeNodeOptions } from './scribe/node.ts';
export type { ScribeStatus, WorkerStatus } from './status/status.ts';
export { WorkerNode, type WorkerNodeOptions } from './worker/node.ts';
