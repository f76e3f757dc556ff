/** Returns a view of `bytes` whose memory has been transferred away, as `postMessage` does. */
export function detached(bytes: Uint8Array = new Uint8Array(4)): Uint8Array {
  structuredClone(bytes.buffer, { transfer: [bytes.buffer as ArrayBuffer] });
  return bytes;
}
