/**
 * What the state machines of this package know beyond the public contract: where the bodies of commands lie. Only a state machine
 * whose service stores packs gets commands with a body, and only a built-in service can (see ../worker/built-in-service.ts).
 */
import type { PackRange } from '../../core/types.ts';
import type { EntryContext, StateMachine } from './contract.ts';

/** A log entry whose command may have a body. */
export interface BuiltInEntryContext extends EntryContext {
  /**
   * Where the command's body lies, if it was proposed with one: in the open pack, on a quorum of scribes. A service reads it with
   * `PackStore.read`, or lets a client do so with `PackStore.ticketFor`.
   */
  readonly body?: PackRange | undefined;
}

/** A state machine that may keep bodies. Every `StateMachine` is also one of these. */
export interface BuiltInStateMachine extends StateMachine {
  apply(command: Uint8Array, context: BuiltInEntryContext): Uint8Array | undefined;
  /**
   * For a state machine that keeps bodies: those of later commands lie in the pack with this id, until the next call. 0: no pack is
   * open. An open pack must not be deleted even if nothing in it is needed yet, so keep the id in the state. It must not throw.
   */
  packOpened?(pack: number, context: EntryContext): void;
}
