/**
 * Clients, workers and scribes of a cluster.
 * @packageDocumentation
 */

export type { JournalIdentity, RecoveryReport } from './addon/values.ts';
export type { AdminServer } from './admin/admin-server.ts';
export { type ServeAdminOptions, serveAdmin } from './admin/serve-admin.ts';
export type { Logger } from './base/log.ts';
export { Client, type ClientOptions } from './client/client.ts';
export type { Applied, AppliedBatch, CallOptions, LogService, ProposeOptions } from './client/log-service.ts';
export type { MissingEntry, Role } from './core/effects.ts';
export type { MembershipChange, QuorumChoice } from './core/membership.ts';
export type { PeerKey } from './core/messages.ts';
export type {
  ArchiveSetting,
  Configuration,
  EntryId,
  Index,
  LoggedConfiguration,
  MachineCode,
  MemoryUse,
  Named,
  Quorums,
  ScribeId,
  ScribeMember,
  SnapshotBase,
  Standing,
  StateDigest,
  StorageUuid,
  Term,
  TimerFigures,
  Voters,
} from './core/types.ts';
export {
  ERRORS,
  type ErrorCode,
  type ErrorEntry,
  type InputIssue,
  isScriptoriumError,
  type Outcome,
  ScriptoriumError,
} from './errors.ts';
export type { WantedState } from './links/dialer.ts';
export type { LinksStatus } from './links/links.ts';
export type { OlderWorker } from './links/older-workers.ts';
export type { TcpStatus } from './links/tcp-statistics.ts';
export type { TransportChoice } from './links/transport/select.ts';
export type { EntryContext, StateMachine, StateMachineFactory } from './machine/contract.ts';
export type { MachineOptions } from './machine/host.ts';
export {
  type CommittedCommand,
  type CommittedOptions,
  type CommittedSnapshot,
  committedCommands,
} from './operator/control/committed-commands.ts';
export {
  type ClusterFile,
  createCluster,
  type FormatOptions,
  formatScribe,
  type RecoveredFrom,
  type RestoredFrom,
  readClusterFile,
  writeClusterFile,
} from './operator/files/cluster-file.ts';
export type { ServerOptions } from './rpc/server-options.ts';
export { ScribeNode } from './scribe/node.ts';
export type { ScribeNodeOptions } from './scribe/options.ts';
export { type ServeStreamsOptions, type StreamsPort, serveStreams } from './serve-streams.ts';
export { type StartWorkerOptions, startWorker } from './start-worker.ts';
export type { ArchiveProgress, ArchiveStatus } from './status/archive-status.ts';
export type { Activity, EventKind, HistoryStatus, PastEvent } from './status/event-history.ts';
export type { GroupFigures, LogFigures, LogsStatus } from './status/logs-status.ts';
export type { HostStatus } from './status/process-status.ts';
export type {
  FollowingScribe,
  IncompleteObject,
  IndexedConfiguration,
  ObjectsStatus,
  PacksStatus,
  ScribeStatus,
  SettingsStatus,
  SnapshotsStatus,
  TimersStatus,
  WorkerStatus,
} from './status/status.ts';
export type { SpareState, SparesStatus } from './status/zones.ts';
export type { WriteOptions } from './storage/journal-types.ts';
export type { Settings } from './wire/batch/settings.ts';
export type { Snapshot } from './wire/snapshot.ts';
export type { ArchiveOptions } from './worker/archive/open.ts';
export { WorkerNode } from './worker/node.ts';
export type { SnapshotOptions, WorkerNodeOptions } from './worker/options.ts';
export type { BatchLimits } from './worker/proposals/batch-limits.ts';
