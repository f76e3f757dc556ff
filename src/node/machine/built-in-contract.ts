/**
 * Extends the public contract (contract.ts) for built-in state machines, which also learn where the out-of-line values
 * of commands are stored. A state machine gets such commands only if its service stores data blobs, and only a built-in
 * service can do that (see ../worker/built-in-service.ts).
 *
 * The names `body`, `pack` and `packOpened` are a stored format. Bundles are kept in logs, snapshots and archives, and
 * a worker must run them as they were written. "Body" is the former word for an out-of-line value, and "pack" for a
 * data blob. test/node/machine/stored-bundle.test.ts runs such a bundle.
 */
import type { DataBlobRange } from '../../core/types.ts';
import type { EntryContext, StateMachine } from './contract.ts';

/** A `DataBlobRange` with the field names that stored bundles read. */
export interface OutOfLinePlace {
  /** The id of the data blob. */
  readonly pack: number;
  readonly offset: number;
  readonly length: number;
}

/** A log entry whose command may have an out-of-line value. */
export interface BuiltInEntryContext extends EntryContext {
  /**
   * Where the command's out-of-line value lies, if it has one: in the open data blob, on a quorum of scribes. A service
   * reads the value with `DataBlobStore.read`, or lets a client read it with `DataBlobStore.readTokenFor`.
   */
  readonly body?: OutOfLinePlace | undefined;
}

/** A state machine that may keep out-of-line values. Every `StateMachine` is also a `BuiltInStateMachine`. */
export interface BuiltInStateMachine extends StateMachine {
  apply(command: Uint8Array, context: BuiltInEntryContext): Uint8Array | undefined;
  /**
   * Announces the data blob that holds the out-of-line values of later commands, until the next call. The id 0 means
   * that no data blob is open. An open data blob must not be deleted even if nothing in it is needed yet, so keep the
   * id in the state. This method must not throw.
   */
  packOpened?(dataBlob: number, context: EntryContext): void;
}

/** Returns where the out-of-line value of the entry's command lies, or undefined if the command has none. */
export const outOfLineValueOf = ({ body }: BuiltInEntryContext): DataBlobRange | undefined =>
  body && { dataBlob: body.pack, offset: body.offset, length: body.length };
