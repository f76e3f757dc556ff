/**
 * Extends the public contract (contract.ts), so that a built-in state machine learns where out-of-line values are
 * stored. The extension is internal, because only a built-in service can allow commands to have such values (see
 * ../worker/built-in-service.ts).
 *
 * Do not rename `body` (an out-of-line value), `pack` (a data blob) or `packOpened`. Logs, snapshots and archives
 * contain bundles that use these former names, and a worker must still be able to run those bundles.
 * test/node/machine/stored-bundle.test.ts checks this.
 */
import type { ValuePlace } from '../../wire/batch/entries.ts';
import type { EntryContext, StateMachine } from './contract.ts';
import type { FrozenState } from './frozen-state.ts';

/** A `ValuePlace` with the field names that stored bundles read. */
interface OutOfLinePlace {
  /** The id of the data blob. */
  readonly pack: number;
  readonly offset: number;
  readonly length: number;
  readonly isTimed?: boolean;
}

/** A log entry whose command may have an out-of-line value. */
export interface BuiltInEntryContext extends EntryContext {
  /**
   * The location of the command's out-of-line value, if it has one. A quorum of scribes has stored the value. It lies
   * in the data blob that was last passed to `BuiltInStateMachine.packOpened`. A service reads the value with
   * `DataBlobStore.read`, or lets a client read it with `DataBlobStore.readTokenFor`.
   */
  readonly body?: OutOfLinePlace | undefined;
  /**
   * True in at most one of all the runs of this entry: on the live state of the worker that appended the entry as
   * leader. That run may report log lines and counts. The value differs between workers, so it must never affect the
   * state or a result.
   */
  readonly isReported?: boolean;
}

/**
 * The key under which a `restore` method may offer the same work as a generator, which yields wherever it may pause. It
 * belongs to the method, so that it is gone if a user's machine wraps a built-in machine and replaces that method.
 */
export const RESTORE_IN_STEPS = Symbol('restore in steps');

/** A state machine that may keep out-of-line values. Every `StateMachine` is also a `BuiltInStateMachine`. */
export interface BuiltInStateMachine extends StateMachine {
  /**
   * Says which calls this code takes, and in which revision. The worker only keeps this for the code that it was started
   * with (`CodeLibrary.ownRevisions`), so that the program around it can compare that code with the running code.
   */
  readonly handlerRevisions?: ReadonlyMap<string, number>;
  apply(command: Uint8Array, context: BuiltInEntryContext): Uint8Array | undefined;
  readonly restore?: NonNullable<StateMachine['restore']> & {
    readonly [RESTORE_IN_STEPS]?: (pieces: Iterable<Uint8Array>) => Iterable<void>;
  };
  /** Also gets the skipped command, which may be any bytes. */
  skipped?(context: EntryContext, command?: Uint8Array): void;
  /**
   * Announces the open data blob, which receives the out-of-line values of all commands until the next call of this
   * method. The id 0 means that no data blob is open. This method must not throw.
   *
   * The state machine must keep the id in its state. It must list the open data blob as needed, even while it needs
   * none of the values in that blob. Otherwise the scribes could delete the blob.
   */
  packOpened?(dataBlob: number, context: EntryContext): void;
  /**
   * Announces the hash of the code that the log names for the following entries. This method must not throw.
   *
   * The hash need not be that of the loaded code. In a dry run or a replay, other code applies the entries, and it must
   * see the same hash as the code that applied them first. The same hash may be announced again, and a hash may be
   * announced before `restore`.
   */
  codeLogged?(hash: string): void;
  /**
   * Freezes the state, so that its snapshot can be written while commands go on. The call is quick, whatever the size of
   * the state. At most one frozen state is open at a time. Returns null if this version of the machine cannot freeze its
   * state. The worker then takes the snapshot as it does for a user's state machine.
   */
  freeze?(): FrozenState | null;
  /**
   * Estimates by how many bytes the heap will grow when the parts of the state that `restore` has left encoded are used.
   * The worker counts those bytes as needed now. Otherwise a restart would make a full worker look empty.
   */
  deferredHeapBytes?(): number;
}

/** Returns where the out-of-line value of the entry's command lies, or undefined if the command has none. */
export const outOfLineValueOf = ({ body }: BuiltInEntryContext): ValuePlace | undefined =>
  body && { dataBlob: body.pack, offset: body.offset, length: body.length, isTimed: body.isTimed === true };
