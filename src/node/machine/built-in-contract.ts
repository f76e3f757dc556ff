/**
 * Extends the public contract (contract.ts), so that a built-in state machine learns where out-of-line values are
 * stored. The extension is internal, because only a built-in service can allow commands to have such values (see
 * ../worker/built-in-service.ts).
 *
 * Do not rename `body` (an out-of-line value), `pack` (a data blob) or `packOpened`. Logs, snapshots and archives
 * contain bundles that use these former names, and a worker must still be able to run those bundles.
 * test/node/machine/stored-bundle.test.ts checks this.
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
   * The location of the command's out-of-line value, if it has one. A quorum of scribes has stored the value. It lies
   * in the data blob that was last passed to `BuiltInStateMachine.packOpened`. A service reads the value with
   * `DataBlobStore.read`, or lets a client read it with `DataBlobStore.readTokenFor`.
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
   * The state machine must keep the id in its state. It must list the open data blob as needed, even while it needs
   * none of the values in that blob. Otherwise the scribes could delete the blob.
   */
  packOpened?(dataBlob: number, context: EntryContext): void;
}

/** Returns where the out-of-line value of the entry's command lies, or undefined if the command has none. */
export const outOfLineValueOf = ({ body }: BuiltInEntryContext): DataBlobRange | undefined =>
  body && { dataBlob: body.pack, offset: body.offset, length: body.length };
