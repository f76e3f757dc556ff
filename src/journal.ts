/**
 * The storage engine as a durable log for any program, without a cluster. Importing this module loads no code for
 * networking, threads or logging.
 * @packageDocumentation
 */
export type {
  Cut,
  CutPlace,
  DamagedRange,
  IndexTerm,
  InspectedBlock,
  InspectedLog,
  InspectedSegment,
  JournalIdentity,
  JournalStats,
  RecoveryReport,
  Repaired,
} from './base/addon/values.ts';
export * from './base/errors.ts';
export { DurableLog, type DurableLogStats } from './storage/durable-log.ts';
export {
  type InspectReport,
  inspectDirectory,
  planRepair,
  type RepairPlan,
  repairDirectory,
} from './storage/journal-tools.ts';
export type { DurableLogOptions, WriteOptions } from './storage/journal-types.ts';
export type { LogEntry, LogReader, LogSnapshot, ReadOptions } from './storage/log-reader.ts';
export type { ReadOnlyLog } from './storage/read-only-log.ts';
export type {
  AppendOptions,
  CapturedState,
  FollowOptions,
  SkipOptions,
  Sublog,
  ValueOptions,
} from './storage/sublog.ts';
