/**
 * Detects misspelt field names in a migration. Reading a misspelt field throws nothing: it gives `undefined`, and
 * arithmetic turns that into `NaN`. To find such damage, migrations.ts compares inventories of the state before and
 * after the migration. An inventory lists fields by name and ignores their paths, because a migration may move fields.
 */
import { types } from 'node:util';
import { type ContainerKind, stepTo } from '../values/kinds.ts';
import { type Progressed, perValue } from '../values/progress.ts';

/** If an object has more keys than this, its keys are taken to be data, such as ids, and not field names. */
const MAX_FIELDS = 100;
/**
 * If a state has this many distinct field names, most of them are surely data, such as ids. The inventory then stops
 * recording names, and reports no lost fields.
 */
const MAX_NAMES = 100_000;

export class FieldInventory {
  /**
   * Describes the first invalid value, with its path; null if there is none. An invalid value is NaN, an invalid Date,
   * or a Map that has the key `undefined`.
   */
  invalid: string | null = null;
  /** The field names that have a value somewhere. All items of a container in a field `users` count as `users[]`. */
  readonly #filled = new Set<string>();
  /** The field names that are `undefined` somewhere, each with the first such path. */
  readonly #empty = new Map<string, string>();
  readonly #root: string;
  readonly #visited: () => void;
  readonly #steps: (readonly [ContainerKind, unknown])[] = [];

  /** `value` must be plain data without drafts. `root` is the first part of the paths in messages. */
  constructor(value: unknown, root = 'state', progressed?: Progressed) {
    this.#visited = perValue(progressed);
    this.#root = root;
    this.#visit(value, '');
  }

  /**
   * Describes what this state seems to have lost in a migration, or returns null. There are three signs of a loss:
   *
   * 1. This state has an `invalid` value, although neither `before` nor `initial` has one.
   * 2. A field is empty, although `initial` gives the field a value.
   * 3. A field is empty, and some field of `before` has lost all its values. The two fields need not be the same.
   *
   * A field is empty if it is `undefined` wherever it occurs. An empty field is ignored if it was already empty in
   * `before`, or if it is `undefined` somewhere in `initial`.
   *
   * @param before The inventory of the state before the migration.
   * @param initial The inventory of the state that the new code's `state()` returns.
   */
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

  /** Returns a field name that had values in the state `before`, and has none in this state. */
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
    this.#visited();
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

  /** Visits the entries of a container, and records them all as `name`. If `name` is null, uses each entry's key. */
  #visitAll(kind: ContainerKind, entries: Iterable<[unknown, unknown]>, name: string | null): void {
    for (const [key, value] of entries) {
      this.#steps.push([kind, key]);
      this.#visit(value, name ?? (key as string));
      this.#steps.pop();
    }
  }
}
