/** What the two threads of an embedded node say to each other, beside frames. One port carries it all, so it keeps its order. */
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

/** Every call is answered once, also after `abort`. */
export type ToThread = Request | { readonly kind: 'abort'; readonly id: number } | { readonly kind: 'stop' };

export type Answer =
  | { readonly kind: 'result'; readonly id: number; readonly result: unknown }
  /** With `position`, only that query of the call has failed. */
  | { readonly kind: 'error'; readonly id: number; readonly position?: number; readonly error: EncodedError };

export type Output =
  | { readonly kind: 'log'; readonly level: keyof Logger; readonly fields: object; readonly message: string }
  | { readonly kind: 'print'; readonly stream: 'stdout' | 'stderr'; readonly bytes: Uint8Array };

export type FromThread =
  | Answer
  | Output
  /** The memory of a frame of calls that nobody reads any more. */
  | { readonly kind: 'spare'; readonly memory: ArrayBuffer }
  | { readonly kind: 'started'; readonly address: string }
  | { readonly kind: 'view'; readonly view: View }
  | { readonly kind: 'failed'; readonly error: EncodedError };
