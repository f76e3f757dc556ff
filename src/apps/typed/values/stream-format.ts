/**
 * Writes and reads a whole state as one encoded value, followed by its digest (docs/internals/value-format.md). Equal
 * states have equal bytes in this form, whatever their pages are. It is the form of a kept state, and of a snapshot
 * that is not written from a frozen state.
 */

import { ValueReader } from './decode.ts';
import { ValueWriter } from './encode.ts';
import { FORMAT_VERSION, MalformedValue, TAG } from './format.ts';
import { digestOf } from './hash.ts';
import { Container, Leaf, type Settled, type Stored } from './nodes.ts';
import { type Progressed, perPiece } from './progress.ts';
import { isArrayRecord } from './records.ts';

/** A piece ends as soon as it has this size. A single string or byte array is never split. */
const PIECE_BYTES = 256 * 1024;

function* contentOf(container: Container): Generator<Stored> {
  for (const position of container.positions()) {
    if (container.kind !== 'array') yield container.keyAt(position);
    if (container.kind !== 'set') yield container.valueAt(position) as Stored;
  }
}

export function* writeStream(root: Settled): Generator<Uint8Array> {
  const writer = new ValueWriter(Infinity);
  writer.byte(FORMAT_VERSION);
  const pending: Iterator<Stored>[] = [[root, digestOf(root)].values()];
  while (pending.length > 0) {
    const next = pending.at(-1)!.next();
    const value: Stored = next.value;
    if (next.done) pending.pop();
    else if (typeof value !== 'object' || value === null) writer.primitive(value);
    else if (value instanceof Leaf) writer.leaf(value.value);
    else if (value instanceof Container) {
      writer.head(TAG[value.kind], value.size);
      pending.push(contentOf(value));
    } else if (isArrayRecord(value)) {
      writer.head(TAG.array, value.length);
      pending.push(value.values());
    } else {
      const content: Stored[] = [];
      for (const name of Object.keys(value)) content.push(name, value[name]);
      writer.head(TAG.object, content.length / 2);
      pending.push(content.values());
    }
    if (writer.length >= PIECE_BYTES) yield writer.take();
  }
  if (writer.length > 0) yield writer.take();
}

/** Returns the root of the state as nodes. `rest` yields the pieces after the first. */
export function restoreStream(firstPiece: Uint8Array, rest: Iterator<Uint8Array>): Settled {
  const reader = new ValueReader(firstPiece, Infinity, rest);
  reader.version();
  const root = reader.stored(0);
  const digest = reader.value();
  reader.end();
  if (digest !== digestOf(root)) throw new MalformedValue('the content of the snapshot does not match its digest');
  return root;
}

/** Returns the state as ordinary objects. */
export function plainCopyOf(root: Settled, progressed?: Progressed): unknown {
  const reader = new ValueReader(new Uint8Array(), Infinity, perPiece(writeStream(root), progressed));
  reader.version();
  return reader.value();
}
