/**
 * State machines: `defineMachine` for those of plain data and functions, and the byte contract that lies beneath it.
 * @packageDocumentation
 */
export type { EntryContext, StateMachine, StateMachineFactory } from './machine/contract.ts';
export {
  type CallArguments,
  type CommandOptions,
  type MachineClient,
  type MachineType,
  machineClient,
  type WatchOptions,
} from './typed/client/machine-client.ts';
export type {
  CheckedDefinition,
  CommandBuilder,
  CommandContext,
  Handler,
  Handlers,
  IdempotencyOptions,
  InputOf,
  Machine,
  MachineDefinition,
  QueryBuilder,
  ResultOf,
  Synchronous,
  TimerOptions,
} from './typed/format/definition.ts';
export { isRefusal, Refusal } from './typed/format/refusal.ts';
export { defineMachine } from './typed/runtime/define-machine.ts';
