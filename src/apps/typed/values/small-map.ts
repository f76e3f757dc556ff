/**
 * A Map that allocates nothing until it gets a second key. It collects the timers or events of one command, which
 * seldom has more than one.
 */
export class SmallMap<Key extends string | number, Value> {
  #firstKey: Key | undefined = undefined;
  #firstValue: Value | undefined = undefined;
  #others: Map<Key, Value> | undefined = undefined;

  get size(): number {
    return this.#firstKey === undefined ? 0 : 1 + (this.#others?.size ?? 0);
  }

  get(key: Key): Value | undefined {
    return key === this.#firstKey ? this.#firstValue : this.#others?.get(key);
  }

  set(key: Key, value: Value): void {
    this.#firstKey ??= key;
    if (key === this.#firstKey) this.#firstValue = value;
    else this.#others = (this.#others ?? new Map()).set(key, value);
  }

  forEach(visit: (value: Value, key: Key) => void): void {
    if (this.#firstKey !== undefined) visit(this.#firstValue as Value, this.#firstKey);
    this.#others?.forEach(visit);
  }

  clear(): void {
    this.#firstKey = this.#firstValue = this.#others = undefined;
  }
}
