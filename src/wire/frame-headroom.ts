/**
 * Number of unused bytes in front of an encoded log batch. A leader writes a message header there, so that it can send
 * both without a copy. Only the first message may do so: a second header could overwrite the first before it is sent.
 */
export const FRAME_HEADROOM_BYTES = 128;

const free = new WeakSet<Uint8Array>();

export const offerHeadroom = (batch: Uint8Array): void => void free.add(batch);

/** Writes `head` into the free memory in front of `batch`. Returns both as one frame; null if no memory is free. */
export function frameInPlace(head: Uint8Array, batch: Uint8Array): Uint8Array | null {
  if (head.length > FRAME_HEADROOM_BYTES || !free.delete(batch)) return null;
  const start = batch.byteOffset - head.length;
  const frame = Buffer.from(batch.buffer as ArrayBuffer, start, head.length + batch.length);
  frame.set(head);
  return frame;
}
