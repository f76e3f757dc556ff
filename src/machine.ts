/**
 * State machines: `defineMachine` for those of plain data and functions, and the byte contract that lies beneath it.
 * @packageDocumentation
 */

export {
  type CallArguments,
  type CommandOptions,
  type MachineClient,
  type MachineType,
  machineClient,
  type WatchOptions,
} from './apps/typed/client/machine-client.ts';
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
} from './apps/typed/format/definition.ts';
export { isRefusal, Refusal } from './apps/typed/format/refusal.ts';
export { MACHINE_RUNTIME } from './apps/typed/runtime/bundle.ts';
export { defineMachine } from './apps/typed/runtime/define-machine.ts';
export type { EntryContext, StateMachine, StateMachineFactory } from './node/machine/contract.ts';
