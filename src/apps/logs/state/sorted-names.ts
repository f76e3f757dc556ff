/** Names in order, in many short lists: adding a name to one list of a million would move half of them. */
import { countWhile } from './count-while.ts';

const MAX_LIST_LENGTH = 1024;

export class SortedNames {
  /** Each list is sorted and not empty, and all its names come before those of the next one. */
  readonly #lists: string[][] = [];

  /** `name` must not be there yet. */
  add(name: string): void {
    const position = Math.max(0, this.#listOf(name));
    const list = this.#lists[position];
    if (list === undefined) {
      this.#lists.push([name]);
      return;
    }
    list.splice(
      countWhile(list, (other) => other < name),
      0,
      name,
    );
    if (list.length > MAX_LIST_LENGTH) this.#lists.splice(position + 1, 0, list.splice(MAX_LIST_LENGTH / 2));
  }

  /** `name` must be there. */
  delete(name: string): void {
    const position = this.#listOf(name);
    const list = this.#lists[position] as string[];
    list.splice(
      countWhile(list, (other) => other < name),
      1,
    );
    if (list.length === 0) this.#lists.splice(position, 1);
  }

  /** Yields the names from `name` on, which need not be there, in order. */
  *from(name: string): Generator<string, void> {
    for (let position = Math.max(0, this.#listOf(name)); position < this.#lists.length; position++) {
      const list = this.#lists[position] as string[];
      for (let at = countWhile(list, (other) => other < name); at < list.length; at++) yield list[at] as string;
    }
  }

  /** Position of the list to which `name` belongs; -1 if it comes before all names. */
  #listOf(name: string): number {
    return countWhile(this.#lists, (list) => (list[0] as string) <= name) - 1;
  }
}
