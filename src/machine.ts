/**
 * The API for writing state machines: {@link defineMachine} for a typed state machine made of plain data and functions,
 * and {@link StateMachine} for a state machine that works on raw bytes.
 * @packageDocumentation
 */

export type { AsJson, EventLog, EventLogs } from './apps/typed/client/event-logs.ts';
export type { FailedTimer, FailedTimers } from './apps/typed/client/failed-timers.ts';
export { callsIn, type LoggedCall } from './apps/typed/client/logged-calls.ts';
export {
  type CallArguments,
  type CommandOptions,
  type ExportedMachine,
  type MachineClient,
  type MachineType,
  machineClient,
  type ShardedMachineClient,
  type WatchOptions,
} from './apps/typed/client/machine-client.ts';
export { readState, type StateOptions } from './apps/typed/client/state.ts';
export { type Deliveries, type Delivery, deliveriesOf } from './apps/typed/deliveries/client.ts';
export type {
  CheckedDefinition,
  CommandBuilder,
  CommandContext,
  CommandLog,
  EventOf,
  EventSchemas,
  Frozen,
  Handler,
  Handlers,
  IdempotencyOptions,
  InputOf,
  LogMethod,
  Machine,
  MachineDefinition,
  Migrated,
  QueryBuilder,
  ResultOf,
  RevisionOptions,
  RollbackBounds,
  SettingsContext,
  SettingsIn,
  SettingsOf,
  SettingsOption,
  SettingsSchema,
  ShardKey,
  StoredEventOf,
  Successor,
  Synchronous,
  TimerOptions,
} from './apps/typed/format/definition.ts';
export { isRefusal, Refusal } from './apps/typed/format/refusal.ts';
export type { StatePage } from './apps/typed/format/state.ts';
/** @internal A worker looks for this export when it loads a bundle that imports this entry point. */
export { MACHINE_RUNTIME } from './apps/typed/runtime/bundle.ts';
export { defineMachine } from './apps/typed/runtime/define-machine.ts';
export type { Bound } from './base/alarms/bounds.ts';
export type { Sharded } from './node/client/sharded.ts';
export type { CodeChange, EntryContext, StateMachine, StateMachineFactory } from './node/machine/contract.ts';
export type { BuiltMachine } from './node/machine/programs/built-machine.ts';
