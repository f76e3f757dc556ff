/** Reads a value that may be made of native objects, drafts and nodes, in any mixture. */

import { UnstorableValue } from './format.ts';
import {
  type ContainerKind,
  hole,
  isPrimitive,
  kindOf,
  MAX_DEPTH,
  MAX_ENTRIES,
  sizeOf,
  stepTo,
  tooDeep,
  tooMany,
  type Visitor,
  visitEntries,
} from './kinds.ts';
import { Container, DRAFT, Leaf, List, type Table } from './nodes.ts';

/** The node behind a draft; any other object is returned as it is, also one that inherits from a draft or wraps it. */
export function unwrap(value: object): object {
  const draft = (value as { [DRAFT]?: { proxy: object; node: Container } })[DRAFT];
  return draft?.proxy === value ? draft.node : value;
}

/** Visits the entries of a native container or a node in order; a Set's have no value. */
export function visitContainer(container: object, kind: ContainerKind, visit: Visitor): void {
  if (!(container instanceof Container)) {
    visitEntries(container, kind, visit);
    return;
  }
  let key: unknown;
  try {
    if (container instanceof List) {
      for (let index = 0; index < container.size; index++) {
        key = index;
        if (!(container.head + index in container.slots)) throw hole();
        visit(index, container.slots[container.head + index]);
      }
    } else {
      for (const entry of (container as Table).entries()) {
        key = entry.key;
        visit(entry.key, entry.value);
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

/** Throws unless `value` is plain data. What is in the state already is not examined again. */
export function checkValue(value: unknown, depth = 0): void {
  if (isPrimitive(value)) return;
  const object = unwrap(value as object);
  if (object instanceof Container || object instanceof Leaf) return;
  const kind = kindOf(object);
  if (kind === 'date' || kind === 'bytes') return;
  if (depth >= MAX_DEPTH) throw tooDeep();
  checkEntries(object, kind, depth + 1);
}

/** Apart from `checkValue`, which would else allocate the scope of this closure for each primitive. */
function checkEntries(container: object, kind: ContainerKind, depth: number): void {
  visitEntries(container, kind, (_key, child) => checkValue(child, depth));
}
