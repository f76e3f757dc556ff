/**
 * Walks and validates the values that a handler of a typed machine works with. Such a value may mix ordinary
 * JavaScript ("native") objects, drafts (the proxies that handlers see) and the nodes and records behind drafts. The
 * functions here treat them all alike.
 */

import { UnstorableValue } from './format.ts';
import {
  type ContainerKind,
  hole,
  isPrimitive,
  kindOf,
  MAX_DEPTH,
  MAX_ENTRIES,
  type Primitive,
  sizeOf,
  stepTo,
  tooDeep,
  tooMany,
  type Visitor,
  visitEntries,
} from './kinds.ts';
import { Container, DRAFT, isNode, List } from './nodes.ts';

/**
 * Returns the node or record behind a draft. Any other object is returned unchanged. An object that only inherits from
 * a draft, or is a proxy around one, does not count as a draft.
 */
export function unwrap(value: object): object {
  const draft = (value as { [DRAFT]?: { proxy: object; content: object } })[DRAFT];
  return draft?.proxy === value ? draft.content : value;
}

/** Calls `visit` for each entry of a native container or a node, in order. For a Set, the value is undefined. */
export function visitContainer(container: object, kind: ContainerKind, visit: Visitor): void {
  if (!(container instanceof Container)) {
    visitEntries(container, kind, visit);
    return;
  }
  let key: Primitive;
  try {
    if (container instanceof List) {
      for (let index = 0; index < container.size; index++) {
        key = index;
        if (!(container.head + index in container.slots)) throw hole();
        visit(index, container.valueAt(container.head + index));
      }
    } else {
      for (const position of container.positions()) {
        key = container.keyAt(position);
        visit(key, container.valueAt(position));
      }
    }
  } catch (error) {
    throw UnstorableValue.under(stepTo(kind, key), error);
  }
}

export function checkedSize(container: object, kind: ContainerKind): number {
  const size = container instanceof Container ? container.size : sizeOf(container, kind);
  if (size > MAX_ENTRIES) throw tooMany();
  return size;
}

/** Throws unless `value` is plain data. Parts that are already stored in the state are not checked again. */
export function checkValue(value: unknown, depth = 0): void {
  if (isPrimitive(value)) return;
  const object = unwrap(value as object);
  if (object !== value || isNode(object)) return;
  const kind = kindOf(object);
  if (kind === 'date' || kind === 'bytes') return;
  if (depth >= MAX_DEPTH) throw tooDeep();
  checkEntries(object, kind, depth + 1);
}

/**
 * Checks the children of a container. This is a separate function for speed: if `checkValue` itself contained the arrow
 * function, V8 would allocate room for the captured `depth` on each call of `checkValue`, even for a primitive.
 */
function checkEntries(container: object, kind: ContainerKind, depth: number): void {
  visitEntries(container, kind, (_key, child) => checkValue(child, depth));
}
