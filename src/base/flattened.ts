/**
 * Yields items one by one that arrive many at a time.
 *
 * Each `yield` of an async generator takes several promises, which costs more than reading a small entry from the disk.
 * So the generator yields whole groups, and `flattened` serves the items of a group with one resolved promise each.
 */

type Items<Item> = AsyncGenerator<Item, void, undefined>;

/** The group that is being served. */
interface Place<Item> {
  group: Generator<Item, void, undefined> | null;
}

/** This is not declared inside `flattened`, because V8 makes a new prototype for each closure of a generator function. */
async function* itemsOf<Item>(
  groups: AsyncIterable<Generator<Item, void, undefined>>,
  place: Place<Item>,
): Items<Item> {
  for await (const group of groups) {
    place.group = group;
    for (const item of group) yield item;
  }
}

/**
 * Behaves like `for await (const group of groups) yield* group` in an async generator. A group computes an item only
 * when it is asked for, and the next group is asked for only when the one before has ended.
 */
export function flattened<Item>(groups: AsyncIterable<Generator<Item, void, undefined>>): Items<Item> {
  const place: Place<Item> = { group: null };
  /** Calls that are not settled yet. Later calls must wait behind them, to be answered in order. */
  let unsettled = 0;
  const items = itemsOf(groups, place);
  const counted =
    <Argument>(call: (argument: Argument) => ReturnType<Items<Item>['next']>) =>
    (argument?: Argument) => {
      unsettled += 1;
      return call.call(items, argument as Argument).finally(() => unsettled--);
    };
  const waitForNext = counted(items.next);
  // Ending `items` also ends the current group, so that `next` finds nothing more in it.
  const end = { return: counted(items.return), throw: counted(items.throw) };
  return Object.assign(items, end, {
    next() {
      try {
        const result = unsettled === 0 ? place.group?.next() : undefined;
        return result?.done === false ? Promise.resolve(result) : waitForNext();
      } catch (error) {
        return end.throw(error);
      }
    },
  });
}
