/**
 * The interface of a store: the S3 bucket (s3.ts) or folder (folder.ts) that holds an archive's objects. The interface
 * has no conditional write, rename or append, so any S3 server can provide it. open.ts picks the implementation for a
 * URL, and requests.ts gives both implementations their deadlines and errors.
 */

export interface StoredObject {
  readonly key: string;
  readonly bytes: number;
  /** The time at which the object was written, in milliseconds since 1970 by the store's clock. */
  readonly writtenMillis: number;
}

export interface ByteRange {
  readonly offset: number;
  /** The number of bytes, at least 1. It also limits the memory that a faulty store can make this process allocate. */
  readonly length: number;
}

/**
 * Keys are paths such as `a/b`. A call rejects with STORE_FAILED if it fails or misses its deadline, with ABORTED if
 * `signal` is aborted, and with CLOSED after `close`. A failed `put` or `delete` may or may not have taken effect, and
 * is safe to repeat.
 */
export interface Store {
  /** The store's URL or path, for use in messages. */
  readonly url: string;
  /**
   * Stores the concatenation of `parts` under `key`, atomically: a reader sees the whole new object or the previous
   * one. Resolves when the object is durable. The caller may then reuse the memory of `parts`.
   */
  put(key: string, parts: readonly Uint8Array[], signal?: AbortSignal): Promise<void>;
  /** Reads a range of an object. The result is shorter if the object ends early, and null if the object is missing. */
  get(key: string, range: ByteRange, signal?: AbortSignal): Promise<Uint8Array | null>;
  /** Returns the size of an object in bytes, or null if the object is missing. */
  size(key: string, signal?: AbortSignal): Promise<number | null>;
  /**
   * Yields the objects directly in `folder` whose keys sort after `startAfter`, in order. `folder` ends with a slash.
   */
  list(folder: string, startAfter?: string, signal?: AbortSignal): AsyncIterable<StoredObject>;
  /** Returns the names of the top-level folders. */
  folders(signal?: AbortSignal): Promise<string[]>;
  /** Deletes objects, in no particular order. A missing object is not an error. */
  delete(keys: readonly string[], signal?: AbortSignal): Promise<void>;
  /** Closes the store. Calls that are in progress reject with CLOSED. */
  close(): void;
}

/** `Store.list`, with keys that are relative to one cluster's folder. */
export type List = (folder: string, startAfter?: string) => AsyncIterable<StoredObject>;

export interface StoreOptions {
  /** The deadline of a request, which is extended by a second for each 256 KiB transferred. Default 10,000. */
  readonly timeoutMillis?: number;
}

/** The suffix of the temporary file that a folder store writes an object to. A crash can leave such files behind. */
export const UNFINISHED = '.unfinished';
