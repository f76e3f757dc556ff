/**
 * Finds the container of a state that has the most entries, so that an alarm can come before it reaches MAX_ENTRIES.
 *
 * A walk over the whole state would hold up commands. So the state is walked only once, for the first measurement after
 * the store was created or restored. From then on, drafts report each container whose size passes a multiple of
 * NOTED_ENTRIES. A container is remembered by its path and not by its node, so that a container that the state has
 * dropped is neither counted nor kept in memory.
 */
import { Fullest, type FullestOwner } from '../../../base/alarms/fullest.ts';
import { MAX_ENTRIES, stepTo } from './kinds.ts';
import { largeContainersOf } from './large-containers.ts';
import { Container } from './nodes.ts';

/** Containers with fewer entries are not counted. A container with this many entries is large (tally.ts). */
export const NOTED_ENTRIES = 1024;

export class LargestContainer {
  readonly #root: () => unknown;
  readonly #fullest = new Fullest(MAX_ENTRIES);
  #hasWalked = false;

  constructor(root: () => unknown) {
    this.#root = root;
  }

  /** Notes that a container has grown. `path` is for people, and `keys` lead from the root to the container. */
  grew(path: string, keys: readonly unknown[]): void {
    this.#fullest.grew(path, () => {
      const node = keys.reduce(childOf, this.#root());
      return node instanceof Container ? node.size : 0;
    });
  }

  /** Returns the path and size of the largest container; null if none has ever had NOTED_ENTRIES. */
  find(): FullestOwner | null {
    const root = this.#root();
    if (!this.#hasWalked && root instanceof Container) this.#walk([root], []);
    this.#hasWalked = true;
    return this.#fullest.find();
  }

  /** Notes the large containers in the last of `nodes`. `nodes` and `keys` lead from the root to that node. */
  #walk(nodes: Container[], keys: unknown[]): void {
    const node = nodes.at(-1)!;
    if (node.size >= NOTED_ENTRIES)
      this.grew(`state${keys.map((key, depth) => stepTo(nodes[depth]!.kind, key)).join('')}`, [...keys]);
    // Skip the pages that hold no large container, so that they can stay encoded.
    const ranges = node.pages?.list.filter((page) => largeContainersOf(node, page).length > 0);
    for (const { start, end } of ranges ?? [{ start: 0, end: node.slots.length }])
      for (let position = start; position < end; position++)
        if (node.isUsed(position)) this.#descend(nodes, keys, node.keyAt(position), node.valueAt(position));
  }

  #descend(nodes: Container[], keys: unknown[], key: unknown, child: unknown): void {
    if (!(child instanceof Container)) return;
    nodes.push(child);
    keys.push(key);
    this.#walk(nodes, keys);
    nodes.pop();
    keys.pop();
  }
}

function childOf(node: unknown, key: unknown): unknown {
  if (!(node instanceof Container)) return undefined;
  const position = node.find(key);
  return position < 0 ? undefined : node.valueAt(position);
}
