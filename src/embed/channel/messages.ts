/**
 * The messages between the application's thread and the node's thread. Commands and queries are not among them: they
 * travel in binary frames (frames.ts). One port carries both messages and frames, so all arrive in the order sent.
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

/**
 * A message to the node's thread. That thread answers each request, and each call in a frame, exactly once, even after
 * an `abort`.
 */
export type ToThread = Request | { readonly kind: 'abort'; readonly id: number } | { readonly kind: 'stop' };

export type Answer =
  | { readonly kind: 'result'; readonly id: number; readonly result: unknown }
  /** A call may hold several queries. If `position` is set, only the query at that position has failed. */
  | { readonly kind: 'error'; readonly id: number; readonly position?: number; readonly error: EncodedError };

export type Output =
  | { readonly kind: 'log'; readonly level: keyof Logger; readonly fields: object; readonly message: string }
  | { readonly kind: 'print'; readonly stream: 'stdout' | 'stderr'; readonly bytes: Uint8Array };

export type FromThread =
  | Answer
  | Output
  | { readonly kind: 'started'; readonly address: string }
  | { readonly kind: 'view'; readonly view: View }
  | { readonly kind: 'failed'; readonly error: EncodedError };
