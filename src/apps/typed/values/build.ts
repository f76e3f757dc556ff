/**
 * Converts plain values and records (records.ts) into the nodes (nodes.ts) of the tree in which a `Store` keeps a
 * machine's state. In this file, `depth` is the number of containers around a value.
 */

import { type ContainerKind, isPrimitive, kindOf, MAX_DEPTH, tooDeep } from './kinds.ts';
import { Container, Leaf, List, type Settled } from './nodes.ts';
import { type Progressed, perValue } from './progress.ts';
import { type FrozenRecord, isArrayRecord, tallyOf } from './records.ts';
import { Table } from './table.ts';
import type { Tally } from './tally.ts';
import { checkedSize, unwrap, visitContainer } from './walk.ts';

export const emptyNode = (kind: ContainerKind): Container => (kind === 'array' ? new List() : new Table(kind));

/**
 * Builds a new node for `source`, which is either a plain JavaScript value, such as an array or a Date, or a container
 * node. Each child of `source` is converted with the function `convert`.
 */
export function build(source: object, depth: number, convert: typeof copy): Settled {
  const kind = source instanceof Container ? source.kind : kindOf(source);
  if (kind === 'date' || kind === 'bytes') return new Leaf(source as Date | Uint8Array);
  if (depth >= MAX_DEPTH) throw tooDeep();
  checkedSize(source, kind);
  const node = emptyNode(kind);
  visitContainer(source, kind, (key, child) => node.append(key, convert(child, depth + 1)));
  node.seal();
  return node;
}

/** Returns a deep copy of `value` in its stored form. */
export function copy(value: unknown, depth: number): Settled {
  if (isPrimitive(value)) return value;
  if (value instanceof Leaf) return new Leaf(value.lent ?? value.value);
  return build(unwrap(value as object), depth, copy);
}

/** Like `copy`, for a whole state. */
export function copyState(state: unknown, progressed?: Progressed): Settled {
  const step = perValue(progressed);
  const convert: typeof copy = (value, depth) => {
    step();
    if (isPrimitive(value) || value instanceof Leaf) return copy(value, depth);
    return build(unwrap(value as object), depth, convert);
  };
  return convert(state, 0);
}

/** Returns a node with the entries of `record`, in the same order. Records within `record` stay records. */
export function thaw(record: FrozenRecord): Container {
  let node: Container;
  if (isArrayRecord(record)) node = new List([...record]);
  else {
    const names = Object.keys(record);
    const values = names.map((name) => record[name]);
    node = new Table('object', names, values);
  }
  takeTally(node, tallyOf(record));
  return node;
}

/** Completes a node whose entries lie in a large container, and were added without their terms. */
export function takeTally(node: Container, { high, low, weight }: Tally): void {
  node.high = high;
  node.low = low;
  node.weight = weight;
  node.keepsRecords = true;
}

/** Throws if the stored `value`, placed at `depth`, would nest containers too deeply. */
export function checkDepth(value: unknown, depth: number): void {
  if (isPrimitive(value) || value instanceof Leaf) return;
  if (depth >= MAX_DEPTH) throw tooDeep();
  const kind = value instanceof Container ? value.kind : Array.isArray(value) ? 'array' : 'object';
  visitContainer(value as object, kind, (_key, child) => checkDepth(child, depth + 1));
}
