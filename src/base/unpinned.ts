/**
 * Keeps small results from holding large buffers alive. Entries, records and results arrive many at a time in one
 * buffer of up to several megabytes. A view of that buffer costs nothing to make, but a caller who keeps the view, as
 * a cache does, keeps the whole buffer. So such views pass through `unpinned` before they are given to a caller.
 *
 * A buffer for each result would cost more than reading a small entry, so small copies share buffers. A caller who
 * transferred such a buffer to another thread would empty its other results. So shared buffers are marked as
 * untransferable, like Node's own pool: Node.js 20 then copies them, and later versions throw a DataCloneError.
 * `ArrayBuffer.prototype.transfer` and byte streams ignore that mark (Node.js 20.20). So code that has yet to hand
 * out the rest of a shared buffer must expect to find it detached.
 */
import * as threads from 'node:worker_threads';
import { copyInto } from './bytes.ts';

/** Small copies share buffers of this size, because allocating a buffer costs much more than copying a few bytes. */
export const SLAB_BYTES = 8 * 1024;
/** A copy of this size or more gets a buffer of its own. */
export const MIN_OWN_BYTES = SLAB_BYTES / 2;
/** A view is not copied if its buffer is at most this many times as large. */
const MAX_PINNED_RATIO = 4;

let slab: ArrayBufferLike = new ArrayBuffer(0);
let usedBytes = 0;
/** Another runtime, such as Bun or Deno, may lack the mark, or throw that it is not implemented. */
let hasMarks = true;

function markAsShared(memory: ArrayBufferLike): void {
  try {
    if (hasMarks) threads.markAsUntransferable(memory);
  } catch {
    hasMarks = false;
  }
}

/** True if `memory` is so small that a caller may keep any view of it. */
export const isUnpinned = (memory: ArrayBufferLike): boolean => memory.byteLength <= SLAB_BYTES;

/**
 * Returns `view` or a copy of it. The result keeps at most 8 KiB alive, or four times its own size if that is more. It
 * is a Buffer if `view` is one.
 */
export function unpinned(view: Buffer): Buffer;
export function unpinned(view: Uint8Array): Uint8Array;
export function unpinned(view: Uint8Array): Uint8Array {
  return view.buffer.byteLength <= Math.max(SLAB_BYTES, MAX_PINNED_RATIO * view.length) ? view : compactCopyOf(view);
}

/** Returns a copy that shares a buffer with other copies if it is small. It is a Buffer if `view` is one. */
export function compactCopyOf(view: Buffer): Buffer;
export function compactCopyOf(view: Uint8Array): Uint8Array;
export function compactCopyOf(view: Uint8Array): Uint8Array {
  const { length } = view;
  if (length >= MIN_OWN_BYTES) return copyOf(view);
  // A slab that was detached has the length 0, so it is replaced too.
  if (usedBytes + length >= slab.byteLength) {
    slab = new ArrayBuffer(SLAB_BYTES);
    markAsShared(slab);
    usedBytes = 0;
  }
  const copy = view instanceof Buffer ? Buffer.from(slab, usedBytes, length) : new Uint8Array(slab, usedBytes, length);
  copy.set(view);
  usedBytes += length;
  return copy;
}

/** Returns a copy in a buffer of exactly its size. It is a Buffer if `view` is one. */
export function copyOf(view: Buffer): Buffer;
export function copyOf(view: Uint8Array): Uint8Array;
export function copyOf(view: Uint8Array): Uint8Array {
  const copy = Buffer.allocUnsafeSlow(view.length);
  copyInto(copy, 0, view);
  return view instanceof Buffer ? copy : new Uint8Array(copy.buffer, 0, copy.length);
}

/** Copies neighbouring results together, into a buffer of which each gets a view. `view` has at most SLAB_BYTES. */
export function sharedCopyOf(view: Uint8Array): ArrayBufferLike {
  const { buffer } = copyOf(view);
  markAsShared(buffer);
  return buffer;
}
