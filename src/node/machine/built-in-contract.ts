/**
 * What the state machines of this package know beyond the public contract: where the out-of-line values of commands lie. Only a state machine
 * whose service stores data blobs gets commands with an out-of-line value, and only a built-in service can (see ../worker/built-in-service.ts).
 */
import type { DataBlobRange } from '../../core/types.ts';
import type { EntryContext, StateMachine } from './contract.ts';

/** A log entry whose command may have an out-of-line value. */
export interface BuiltInEntryContext extends EntryContext {
  /**
   * Where the command's out-of-line value lies, if it was proposed with one: in the open data blob, on a quorum of scribes. A service reads it with
   * `DataBlobStore.read`, or lets a client do so with `DataBlobStore.readTokenFor`.
   *
   * This field keeps the name `body`, because the bundles that are stored in existing logs read it by that name.
   */
  readonly body?: DataBlobRange | undefined;
}

/** A state machine that may keep out-of-line values. Every `StateMachine` is also one of these. */
export interface BuiltInStateMachine extends StateMachine {
  apply(command: Uint8Array, context: BuiltInEntryContext): Uint8Array | undefined;
  /**
   * For a state machine that keeps out-of-line values: those of later commands lie in the data blob with this id, until the next call. 0: no data blob is
   * open. An open data blob must not be deleted even if nothing in it is needed yet, so keep the id in the state. It must not throw.
   */
  dataBlobOpened?(dataBlob: number, context: EntryContext): void;
}
