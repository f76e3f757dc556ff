/**
 * Many small durable logs in one cluster: the client, and the state machine that workers run.
 * @packageDocumentation
 */
export type { Applied, AppliedBatch, CallOptions, LogService, ProposeOptions } from './client/log-service.ts';
export {
  ERRORS,
  type ErrorCode,
  type ErrorEntry,
  isScriptoriumError,
  type Outcome,
  ScriptoriumError,
} from './errors.ts';
export type { ConsumeOptions, ConsumerGroup, GroupOptions, ReceiveOptions } from './logs/client/consumer-group.ts';
export type { Message, ReleaseOptions } from './logs/client/message.ts';
export type { AppendOptions, FenceOptions, FollowOptions, NamedLog, ReadOptions } from './logs/client/named-log.ts';
export { type ListOptions, NamedLogs } from './logs/client/named-logs.ts';
export type { NamedRecord, PrefixFollowOptions, RecordId } from './logs/client/prefix-follower.ts';
export type { LogsOptions } from './logs/client/sender.ts';
export { type DeadLetter, parseDeadLetter } from './logs/format/dead-letter.ts';
export type { GroupStatus } from './logs/format/groups.ts';
export type { Cursor, CursorMove } from './logs/format/operations.ts';
export type { LogRecord, LogStatus } from './logs/format/queries.ts';
export type { Retention } from './logs/format/tiers.ts';
export { NAMED_LOGS } from './logs/module.ts';
