/** A binary search, which the state machine of named logs uses on its sorted lists. */

/** Counts the leading items that pass `test`. All items after the first failing item must fail as well. */
export function countWhile<Item>(items: ArrayLike<Item>, test: (item: Item) => boolean): number {
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (test(items[middle] as Item)) low = middle + 1;
    else high = middle;
  }
  return low;
}
