/** A store as pieces: the format's version, the state in the value format, and the digest as a string. */

import { ValueReader } from './decode.ts';
import { ValueWriter } from './encode.ts';
import { MalformedValue } from './errors.ts';
import { FORMAT_VERSION, TAG } from './format.ts';
import { digestOf } from './hash.ts';
import type { Primitive } from './kinds.ts';
import { Container, Leaf, List, type Stored, type Table } from './nodes.ts';

/** A piece ends with the first string, number or other part that takes it to this size. */
const PIECE_BYTES = 256 * 1024;

function* keysAndValues(table: Table): Generator<unknown> {
  for (const entry of table.entries()) {
    yield entry.key;
    if (table.kind !== 'set') yield entry.value;
  }
}

export function* writeSnapshot(root: Stored): Generator<Uint8Array> {
  const writer = new ValueWriter(Infinity);
  writer.byte(FORMAT_VERSION);
  const pending: Iterator<unknown>[] = [[root, digestOf(root)].values()];
  while (pending.length > 0) {
    const { done, value } = pending.at(-1)!.next();
    if (done) pending.pop();
    else if (value instanceof Container) {
      writer.head(TAG[value.kind], value.size);
      pending.push(value instanceof List ? value.values() : keysAndValues(value as Table));
    } else if (value instanceof Leaf) writer.leaf(value.value);
    else writer.primitive(value as Primitive);
    if (writer.length >= PIECE_BYTES) yield writer.take();
  }
  if (writer.length > 0) yield writer.take();
}

export function readSnapshot(pieces: Iterable<Uint8Array>): { state: unknown; digest: string } {
  const reader = new ValueReader(new Uint8Array(), Infinity, pieces[Symbol.iterator]());
  reader.version();
  const state = reader.value();
  const digest = reader.value();
  reader.end();
  if (typeof digest !== 'string') throw new MalformedValue('the snapshot does not end with a digest');
  return { state, digest };
}
