/**
 * Many small durable logs in one cluster: the client, and the state machine that workers run.
 * @packageDocumentation
 */
export type { Applied, AppliedBatch, CallOptions, LogService, ProposeOptions } from './client/log-service.ts';
export { NAMED_LOGS } from './logs/module.ts';
export type { AppendOptions, FenceOptions, FollowOptions, NamedLog, ReadOptions } from './logs/named-log.ts';
export { type ListOptions, NamedLogs } from './logs/named-logs.ts';
export type { Cursor, CursorMove } from './logs/operations.ts';
export type { LogRecord, LogStatus } from './logs/queries.ts';
export type { LogsOptions } from './logs/sender.ts';
