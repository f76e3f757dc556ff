/** Encodes commands for a Redis server, of any size. Text is sent as UTF-8. */
export function command(...words: readonly (string | Uint8Array)[]): Buffer {
  const parts = words.flatMap((word) => [`$${Buffer.byteLength(word)}\r\n`, word, '\r\n']);
  return Buffer.concat([`*${words.length}\r\n`, ...parts].map((part) => Buffer.from(part)));
}
