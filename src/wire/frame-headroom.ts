/**
 * Number of unused bytes in front of an encoded log batch. A leader writes a message header there, so that it can send
 * both without a copy. Only the first message may do so: a second header could overwrite the first before it is sent.
 */
export const FRAME_HEADROOM_BYTES = 128;

/** Only the newest batch is remembered: a leader sends a batch when it has encoded it, unless its followers lag. */
let free: Uint8Array | null = null;

export function offerHeadroom(batch: Uint8Array): void {
  free = batch;
}

/** Writes `head` into the free memory in front of `batch`. Returns both as one frame; null if no memory is free. */
export function frameInPlace(head: Uint8Array, batch: Uint8Array): Uint8Array | null {
  if (head.length > FRAME_HEADROOM_BYTES || batch !== free) return null;
  free = null;
  const start = batch.byteOffset - head.length;
  const frame = Buffer.from(batch.buffer as ArrayBuffer, start, head.length + batch.length);
  frame.set(head);
  return frame;
}
