/**
 * The storage engine, usable without a cluster. `DurableLog` is a log for any program. `Journal` is the layer below,
 * which the scribes use. This module loads no code for network, threads or logging.
 */
export { isScriptoriumError, ScriptoriumError } from './errors.ts';
export * from './storage/durable-log.ts';
export * from './storage/journal.ts';
export type { AppendOptions, LogGroup } from './storage/log-group.ts';
export type { LogEntry, ReadOptions } from './storage/log-reader.ts';
export { encodeBatch } from './wire/batch/batch.ts';
export { BatchCursor } from './wire/batch/batch-cursor.ts';
export { EntryWriter } from './wire/batch/entries.ts';
