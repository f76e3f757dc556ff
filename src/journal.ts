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
export { CallWindow } from './base/call-window.ts';
export * from './base/errors.ts';
export type { BackupOptions } from './storage/backup.ts';
export { DurableLog, type DurableLogStats } from './storage/durable-log.ts';
export { type FileRepairs, type InspectReport, inspectDirectory } from './storage/journal-tools.ts';
export type { DurableLogOptions, WriteOptions } from './storage/journal-types.ts';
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
export type {
  EntryRange,
  FollowOptions,
  LogReader,
  LogSnapshot,
  LostOptions,
  ReadOptions,
  SublogEntry,
} from './storage/log-reader.ts';
export type { ReadOnlyLog } from './storage/read-only-log.ts';
export {
  type EntryRepair,
  planRepair,
  type RepairOptions,
  type RepairPlan,
  repairDirectory,
} from './storage/repair.ts';
export type { AppendOptions, SkipOptions, Sublog, ValueOptions } from './storage/sublog.ts';
