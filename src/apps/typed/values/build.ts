/**
 * Converts plain values into the nodes (nodes.ts) of the tree in which a `Store` keeps a machine's state. In this file,
 * `depth` is the number of containers around a value.
 */

import { isPrimitive, kindOf, MAX_DEPTH, tooDeep } from './kinds.ts';
import { Container, Leaf, List, type Stored, Table } from './nodes.ts';
import { checkedSize, unwrap, visitContainer } from './walk.ts';

/**
 * Builds a new node for `source`, which is either a plain JavaScript value, such as an array or a Date, or a container
 * node. Each child of `source` is converted with the function `convert`.
 */
export function build(source: object, depth: number, convert: typeof copy): Stored {
  const kind = source instanceof Container ? source.kind : kindOf(source);
  if (kind === 'date' || kind === 'bytes') return new Leaf(source as Date | Uint8Array);
  if (depth >= MAX_DEPTH) throw tooDeep();
  checkedSize(source, kind);
  const node = kind === 'array' ? new List() : new Table(kind);
  visitContainer(source, kind, (key, child) => node.append(key, convert(child, depth + 1)));
  return node;
}

/** Returns a deep copy of `value` in its stored form. */
export function copy(value: unknown, depth: number): Stored {
  if (isPrimitive(value)) return value;
  if (value instanceof Leaf) return new Leaf(value.lent ?? value.value);
  return build(unwrap(value as object), depth, copy);
}

/** Throws if the node `value`, placed at `depth`, would nest containers too deeply. */
export function checkDepth(value: unknown, depth: number): void {
  if (!(value instanceof Container)) return;
  if (depth >= MAX_DEPTH) throw tooDeep();
  visitContainer(value, value.kind, (_key, child) => checkDepth(child, depth + 1));
}
