/** Checks, views and copies of byte arrays, for the paths that run for each command. */
import { types } from 'node:util';

const NO_BYTES = new Uint8Array(0);
/** From this length on, `copyInto` looks at the kind of memory. A shorter copy is quick in any case. */
const LONG_BYTES = 1024;
/** The constructor with which a Buffer makes its own views. Unlike `Buffer.from`, it does not inspect its arguments. */
const BufferView = Reflect.get(Buffer, Symbol.species) as new (...view: [ArrayBufferLike, number, number]) => Buffer;

/** Returns a Buffer that is a view of `length` bytes of `memory`, from `offset` on. */
export const bufferView = (memory: ArrayBufferLike, offset: number, length: number): Buffer =>
  new BufferView(memory, offset, length);

/** Returns a Buffer over the same memory as `bytes`, without a copy. */
export const asBuffer = ({ buffer, byteOffset, length }: Uint8Array): Buffer => bufferView(buffer, byteOffset, length);

/**
 * Copies `source` into `target` at `offset`, where it must fit. Use this function if either array may be shared between
 * threads. V8 copies shared memory one byte at a time unless both addresses are equally aligned, which takes ten times as
 * long as an ordinary copy (`set` in Node.js 20, 24 and 26). `fill` is Node's own code, and copies at full speed.
 */
export function copyInto(target: Buffer, offset: number, source: Uint8Array): void {
  const { length } = source;
  if (length >= LONG_BYTES && (types.isSharedArrayBuffer(target.buffer) || types.isSharedArrayBuffer(source.buffer)))
    target.fill(source, offset, offset + length);
  else target.set(source, offset);
}

/**
 * True if `value` is a Uint8Array that can be copied. An array cannot be copied if its buffer was detached (transferred
 * to another thread), or was resized so that the array lies outside it. Such an array reports a length of 0, so only
 * empty arrays need a closer look.
 */
export const isBytes = (value: unknown): value is Uint8Array =>
  types.isUint8Array(value) && (value.length > 0 || hasMemory(value));

function hasMemory(empty: Uint8Array): boolean {
  try {
    NO_BYTES.set(empty);
    return true;
  } catch {
    return false;
  }
}
