/**
 * The main entry point. `ReplicatedLog.open` opens a log that survives the loss of a host. {@link startNode} runs an
 * {@link EmbeddedNode} of a cluster inside your program, and a {@link Client} calls a cluster from outside.
 * @packageDocumentation
 */

export type { GroupStatus } from './apps/logs/format/groups.ts';
export type { GroupStats, LogStats, LogsStatus } from './apps/logs/server/status.ts';
export { type ServeStreamsOptions, type StreamsPort, serveStreams } from './apps/streams/serve-streams.ts';
export type { Receive } from './apps/typed/deliveries/options.ts';
export type { RollbackCall, RollbackFate, RollbackGroup, RollbackReport } from './apps/typed/format/rollback.ts';
export type { ShardOptions } from './apps/typed/shard-options.ts';
export type { TimerStats, TimersStatus } from './apps/typed/timers/status.ts';
export type { NativeReadStats } from './base/addon/values.ts';
export type { Bound } from './base/alarms/bounds.ts';
export { CallWindow } from './base/call-window.ts';
export type { Clock } from './base/clock.ts';
export * from './base/errors.ts';
export type { Logger } from './base/log.ts';
export { shardOf } from './base/shard-of.ts';
export { committedCommands } from './committed-commands.ts';
export type { MissingEntry, Role } from './core/effects.ts';
export type { MembershipChange, QuorumChoice } from './core/membership.ts';
export type { PeerKey } from './core/messages.ts';
export type { MachineChange } from './core/shards.ts';
export type {
  ArchiveSetting,
  ArchiveWorker,
  Configuration,
  DataBlobRange,
  EntryId,
  Index,
  LoggedConfiguration,
  MachineCode,
  MembershipState,
  MemoryUse,
  Named,
  NamedMachine,
  Quorums,
  RestoreMark,
  ScribeId,
  ScribeMember,
  SnapshotBase,
  StateDigest,
  StorageUuid,
  Term,
  Voters,
} from './core/types.ts';
export { type BuildMachineOptions, type BuildMachineResult, buildMachine } from './embed/build-machine.ts';
export type { Leader, Member, NodeCode } from './embed/channel/view.ts';
export type {
  AdminHandlerOptions,
  HandlerOptions,
  HttpHandler,
  HttpRequest,
  MetricsRegistry,
  StreamAccess,
  StreamsHandlerOptions,
} from './embed/handlers/options.ts';
export type { MachineEvents, MachineHandle, WhileLeaderOptions } from './embed/machine-handle.ts';
export type { ShardState } from './embed/machines/messages.ts';
export type { EmbeddedShard } from './embed/machines/shard-handle.ts';
export type {
  CheckedMachines,
  EmbeddedMachine,
  EmbeddedMachines,
  MachineIn,
  MachineOption,
  NamedMachineOptions,
  NamedMachines,
} from './embed/machines/types.ts';
export type { EmbeddedNode, NodeEvents, RemovalOptions, StopOptions } from './embed/node.ts';
export { ReplicatedLog, type ReplicatedLogOptions } from './embed/replicated-log.ts';
export type { NodeStatus } from './embed/requests.ts';
export { type NodeOptions, startNode } from './embed/start-node.ts';
export {
  deleteMachine,
  listMachines,
  type MachineSummary,
  type MachinesOptions,
  setMachineQuota,
} from './named-machines.ts';
export type { WantedState } from './net/links/dialer.ts';
export type { LinksStatus } from './net/links/links.ts';
export type { TcpStatus } from './net/links/tcp-statistics.ts';
export type { TransportChoice } from './net/links/transport/select.ts';
export type { ServerOptions } from './net/rpc/server-options.ts';
export type { Activity, EventKind, HistoryStatus, PastEvent } from './net/status/event-history.ts';
export type { HostStatus } from './net/status/process-status.ts';
export type {
  ClusterConfiguration,
  DataBlobsStatus,
  FollowingScribe,
  IncompleteObject,
  IndexedConfiguration,
  ObjectsStatus,
  ScribeStatus,
  ShardSummary,
  SnapshotsStatus,
  WorkerStatus,
} from './net/status/status.ts';
export type { SpareState, SparesStatus } from './net/status/zones.ts';
export { Client, type ClientOptions } from './node/client/client.ts';
export type {
  Applied,
  AppliedBatch,
  CallOptions,
  LogService,
  OutOfLineOptions,
  ProposeOptions,
} from './node/client/log-service.ts';
export type { Sharded } from './node/client/sharded.ts';
export type { Bundle, NativePackage, Program } from './node/machine/code.ts';
export type { CodeChange, EntryContext, StateMachine, StateMachineFactory } from './node/machine/contract.ts';
export type { MachineOptions } from './node/machine/host.ts';
export type { WorkerNode } from './node/worker/node.ts';
export type { SnapshotOptions } from './node/worker/options.ts';
export type { BatchLimits } from './node/worker/proposals/batch-limits.ts';
export type { AdminServer } from './ops/admin/admin-server.ts';
export { type ServeAdminOptions, serveAdmin } from './ops/admin/serve-admin.ts';
export type { ArchiveOptions } from './ops/archive/service/open.ts';
export type { ArchiveProgress, ArchiveStatus, ScrubStats } from './ops/archive/service/status.ts';
export type {
  CommittedCommand,
  CommittedOptions,
  CommittedSnapshot,
} from './ops/operator/control/committed-commands.ts';
export {
  type ClusterFile,
  type RecoveredFrom,
  type RestoredFrom,
  readClusterFile,
} from './ops/operator/files/cluster-file.ts';
export { type MachineRollback, planRollback, type RollbackOptions, rollBack } from './roll-back.ts';
export { type ClusterPeers, type StartWorkerOptions, startWorker } from './start-worker.ts';
export type {
  CapturedState,
  Log,
  LogAppendOptions,
  LogChangeOptions,
  LogEntry,
  LogFollowOptions,
  LogReadOptions,
  LogSummary,
  ReadableLog,
  SavedSnapshot,
} from './storage/log.ts';
export type { Chunk, Snapshot } from './wire/snapshot.ts';
