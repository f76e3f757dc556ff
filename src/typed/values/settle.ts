/** The commit: makes a tree again of what a command has left behind, so that the store is like one that was restored. */

import type { Draft } from './draft.ts';
import { UnstorableValue } from './errors.ts';
import { isPrimitive, kindOf, MAX_DEPTH, tooDeep } from './kinds.ts';
import { Container, Leaf, List, type Stored, Table } from './nodes.ts';
import { checkedSize, unwrap, visitContainer } from './walk.ts';

/**
 * Returns what is stored for `value`, which lies within `depth` containers. Native objects are copied. A node stays
 * itself where it is met first, so moving one is cheap, and is copied wherever else it is met. No meeting is missed: a
 * command can only have got a node by opening the slot that held it.
 */
export function settle(value: unknown, depth: number): Stored {
  if (isPrimitive(value)) return value;
  if (value instanceof Leaf) return value.changed ? new Leaf(value.lent!) : value;
  const object = unwrap(value as object);
  return object instanceof Container ? settleNode(object as List | Table, depth) : build(object, depth, settle);
}

function settleNode(node: List | Table, depth: number): Stored {
  const draft = node.draft as Draft | undefined;
  if (draft === undefined) return node;
  if (draft.phase === 'settled') return copy(node, depth);
  if (draft.phase === 'settling') throw new UnstorableValue('contains itself: refer to it by an id instead');
  if (depth >= MAX_DEPTH) throw tooDeep();
  draft.phase = 'settling';
  draft.settle(settle, depth);
  draft.phase = 'settled';
  if (depth > draft.depth) checkDepth(node, depth);
  return node;
}

function build(source: object, depth: number, convert: typeof settle): Stored {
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

function checkDepth(value: unknown, depth: number): void {
  if (!(value instanceof Container)) return;
  if (depth >= MAX_DEPTH) throw tooDeep();
  visitContainer(value, value.kind, (_key, child) => checkDepth(child, depth + 1));
}
