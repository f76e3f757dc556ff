/**
 * The messages between the application's thread and the node's thread, apart from the frames in frames.ts. One port
 * carries both messages and frames, so they arrive in the order in which they were sent.
 */
import type { Logger } from '../../base/log.ts';
import type { EncodedError } from './errors.ts';
import type { View } from './view.ts';

export interface Request {
  readonly kind: 'request';
  readonly id: number;
  readonly name: string;
  readonly input: unknown;
  readonly deadlineMillis: number;
}

/** A message to the node's thread. That thread answers every call exactly once, even after an `abort`. */
export type ToThread = Request | { readonly kind: 'abort'; readonly id: number } | { readonly kind: 'stop' };

export type Answer =
  | { readonly kind: 'result'; readonly id: number; readonly result: unknown }
  /** If `position` is set, only the query at that position in the call has failed. */
  | { readonly kind: 'error'; readonly id: number; readonly position?: number; readonly error: EncodedError };

export type Output =
  | { readonly kind: 'log'; readonly level: keyof Logger; readonly fields: object; readonly message: string }
  | { readonly kind: 'print'; readonly stream: 'stdout' | 'stderr'; readonly bytes: Uint8Array };

export type FromThread =
  | Answer
  | Output
  /** Returns the buffer of a frame of calls that is no longer needed, so that the application's thread can reuse it. */
  | { readonly kind: 'spare'; readonly memory: ArrayBuffer }
  | { readonly kind: 'started'; readonly address: string }
  | { readonly kind: 'view'; readonly view: View }
  | { readonly kind: 'failed'; readonly error: EncodedError };
