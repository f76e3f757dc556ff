/** Converts plain values to the nodes of a store's tree. */

import { isPrimitive, kindOf, MAX_DEPTH, tooDeep } from './kinds.ts';
import { Container, Leaf, List, type Stored, Table } from './nodes.ts';
import { checkedSize, unwrap, visitContainer } from './walk.ts';

/** A new node for `source`, which lies within `depth` containers. `convert` gives what is stored for its children. */
export function build(source: object, depth: number, convert: typeof copy): Stored {
  const kind = source instanceof Container ? source.kind : kindOf(source);
  if (kind === 'date' || kind === 'bytes') return new Leaf(source as Date | Uint8Array);
  if (depth >= MAX_DEPTH) throw tooDeep();
  checkedSize(source, kind);
  const node = kind === 'array' ? new List() : new Table(kind);
  visitContainer(source, kind, (key, child) => node.append(key, convert(child, depth + 1)));
  return node;
}

/** Returns what is stored for `value`, sharing nothing with it. */
export function copy(value: unknown, depth: number): Stored {
  if (isPrimitive(value)) return value;
  if (value instanceof Leaf) return new Leaf(value.lent ?? value.value);
  return build(unwrap(value as object), depth, copy);
}

export function checkDepth(value: unknown, depth: number): void {
  if (!(value instanceof Container)) return;
  if (depth >= MAX_DEPTH) throw tooDeep();
  visitContainer(value, value.kind, (_key, child) => checkDepth(child, depth + 1));
}
