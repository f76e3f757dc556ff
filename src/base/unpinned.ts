/**
 * Keeps small results from holding large buffers alive. Entries, records and results arrive many at a time in one
 * buffer of up to several megabytes. A view of that buffer costs nothing to make, but a caller who keeps the view, as
 * a cache does, keeps the whole buffer. So such views pass through `unpinned` before they are given to a caller.
 */

/** Small copies share buffers of this size, because allocating a buffer costs much more than copying a few bytes. */
const SLAB_BYTES = 8 * 1024;
/** A view is not copied if its buffer is at most this many times as large. */
const MAX_PINNED_RATIO = 4;

/** The size of the largest buffer that a view of `length` bytes may keep alive. */
export const maxPinnedBytesOf = (length: number): number => Math.max(SLAB_BYTES, MAX_PINNED_RATIO * length);

let slab = new ArrayBuffer(0);
let usedBytes = 0;

/** True if `memory` is so small that a caller may keep any view of it. */
export const isUnpinned = (memory: ArrayBufferLike): boolean => memory.byteLength <= SLAB_BYTES;

/**
 * Returns `view` or a copy of it. The result keeps at most 8 KiB alive, or four times its own size if that is more. It
 * is a Buffer if `view` is one.
 */
export function unpinned(view: Buffer): Buffer;
export function unpinned(view: Uint8Array): Uint8Array;
export function unpinned(view: Uint8Array): Uint8Array {
  const { length } = view;
  if (view.buffer.byteLength <= maxPinnedBytesOf(length)) return view;
  if (length > SLAB_BYTES / MAX_PINNED_RATIO) return copyOf(view);
  // A caller may have transferred the slab to another thread. Its length is then 0, so it is replaced too.
  if (usedBytes + length >= slab.byteLength) {
    slab = new ArrayBuffer(SLAB_BYTES);
    usedBytes = 0;
  }
  const copy = view instanceof Buffer ? Buffer.from(slab, usedBytes, length) : new Uint8Array(slab, usedBytes, length);
  copy.set(view);
  usedBytes += length;
  return copy;
}

/** Returns a copy in a buffer of exactly its size. It is a Buffer if `view` is one. */
export function copyOf(view: Uint8Array): Uint8Array {
  const copy = Buffer.allocUnsafeSlow(view.length);
  copy.set(view);
  return view instanceof Buffer ? copy : new Uint8Array(copy.buffer, 0, copy.length);
}
