/**
 * Extends the public contract (contract.ts) for built-in state machines, which also learn where the out-of-line values
 * of commands are stored. A state machine gets commands with such values only if its service stores data blobs, and
 * only a built-in service can do that (see ../worker/built-in-service.ts).
 *
 * Do not rename `body`, `pack` or `packOpened`. Logs, snapshots and archives contain bundles that use these names, and
 * a worker must still be able to run those bundles. "Body" is the former word for an out-of-line value, and "pack" is
 * the former word for a data blob. test/node/machine/stored-bundle.test.ts runs such a bundle.
 */
import type { DataBlobRange } from '../../core/types.ts';
import type { EntryContext, StateMachine } from './contract.ts';

/** A `DataBlobRange` with the field names that stored bundles read. */
interface OutOfLinePlace {
  /** The id of the data blob. */
  readonly pack: number;
  readonly offset: number;
  readonly length: number;
}

/** A log entry whose command may have an out-of-line value. */
export interface BuiltInEntryContext extends EntryContext {
  /**
   * The location of the command's out-of-line value, if it has one. The value is in the data blob that `packOpened`
   * announced last, and a quorum of scribes has stored it. A service reads the value with `DataBlobStore.read`, or lets
   * a client read it with `DataBlobStore.readTokenFor`.
   */
  readonly body?: OutOfLinePlace | undefined;
}

/** A state machine that may keep out-of-line values. Every `StateMachine` is also a `BuiltInStateMachine`. */
export interface BuiltInStateMachine extends StateMachine {
  apply(command: Uint8Array, context: BuiltInEntryContext): Uint8Array | undefined;
  /**
   * Announces the open data blob, which receives the out-of-line values of all commands until the next call of this
   * method. The id 0 means that no data blob is open. This method must not throw.
   *
   * The state machine must keep the id in its state, and must always list the open data blob among those that it needs,
   * even while it needs none of the values in it. Otherwise the scribes could delete that data blob.
   */
  packOpened?(dataBlob: number, context: EntryContext): void;
}

/** Returns where the out-of-line value of the entry's command lies, or undefined if the command has none. */
export const outOfLineValueOf = ({ body }: BuiltInEntryContext): DataBlobRange | undefined =>
  body && { dataBlob: body.pack, offset: body.offset, length: body.length };
