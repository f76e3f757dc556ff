/** What the archive asks of a bucket or a folder. Nothing here relies on a conditional write, a rename or an append. */

export interface StoredObject {
  readonly key: string;
  readonly bytes: number;
  /** When it was written, in milliseconds since 1970 by the store's clock. */
  readonly writtenMillis: number;
}

export interface ByteRange {
  readonly offset: number;
  /** At least 1. It bounds what a store can make this process allocate. */
  readonly length: number;
}

/**
 * Keys are paths such as `a/b`. Every call has a deadline. It rejects with STORE_FAILED, with ABORTED when `signal` is aborted,
 * and with CLOSED. After a failed `put` or `delete` the outcome is unknown, and the call can be repeated.
 */
export interface Store {
  /** For messages. */
  readonly url: string;
  /** Resolves when the parts, one after the other, are durable under `key`. A reader sees all of them, or what was there before. After that, the parts are not read any more. */
  put(key: string, parts: readonly Uint8Array[], signal?: AbortSignal): Promise<void>;
  /** Fewer bytes than asked for, or none, if the object ends before. Null if there is no such object. */
  get(key: string, range: ByteRange, signal?: AbortSignal): Promise<Uint8Array | null>;
  /** In bytes. Null if there is no such object. */
  size(key: string, signal?: AbortSignal): Promise<number | null>;
  /** The objects directly in `folder`, which ends with a slash, in the order of their keys; only keys above `startAfter`. */
  list(folder: string, startAfter?: string, signal?: AbortSignal): AsyncIterable<StoredObject>;
  /** The names of the folders at the top. */
  folders(signal?: AbortSignal): Promise<string[]>;
  /** In any order. A key that is not there is no error. */
  delete(keys: readonly string[], signal?: AbortSignal): Promise<void>;
  /** Calls under way reject with CLOSED. */
  close(): void;
}

/** `Store.list`, with keys that are relative to one cluster's folder. */
export type List = (folder: string, startAfter?: string) => AsyncIterable<StoredObject>;

export interface StoreOptions {
  /** How long one request may take, plus a second for each 256 KiB that it moves. Default 10,000. */
  readonly timeoutMillis?: number;
}

/** Ends the key of what a writer has begun and not finished. Only a folder has such objects, after a crash. */
export const UNFINISHED = '.unfinished';
