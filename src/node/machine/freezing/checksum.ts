/**
 * The hash functions of the running checksums with which a frozen state checks itself (partitions.ts). They detect
 * accidents, not attacks, and allocate nothing. A checksum is a 32-bit sum with one term for each row of a snapshot, so
 * a change of one row updates it in constant time.
 *
 * No checksum is stored, or compared between workers. So these functions may change in any release.
 */

const TWO_32 = 2 ** 32;

/** Extends `hash` with the low 32 bits of `word`. */
export function mixWord(hash: number, word: number): number {
  const product = Math.imul(hash ^ word, 0x85eb_ca6b);
  return ((product ^ (product >>> 15)) + 0x9e37_79b9) | 0;
}

/** Extends `hash` with an integer below 2^53. */
export const mixNumber = (hash: number, number: number): number => mixWord(mixWord(hash, number), number / TWO_32);

export function mixText(before: number, text: string): number {
  let hash = mixWord(before, text.length);
  for (let at = 0; at < text.length; at++) hash = mixWord(hash, text.charCodeAt(at));
  return hash;
}

/** Extends `hash` with each of the integers. Use it where the allocation of the array does not matter. */
export const mixNumbers = (hash: number, numbers: readonly number[]): number => numbers.reduce(mixNumber, hash);

/**
 * Returns what the rows of one owner, such as the cursors of a log, add to a checksum. `sum` is the sum of their hashes.
 * The function is linear in `sum`. So it can be applied to a single row, to a change, or to all rows at once.
 */
export const ownedBy = (id: number, sum: number): number => Math.imul(mixNumber(1, id) | 1, sum);

/** A running checksum that several objects keep up to date together. */
export class Checksum {
  value = 0;

  /** Adds a term. Pass the negated term to take it out again. */
  add(term: number): void {
    this.value = (this.value + term) | 0;
  }
}
