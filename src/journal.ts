/**
 * The storage engine as a durable log for any program, without a cluster. Loads no code for network, threads or logging.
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
export {
  ERRORS,
  type ErrorCode,
  type ErrorEntry,
  isScriptoriumError,
  type Outcome,
  ScriptoriumError,
} from './base/errors.ts';
export { DurableLog, type DurableLogStats } from './storage/durable-log.ts';
export { type InspectReport, inspectDirectory } from './storage/journal-inspect.ts';
export { planRepair, type RepairPlan, repairDirectory } from './storage/journal-repair.ts';
export type { DurableLogOptions, WriteOptions } from './storage/journal-types.ts';
export type { AppendOptions, FollowOptions, LogEntry, ReadOptions, Sublog } from './storage/sublog.ts';
