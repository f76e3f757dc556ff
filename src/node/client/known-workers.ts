/** The workers that a client may contact. Learned ones are kept in case all those in the options are gone. */

const MAX_LEARNED = 32;

export class KnownWorkers {
  readonly #first: readonly string[];
  /** Addresses learned from workers, oldest first. An address that answers or is reported again moves to the end. */
  readonly #learned = new Set<string>();

  constructor(first: readonly string[]) {
    this.#first = [...new Set(first)];
  }

  get addresses(): readonly string[] {
    return [...this.#first, ...this.newest.filter((address) => !this.#first.includes(address))];
  }

  get newest(): readonly string[] {
    return [...this.#learned].reverse();
  }

  learn(address: string): boolean {
    const isNew = !this.#learned.delete(address) && !this.#first.includes(address);
    this.#learned.add(address);
    const [oldest] = this.#learned;
    if (this.#learned.size > MAX_LEARNED && oldest !== undefined) this.#learned.delete(oldest);
    return isNew;
  }
}
