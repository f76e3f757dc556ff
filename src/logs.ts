/**
 * The API of named logs, which are many small durable logs in one cluster. It exports the client (`NamedLogs`), and the
 * state machine that the workers run (`NAMED_LOGS`).
 * @packageDocumentation
 */

export type {
  ConsumeOptions,
  ConsumerGroup,
  GroupOptions,
  ReceiveOptions,
  Retried,
} from './apps/logs/client/consumer-group.ts';
export type { Decoder, RecordOf } from './apps/logs/client/decoder.ts';
export type { Message, ReleaseOptions } from './apps/logs/client/message.ts';
export type {
  AppendOptions,
  FenceOptions,
  FollowOptions,
  ImportOptions,
  NamedLog,
  ReadOptions,
  TrimOptions,
} from './apps/logs/client/named-log.ts';
export { type ListOptions, NamedLogs } from './apps/logs/client/named-logs.ts';
export type { NamedRecord, PrefixFollowOptions } from './apps/logs/client/prefix-follower.ts';
export type { TracedRecord } from './apps/logs/client/record-traces.ts';
export type { LogsOptions } from './apps/logs/client/sender.ts';
export type { WorkOptions } from './apps/logs/client/work.ts';
export { type DeadLetter, parseDeadLetter } from './apps/logs/format/dead-letter.ts';
export type { RecordId, RecordPlace } from './apps/logs/format/epochs.ts';
export type { GroupStatus } from './apps/logs/format/groups.ts';
export type { Cursor, CursorMove } from './apps/logs/format/operations.ts';
export type { LogRecord, LogStatus } from './apps/logs/format/queries.ts';
export type { LogReader } from './apps/logs/format/readers.ts';
export type { Retention } from './apps/logs/format/tiers.ts';
export { NAMED_LOGS } from './apps/logs/module.ts';
export * from './base/errors.ts';
export type {
  Applied,
  AppliedBatch,
  CallOptions,
  LogService,
  OutOfLineOptions,
  ProposeOptions,
} from './node/client/log-service.ts';
export type { Sharded } from './node/client/sharded.ts';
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
