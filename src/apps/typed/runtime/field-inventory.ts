/**
 * Looks for the traces of a misspelt field. Reading one throws nothing: it gives `undefined`, and arithmetic makes `NaN` of
 * that. Fields count by their names, wherever they are, since a migration moves them about.
 */
import { types } from 'node:util';
import { type ContainerKind, stepTo } from '../values/kinds.ts';

/** The keys of a larger object are data, like those of a Map. */
const MAX_FIELDS = 100;
/** Beyond this many names, most are data too, and no loss is told from them. */
const MAX_NAMES = 100_000;

export class FieldInventory {
  /** Says where the first NaN, invalid Date or undefined key is; null if there is none. */
  invalid: string | null = null;
  /** The names that have a value somewhere. The items of `list` have the name `list[]`. */
  readonly #filled = new Set<string>();
  /** The names that are `undefined` somewhere, each with the first such path. */
  readonly #empty = new Map<string, string>();
  readonly #root: string;
  readonly #steps: (readonly [ContainerKind, unknown])[] = [];

  /** `value` must be plain data in native objects. */
  constructor(value: unknown, root = 'state') {
    this.#root = root;
    this.#visit(value, '');
  }

  /** Says what this state has lost of the one `before` it; null if nothing shows. `initial`: what a new cluster would have. */
  findLoss(before: FieldInventory, initial: FieldInventory): string | null {
    const remedy = 'look for a misspelt field';
    if (this.invalid !== null && before.invalid === null && initial.invalid === null)
      return `${this.invalid}; ${remedy}`;
    if (this.#isFull || before.#isFull) return null;
    const gone = this.goneSince(before);
    for (const [name, path] of this.#empty) {
      if (this.#filled.has(name) || initial.#empty.has(name)) continue;
      if (before.#empty.has(name) && !before.#filled.has(name)) continue;
      if (gone === undefined && !initial.#filled.has(name)) continue;
      const lost = before.#filled.has(name) ? name : gone;
      const loss = lost === undefined ? '`state()` gives it a value' : `no value of ${lost} is left`;
      return `${path} is undefined, like every ${name}, and ${loss}; ${remedy}, or if this is meant, leave it out or use null`;
    }
    return null;
  }

  /** A name that had values in the state `before`, and has none in this one. */
  goneSince(before: FieldInventory): string | undefined {
    return this.#isFull ? undefined : [...before.#filled].find((name) => !this.#filled.has(name));
  }

  get #isFull(): boolean {
    return this.#filled.size + this.#empty.size >= MAX_NAMES;
  }

  get #path(): string {
    return this.#root + this.#steps.map(([kind, key]) => stepTo(kind, key)).join('');
  }

  #visit(value: unknown, name: string): void {
    this.#count(value, name);
    if (Number.isNaN(value)) this.invalid ??= `${this.#path} is NaN`;
    if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return;
    if (Array.isArray(value)) this.#visitAll('array', value.entries(), `${name}[]`);
    else if (value instanceof Set) this.#visitAll('set', value.entries(), `${name}[]`);
    else if (value instanceof Map) {
      this.#visitAll('map', value, `${name}[]`);
      if (value.has(undefined)) this.invalid ??= `${this.#path} has the key undefined`;
    } else if (!types.isDate(value)) {
      const entries = Object.entries(value);
      this.#visitAll('object', entries, entries.length > MAX_FIELDS ? `${name}[]` : null);
    } else if (Number.isNaN(value.getTime())) this.invalid ??= `${this.#path} is an invalid Date`;
  }

  #count(value: unknown, name: string): void {
    if (this.#isFull) return;
    if (value !== undefined) this.#filled.add(name);
    else if (!this.#empty.has(name)) this.#empty.set(name, this.#path);
  }

  /** `name`: that of all entries; null if each has its key as its name. */
  #visitAll(kind: ContainerKind, entries: Iterable<[unknown, unknown]>, name: string | null): void {
    for (const [key, value] of entries) {
      this.#steps.push([kind, key]);
      this.#visit(value, name ?? (key as string));
      this.#steps.pop();
    }
  }
}
