/** Checks that a reader can give the buffer of one entry away without harming any other. */
import assert from 'node:assert/strict';

/** Entries on both sides of the size from which an entry has a buffer of its own. */
export const MIXED: readonly Buffer[] = [
  ...Array(150).fill(100),
  0,
  1,
  3000,
  4095,
  4096,
  5000,
  5000,
  5000,
  70_000,
  9,
].map((size, position) => Buffer.alloc(size, `${position};`));

/** Runs `give`. Node.js may refuse to detach a buffer, but a large entry has one that it accepts. */
function giveAway(bytes: Uint8Array, give: () => unknown): void {
  const isLarge = bytes.length >= 4096;
  try {
    give();
  } catch (error) {
    if (isLarge) throw error;
  }
  if (isLarge) assert.equal(bytes.length, 0, 'a large entry can be transferred');
}

/** Passes as many entries to `use` as are `expected`, and checks each when it arrives. */
async function forEach(
  entries: AsyncIterable<Uint8Array>,
  expected: readonly Buffer[],
  use: (bytes: Uint8Array, position: number) => void,
): Promise<void> {
  let position = 0;
  for await (const bytes of entries) {
    assert.ok(expected[position]!.equals(bytes), `entry ${position} arrives whole`);
    use(bytes, position);
    if (++position === expected.length) break;
  }
  assert.equal(position, expected.length);
}

/** Transfers every second entry as `postMessage` does, and keeps the others. */
export async function assertIndependent(
  entries: AsyncIterable<Uint8Array>,
  expected: readonly Buffer[],
): Promise<void> {
  const kept = new Map<number, Uint8Array>();
  await forEach(entries, expected, (bytes, position) => {
    assert.notEqual(bytes.buffer, Buffer.allocUnsafe(1).buffer, "no entry is in Node's pool");
    if (position % 2 === 0) kept.set(position, bytes);
    else giveAway(bytes, () => structuredClone(bytes, { transfer: [bytes.buffer as ArrayBuffer] }));
  });
  for (const [position, bytes] of kept) assert.ok(expected[position]!.equals(bytes), `entry ${position} stays whole`);
}

/** Puts each entry into a byte stream, which detaches even a buffer that is marked as untransferable (Node.js 20.20). */
export const assertWholeDespiteDetaching = (
  entries: AsyncIterable<Uint8Array>,
  expected: readonly Buffer[],
): Promise<void> =>
  forEach(entries, expected, (bytes) =>
    giveAway(
      bytes,
      () => new ReadableStream({ type: 'bytes', start: (stream) => stream.enqueue(bytes as Uint8Array<ArrayBuffer>) }),
    ),
  );

export async function* bytesOf(entries: AsyncIterable<{ readonly bytes: Uint8Array }>): AsyncGenerator<Uint8Array> {
  for await (const { bytes } of entries) yield bytes;
}
